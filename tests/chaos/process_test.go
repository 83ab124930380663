//go:build unix

package chaos_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/clients"
	"github.com/redlatch/redlatch/tests/workload"
)

// The test binary runs itself as a worker process, with a task in this environment variable. The worker reads
// phases from its input and writes events to its output, both as JSON. It stops at the end of its input.
const taskVariable = "REDLATCH_CHAOS_TASK"

// A task describes a worker process.
type task struct {
	Name      string // unique in the round
	Seed      uint64
	Client    string // see package clients
	Tuned     bool
	Minimal   bool // the second provider gets only the two methods of a Scripter
	FailsOver bool // the node is a Sentinel deployment or a Cluster
	Nodes     []clients.Endpoint
	Settings  settings
	Phase     workload.Phase // the first
}

// runWorker is the main function of a worker process. It has two providers, which pass owned locks between them.
func runWorker(t task) error {
	var mu sync.Mutex
	output := json.NewEncoder(os.Stdout)
	load := workload.New(t.Settings.config(), t.Phase, func(e workload.Event) {
		mu.Lock()
		defer mu.Unlock()
		if err := output.Encode(e); err != nil {
			os.Exit(1) // the test is gone
		}
	})

	var nodes, minimalNodes []redlatch.Scripter
	for _, node := range t.Nodes {
		node.MaxIdle, node.Tuned = 16, t.Tuned
		var s redlatch.Scripter
		var closeClient func()
		err := retry(func() (err error) {
			s, closeClient, err = clients.Dial(t.Client, node)
			return err
		})
		if err != nil {
			return err
		}
		defer closeClient()
		nodes, minimalNodes = append(nodes, s), append(minimalNodes, struct{ redlatch.Scripter }{s})
	}

	first := workload.ClientConfig{Name: t.Name + "a", Seed: t.Seed, Nodes: nodes}
	second := workload.ClientConfig{Name: t.Name + "b", Seed: t.Seed + 1, Nodes: nodes, Expiry: expiry * 3 / 2}
	if t.Minimal {
		second.Nodes = minimalNodes
	}
	defer load.Stop()
	for _, config := range []workload.ClientConfig{first, second} {
		if _, err := load.Start(config); err != nil {
			return err
		}
	}

	for input := json.NewDecoder(os.Stdin); ; {
		var phase workload.Phase
		if err := input.Decode(&phase); err != nil {
			return nil
		}
		load.SetPhase(phase)
	}
}

// A process is a worker as the test sees it. It can be started again after it has been killed.
type process struct {
	ledger *workload.Ledger

	mu     sync.Mutex
	task   task
	starts int
	cmd    *exec.Cmd // nil while no process is running
	input  io.WriteCloser
	exited chan error // receives once all the process's events are in the ledger
}

func (p *process) start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.starts++
	t := p.task
	t.Name, t.Seed, t.Tuned = fmt.Sprintf("%s#%d", t.Client, p.starts), t.Seed+uint64(2*p.starts), p.starts%2 == 0
	encodedTask, err := json.Marshal(t)
	if err != nil {
		return err
	}

	var stderr bytes.Buffer
	cmd := exec.Command(os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), taskVariable+"="+string(encodedTask)), &stderr
	// If the test dies, the system ends a stopped process that has its own group.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		return err
	}

	exited := make(chan error, 1)
	p.cmd, p.input, p.exited = cmd, input, exited
	go func() {
		p.readEvents(output)
		if err := cmd.Wait(); err != nil {
			exited <- fmt.Errorf("%s: %w\n%s", t.Name, err, &stderr)
		}
		close(exited)
	}()
	return nil
}

func (p *process) readEvents(output io.Reader) {
	for events := json.NewDecoder(output); ; {
		var e workload.Event
		if events.Decode(&e) != nil {
			return
		}
		p.ledger.Add(e)
	}
}

func (p *process) setPhase(phase workload.Phase) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.task.Phase = phase
	if p.cmd != nil {
		_ = json.NewEncoder(p.input).Encode(phase) // kill or stop reports a process that has crashed
	}
}

func (p *process) signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.cmd.Process.Signal(s) // kill or stop reports a process that has crashed
}

// kill ends the process without warning. It returns an error if the process had already failed.
func (p *process) kill() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	cmd := p.cmd
	if cmd == nil {
		return nil
	}

	p.cmd = nil
	_ = cmd.Process.Kill()
	if err := <-p.exited; cmd.ProcessState.Exited() {
		return err
	}
	return nil
}

// stop lets the process finish, and returns an error unless it exits cleanly.
func (p *process) stop() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	cmd := p.cmd
	if cmd == nil {
		return nil
	}

	p.cmd = nil
	p.input.Close()
	dumpStacks := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Signal(syscall.SIGQUIT) })
	defer dumpStacks.Stop()
	return <-p.exited
}
