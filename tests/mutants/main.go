// Command mutants plants bugs in the library one at a time, and checks that a test catches each.
//
//	go run ./mutants [-run regexp] [-v]
//
// It fails if a mutant survives or does not compile, or if a test fails without its mutant.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"time"
)

var (
	pattern = flag.String("run", "", "run only the mutants whose guarantee, rule, file or test matches this `regexp`")
	verbose = flag.Bool("v", false, "print the output of each test that catches a mutant")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	selected, err := selectMutants(*pattern)
	if err != nil {
		return err
	}
	root, err := repositoryRoot()
	if err != nil {
		return err
	}

	start, caught := time.Now(), 0
	for _, m := range selected {
		output, err := m.check(ctx, root)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			fmt.Printf("FAIL    %s\n        %v\n", m.rule, err)
			continue
		}

		caught++
		fmt.Printf("caught  %s\n", m.rule)
		if *verbose {
			fmt.Println(output)
		}
	}

	fmt.Printf("Caught %d of %d mutants in %v.\n", caught, len(selected), time.Since(start).Round(time.Second))
	if caught < len(selected) {
		return fmt.Errorf("%d not caught", len(selected)-caught)
	}
	return nil
}

func selectMutants(pattern string) (selected []mutant, err error) {
	filter, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	for _, m := range mutants {
		if filter.MatchString(m.guarantee + " " + m.rule + " " + m.file + " " + m.test) {
			selected = append(selected, m)
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("no mutant matches %q", pattern)
	}
	return selected, nil
}
