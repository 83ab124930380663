// Package resp speaks RESP2, the protocol of Redis, for tests and tools that must not depend on a client.
package resp

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// An Error is an error reply. Its text starts with the error code.
type Error string

func (e Error) Error() string { return string(e) }

// Read reads one value, which is nil, an int64, a string, an [Error] or a []any of values. A command is an
// array of strings, so Read serves both ends of a connection.
func Read(r *bufio.Reader) (any, error) {
	value, err := ReadKeepingStatus(r)
	if status, ok := value.(Status); ok {
		return string(status), nil
	}
	return value, err
}

// A Status is a reply such as OK. Only scripts need to tell it from a string.
type Status string

// ReadKeepingStatus is like [Read], but returns a status reply as a [Status].
func ReadKeepingStatus(r *bufio.Reader) (any, error) {
	header, err := r.ReadString('\n')
	if err != nil {
		return nil, err
	}
	kind, text := header[0], strings.TrimSuffix(header[1:], "\r\n")
	switch kind {
	case '+':
		return Status(text), nil
	case '-':
		return Error(text), nil
	}

	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil || !strings.ContainsRune(":$*", rune(kind)):
		return nil, fmt.Errorf("resp: malformed header %q", header)
	case kind == ':':
		return n, nil
	case n < 0:
		return nil, nil
	case kind == '$':
		data := make([]byte, n+int64(len("\r\n")))
		if _, err := io.ReadFull(r, data); err != nil {
			return nil, err
		}
		return string(data[:n]), nil
	}

	array := make([]any, n)
	for i := range array {
		if array[i], err = Read(r); err != nil {
			return nil, err
		}
	}
	return array, nil
}

// A Conn is a connection to a server. It is not safe for concurrent use, and must be closed after a method
// has returned an error.
type Conn struct {
	conn   net.Conn
	reader *bufio.Reader
}

// Dial connects to the server at addr.
func Dial(ctx context.Context, addr string) (*Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Conn{conn: conn, reader: bufio.NewReader(conn)}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// Pipeline sends the commands in one write and returns their replies, as [Read] does.
func (c *Conn) Pipeline(ctx context.Context, commands ...[]string) ([]any, error) {
	var request []byte
	for _, command := range commands {
		request = fmt.Appendf(request, "*%d\r\n", len(command))
		for _, word := range command {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
		}
	}

	replies := make([]any, len(commands))
	err := c.withContext(ctx, func() error {
		_, err := c.conn.Write(request)
		for i := 0; i < len(replies) && err == nil; i++ {
			replies[i], err = Read(c.reader)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return replies, nil
}

// Receive waits for a value that the server sends by itself, such as a Pub/Sub message.
func (c *Conn) Receive(ctx context.Context) (value any, err error) {
	err = c.withContext(ctx, func() error {
		value, err = Read(c.reader)
		return err
	})
	return value, err
}

// withContext calls transfer, and interrupts it if ctx ends.
func (c *Conn) withContext(ctx context.Context, transfer func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = c.conn.SetDeadline(time.Unix(1, 0)) })
	err := transfer()
	if !stop() {
		return ctx.Err()
	}
	return err
}

// Do sends one command on a new connection and returns its reply. An error reply is returned as the error.
func Do(ctx context.Context, addr string, command ...string) (any, error) {
	conn, err := Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	replies, err := conn.Pipeline(ctx, command)
	if err != nil {
		return nil, err
	}
	if err, isError := replies[0].(Error); isError {
		return nil, err
	}
	return replies[0], nil
}
