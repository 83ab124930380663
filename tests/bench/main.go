// Bench compares redlatch with other lock libraries and with the bare Redis clients. It needs Unix and
// redis-server, and takes about an hour. The section "features" also needs flock and GNU time, and "sets"
// needs PostgreSQL. docs/benchmarks.md describes the method.
//
//	go run . -only latency,throughput   # print two sections
//	go run . -write                     # regenerate the document's tables and the figure's data
//	go run ./figure                     # draw the figure from that data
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
	{"shared", (*bench).sharedLocks},
	{"nodes", (*bench).fiveNodes},
	{"persistence", (*bench).persistence},
	{"handover", (*bench).handOver},
	{"waiting", (*bench).waiting},
	{"batch", (*bench).besideBatchJobs},
	{"yield", (*bench).besideYieldingJob},
	{"held", (*bench).heldLeases},
	{"features", (*bench).features},
	{"sets", (*bench).sets},
	{"faults", (*bench).faults},
}

// These are the files that -write updates, relative to this folder.
const (
	documentPath   = "../../docs/benchmarks.md"
	figureDataPath = "figure/data.json"
)

func main() {
	runWorkerIfRequested()
	log.SetFlags(log.Ltime)
	os.Setenv("CGO_ENABLED", "0") // builds the command as in the packages, which the tests need not wait for

	var names []string
	for _, s := range sections {
		names = append(names, s.name)
	}
	only := flag.String("only", strings.Join(names, ","), "comma-separated `sections` to run")
	write := flag.Bool("write", false, "update these sections in "+documentPath+" and "+figureDataPath)
	var s settings
	flag.DurationVar(&s.turn, "turn", time.Second, "how long each contender runs at a time")
	flag.IntVar(&s.rounds, "rounds", 3, "how many turns or seeds each contender gets; tables show the median")
	flag.IntVar(&s.trials, "trials", 5, "how often each library suffers each fault")
	flag.Parse()

	if err := run(strings.Split(*only, ","), *write, s); err != nil {
		log.Fatal(err)
	}
}

func run(names []string, write bool, config settings) (err error) {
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
	b, err := newBench(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.close()) }()

	for _, s := range selected {
		log.Printf("measuring %s", s.name)
		start := time.Now()
		tables := s.measure(b, ctx) + "\n" + b.conditions + "\n"
		if err := ctx.Err(); err != nil {
			return err
		}
		log.Printf("%s took %v", s.name, time.Since(start).Round(time.Second))
		fmt.Printf("## %s\n\n%s\n", s.name, tables)
		if write {
			err := errors.Join(replaceSection(documentPath, s.name, tables), b.figureData.mergeInto(figureDataPath))
			if err != nil {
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
