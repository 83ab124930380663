package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// nobody is the conventional ID of the unprivileged user and group.
const nobody = 65534

// findPostgres returns the directory of PostgreSQL's programs, which Debian keeps out of PATH.
func findPostgres() (string, error) {
	paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(paths) > 0 {
		return filepath.Dir(paths[len(paths)-1]), nil
	}
	path, err := exec.LookPath("initdb")
	return filepath.Dir(path), err
}

// startPostgres starts a server on loopback. It does not wait for the disk, which would hide the cost of a fence.
func startPostgres(ctx context.Context) (addr string, stop func(), err error) {
	programs, err := findPostgres()
	if err != nil {
		return "", nil, err
	}
	dir, err := os.MkdirTemp("", "postgres")
	if err != nil {
		return "", nil, err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()

	var user *syscall.Credential
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(dir, nobody, nobody); err != nil {
			return "", nil, err
		}
	}
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(programs, program), args...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: user}
		return cmd
	}
	if err := runQuietly(command("initdb", "-D", ".", "-U", "postgres", "--auth=trust", "--no-sync")); err != nil {
		return "", nil, err
	}

	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	addr = free.Addr().String()
	free.Close()
	host, port, _ := net.SplitHostPort(addr)

	server := command("postgres", "-D", ".", "-h", host, "-p", port, "-k", "", "-c", "fsync=off")
	if err := server.Start(); err != nil {
		return "", nil, err
	}
	stop = func() {
		_ = server.Process.Signal(syscall.SIGINT)
		_ = server.Wait()
		os.RemoveAll(dir)
	}
	if err := awaitPostgres(ctx, addr); err != nil {
		stop()
		return "", nil, err
	}
	return addr, stop, nil
}

func awaitPostgres(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		db, err := connectPostgres(ctx, addr)
		if err == nil {
			return db.Close(ctx)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("PostgreSQL did not start: %w", err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func connectPostgres(ctx context.Context, addr string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, "postgres://postgres@"+addr+"/postgres?sslmode=disable")
}
