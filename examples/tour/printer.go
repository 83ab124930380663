package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// A printer formats the tour's output. It is safe for concurrent use.
type printer struct {
	mu           sync.Mutex
	out          io.Writer
	chapterStart time.Time
}

// heading starts a chapter.
func (p *printer) heading(title string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.chapterStart = time.Now()
	fmt.Fprintf(p.out, "\n%s\n\n", title)
}

// printf prints one indented line.
func (p *printer) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.out, "   %s\n", fmt.Sprintf(format, args...))
}

// event prints what an actor did, with the time since the start of the chapter.
func (p *printer) event(actor, format string, args ...any) {
	p.printf("%6.3f s  %-8s %s", time.Since(p.chapterStart).Seconds(), actor, fmt.Sprintf(format, args...))
}
