package main

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/resp"
)

// A usage is what this process and the servers have consumed since they started.
type usage struct {
	allocations     uint64
	client, servers time.Duration // processor time, in user and kernel mode
}

func readUsage(ctx context.Context, addrs []string) (usage, error) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	var self syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		return usage{}, err
	}
	u := usage{allocations: memory.Mallocs, client: time.Duration(self.Utime.Nano() + self.Stime.Nano())}

	for _, addr := range addrs {
		info, err := serverInfo(ctx, addr, "cpu")
		if err != nil {
			return usage{}, err
		}
		for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
			used, err := time.ParseDuration(info[field] + "s")
			if err != nil {
				return usage{}, fmt.Errorf("%s of %s: %w", field, addr, err)
			}
			u.servers += used
		}
	}
	return u, nil
}

// serverInfo returns the fields in one section of a server's INFO.
func serverInfo(ctx context.Context, addr, section string) (map[string]string, error) {
	reply, err := resp.Do(ctx, addr, "INFO", section)
	text, _ := reply.(string)
	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	return fields, err
}
