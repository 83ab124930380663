// Command manpages writes the manual pages of redlatch into the directory that its argument names. It is a
// separate program so that redlatch itself does not link the generator.
package main

import (
	"log"
	"os"

	"github.com/spf13/cobra/doc"

	"github.com/redlatch/redlatch/cmd/redlatch/internal/cli"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: manpages DIR")
	}

	root := cli.NewCommand()
	root.DisableAutoGenTag = true
	header := &doc.GenManHeader{Section: "1", Source: "redlatch", Manual: "User Commands"}
	if err := doc.GenManTree(root, header, os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
