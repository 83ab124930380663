package example

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/redlatch/redlatch/core"
)

// A FullScripter is a Scripter with the optional methods that make sense for a Client.
type FullScripter struct{ Scripter }

// Route implements [core.Pipeliner]. A Client has one server.
func (s FullScripter) Route(string) (server string, ok bool) { return "", true }

// Pipeline implements [core.Pipeliner].
func (s FullScripter) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	return s.send(ctx, commands(calls))
}

func commands(calls []core.Call) [][]string {
	commands := make([][]string, len(calls))
	for i, call := range calls {
		commands[i] = command(call.Command, call.Script, call.Keys, call.Args)
	}
	return commands
}

func (s FullScripter) send(ctx context.Context, commands [][]string) ([]any, error) {
	replies, err := s.Client.Pipeline(ctx, commands)
	for i, reply := range replies {
		if err, isError := reply.(error); isError {
			replies[i] = translate(err)
		}
	}
	return replies, translate(err)
}

// PipelineAndWait implements [core.ReplicaWaiter].
func (s FullScripter) PipelineAndWait(
	ctx context.Context, calls []core.Call, replicas int, timeout time.Duration,
) ([]any, int, error) {
	wait := []string{"WAIT", strconv.Itoa(replicas), strconv.FormatInt(timeout.Milliseconds(), 10)}
	replies, err := s.send(ctx, append(commands(calls), wait))
	if err != nil {
		return nil, 0, err
	}
	if err, isError := replies[len(calls)].(error); isError {
		return replies[:len(calls)], 0, err
	}
	acknowledged, _ := replies[len(calls)].(int64)
	return replies[:len(calls)], int(acknowledged), nil
}

// Subscribe implements [core.Subscriber].
func (s FullScripter) Subscribe(ctx context.Context, channel string, ready func(), deliver func(string)) error {
	conn, err := s.Client.Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	replies, err := conn.Pipeline(ctx, []string{"SUBSCRIBE", channel})
	if err != nil {
		return err
	}
	if err, isError := replies[0].(error); isError {
		return err
	}
	ready()

	for {
		value, err := conn.Receive(ctx)
		if err != nil {
			return err
		}
		if fields, _ := value.([]any); len(fields) == 3 && fields[0] == "message" {
			message, _ := fields[2].(string)
			deliver(message)
		}
	}
}

// Check implements [core.Checker].
func (s FullScripter) Check() error {
	if s.Client == nil {
		return errors.New("the client is nil")
	}
	return nil
}

// Addr implements [core.Addresser].
func (s FullScripter) Addr() string { return s.Client.addr }
