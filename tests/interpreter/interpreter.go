// Package interpreter runs scripts in a stock Lua interpreter, in a child process. Redis embeds Lua 5.1, but Dragonfly
// and Garnet embed Lua 5.4, and Kvrocks embeds LuaJIT.
package interpreter

import (
	"bufio"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"

	"github.com/redlatch/redlatch/internal/testkit/resp"
)

//go:embed host.lua
var hostLua string

// An Interpreter is one process of Lua. It is safe for concurrent use, and runs one script at a time.
type Interpreter struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *bufio.Reader

	mu       sync.Mutex
	sources  map[string]bool // of the scripts that have run
	failures map[string]bool // the messages of errors in the scripts themselves
}

// Start starts the named program, such as "lua5.4" or "luajit".
func Start(program string) (*Interpreter, error) {
	cmd := exec.Command(program, "-e", "\n"+hostLua) // its first comment would look like an option
	cmd.Stderr = os.Stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		return nil, err
	}
	return &Interpreter{
		cmd: cmd, input: input, output: bufio.NewReader(output),
		sources: map[string]bool{}, failures: map[string]bool{},
	}, nil
}

// Close ends the process. Its error includes those that Lua has raised in any script, which a caller may have ignored.
func (in *Interpreter) Close() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	errs := []error{in.input.Close(), in.cmd.Wait()}
	for message := range in.failures {
		errs = append(errs, errors.New(message))
	}
	return errors.Join(errs...)
}

// Eval runs a script, and passes its commands to do. A reply, of do or of the script, is an int64, a string, nil, an
// error, or a []any of replies. Eval panics if the process has died.
func (in *Interpreter) Eval(source string, keys, args []string, do func(command ...string) any) any {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.sources[source] = true
	source = strings.TrimPrefix(source, "#!lua") // this line is for the server

	kind, value := in.exchangeLocked([]any{source, keys, args})
	for kind == "call" {
		var command []string
		for _, word := range value.([]any) {
			command = append(command, word.(string))
		}
		kind, value = in.exchangeLocked(do(command...))
	}

	if kind == "fail" {
		in.failures[value.(string)] = true
		return resp.Error("ERR " + value.(string))
	}
	return value
}

// exchangeLocked sends a value to host.lua, and returns its next message.
func (in *Interpreter) exchangeLocked(request any) (kind string, value any) {
	if _, err := in.input.Write(appendValue(nil, request)); err != nil {
		panic(err)
	}
	message, err := resp.Read(in.output)
	if err != nil {
		panic(err)
	}
	fields := message.([]any)
	return fields[0].(string), fields[1]
}

func appendValue(b []byte, value any) []byte {
	switch value := value.(type) {
	case nil:
		return append(b, "$-1\r\n"...)
	case int64:
		return fmt.Appendf(b, ":%d\r\n", value)
	case string:
		return fmt.Appendf(b, "$%d\r\n%s\r\n", len(value), value)
	case error:
		return fmt.Appendf(b, "-%v\r\n", value)
	case []string:
		return appendArray(b, value)
	default:
		return appendArray(b, value.([]any))
	}
}

func appendArray[T any](b []byte, elements []T) []byte {
	b = fmt.Appendf(b, "*%d\r\n", len(elements))
	for _, element := range elements {
		b = appendValue(b, element)
	}
	return b
}

// HasRun reports whether the given text was part of any script so far.
func (in *Interpreter) HasRun(text string) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	for source := range in.sources {
		if strings.Contains(source, text) {
			return true
		}
	}
	return false
}
