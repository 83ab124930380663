// Bench compares redlatch with other lock libraries and with the bare Redis clients. It needs Unix and
// redis-server, and takes about ten minutes. docs/benchmarks.md describes the method.
//
//	go run . -only latency,throughput            # print two sections
//	go run . -write ../../docs/benchmarks.md     # regenerate all the tables in the document
//
// Every measurement runs in new worker processes, which are copies of this program.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A section measures something and returns Markdown tables.
type section struct {
	name    string
	measure func(*bench, context.Context) string
}

var sections = []section{
	{"latency", (*bench).latency},
	{"throughput", (*bench).throughput},
	{"processes", (*bench).manyProcesses},
	{"nodes", (*bench).fiveNodes},
	{"persistence", (*bench).persistence},
	{"handover", (*bench).handOver},
	{"local", (*bench).localHandOver},
	{"held", (*bench).heldLeases},
	{"faults", (*bench).faults},
}

func main() {
	runWorkerIfRequested()
	log.SetFlags(log.Ltime)

	var names []string
	for _, s := range sections {
		names = append(names, s.name)
	}
	only := flag.String("only", strings.Join(names, ","), "comma-separated `sections` to run")
	document := flag.String("write", "", "Markdown `file` in which to replace these sections' tables")
	turn := flag.Duration("turn", time.Second, "how long each contender runs at a time")
	rounds := flag.Int("rounds", 3, "how many turns each contender gets; tables show the median")
	flag.Parse()

	if err := run(strings.Split(*only, ","), *document, *turn, *rounds); err != nil {
		log.Fatal(err)
	}
}

func run(names []string, document string, turn time.Duration, rounds int) (err error) {
	var selected []section
	for _, name := range names {
		i := slices.IndexFunc(sections, func(s section) bool { return s.name == name })
		if i < 0 {
			return fmt.Errorf("there is no section %q; see -help", name)
		}
		selected = append(selected, sections[i])
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	b, err := newBench(ctx, turn, rounds)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()

	for _, s := range selected {
		log.Printf("measuring %s", s.name)
		tables := s.measure(b, ctx) + "\n" + b.conditions + "\n"
		if err := ctx.Err(); err != nil {
			return err
		}
		fmt.Printf("## %s\n\n%s\n", s.name, tables)
		if document != "" {
			if err := replaceSection(document, s.name, tables); err != nil {
				return err
			}
		}
	}
	return errors.Join(b.failures...)
}

// replaceSection replaces the text between a section's markers in a Markdown file.
func replaceSection(path, name, text string) error {
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	begin, end := "<!-- begin "+name+" -->\n", "<!-- end "+name+" -->\n"
	before, rest, _ := strings.Cut(string(document), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s has no markers for section %q", path, name)
	}
	return os.WriteFile(path, []byte(before+begin+text+end+after), 0o644)
}
