package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"time"
)

// A job tells a worker process what to do. Each task uses the fields that it needs.
type job struct {
	Task      string // a key of tasks
	Contender string
	Addrs     []string
	TTL       time.Duration // zero selects the library's default
	Name      string        // of the lock
	Process   int           // which of a load's processes this is, from 0

	Callers     int
	Duration    time.Duration
	Hold, Pause time.Duration
	Schedule    schedule
	MaxWait     time.Duration // after which a scheduled request gives up; zero for as long as a turn may take
	Feature     featureJob
}

// A task is the worker's side of a measurement. It prepares, calls waitForStart, and then sends its
// results with report.
type task func(ctx context.Context, j job, lock lockFunc) error

var tasks = map[string]task{
	"free":    lockFreeNames,
	"contend": contend,
	"serve":   serveRequests,
	"hold":    holdMany,
	"feature": timeFeature,
	"write":   writeWhileHolding,
}

// jobVariable carries the job, as JSON, in a worker's environment.
const jobVariable = "REDLATCH_BENCH_JOB"

// runWorkerIfRequested runs the job and exits if this process is a worker.
func runWorkerIfRequested() {
	encoded := os.Getenv(jobVariable)
	if encoded == "" {
		return
	}
	if err := runJob(encoded); err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}

func runJob(encoded string) error {
	var j job
	if err := json.Unmarshal([]byte(encoded), &j); err != nil {
		return err
	}
	lock, err := contendersNamed(j.Contender)[0].connect(j.Addrs, j.TTL)
	if err != nil {
		return err
	}

	// Like the context of an HTTP handler, this one can be canceled but has no deadline.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	return tasks[j.Task](ctx, j, lock)
}

// report sends a value to the parent.
func report(value any) error { return json.NewEncoder(os.Stdout).Encode(value) }

// waitForStart tells the parent that this worker is ready, and blocks until the parent starts it.
func waitForStart() error {
	if err := report("ready"); err != nil {
		return err
	}
	if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
		return err
	}
	go func() { // do not outlive the parent
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	return nil
}

// A worker is the parent's handle on a worker process.
type worker struct {
	cmd     *exec.Cmd
	stdin   io.Writer
	reports *json.Decoder
}

// newWorker launches a worker and waits until it is ready. The worker is killed if ctx ends.
func newWorker(ctx context.Context, j job) (*worker, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}

	cmd := exec.CommandContext(ctx, program)
	cmd.Env = append(os.Environ(), jobVariable+"="+string(encoded))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	w := &worker{cmd: cmd, stdin: stdin, reports: json.NewDecoder(stdout)}
	if err := w.receive(new(string)); err != nil {
		w.stop()
		return nil, err
	}
	return w, nil
}

func (w *worker) start() error {
	_, err := io.WriteString(w.stdin, "\n")
	return err
}

// receive decodes the worker's next report into value.
func (w *worker) receive(value any) error {
	if err := w.reports.Decode(value); err != nil {
		return fmt.Errorf("the worker failed or timed out: %w", err)
	}
	return nil
}

func (w *worker) kill() { _ = w.cmd.Process.Kill() }

func (w *worker) stop() {
	w.kill()
	_ = w.cmd.Wait()
}

// runWorkers runs the jobs at the same time, each in its own process, and returns their reports.
func runWorkers[Report any](ctx context.Context, jobs ...job) ([]Report, error) {
	var workers []*worker
	defer func() {
		for _, w := range workers {
			w.stop()
		}
	}()
	for _, j := range jobs {
		w, err := newWorker(ctx, j)
		if err != nil {
			return nil, err
		}
		workers = append(workers, w)
	}

	for _, w := range workers {
		if err := w.start(); err != nil {
			return nil, err
		}
	}
	reports := make([]Report, len(workers))
	for i, w := range workers {
		if err := w.receive(&reports[i]); err != nil {
			return nil, err
		}
	}
	return reports, nil
}
