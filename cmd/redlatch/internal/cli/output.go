package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"text/tabwriter"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// An escapingWriter escapes the characters that a terminal would interpret or hide. Anyone who can write to the
// servers chooses the names and labels that we print. The escapes are JSON's, so JSON stays valid.
type escapingWriter struct{ w io.Writer }

func (e escapingWriter) Write(text []byte) (int, error) {
	var escaped []byte
	for rest := text; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == utf8.RuneError && size == 1:
			escaped = fmt.Appendf(escaped, `\u%04x`, rest[0])
		case r == '\n' || strconv.IsPrint(r):
			escaped = append(escaped, rest[:size]...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				escaped = fmt.Appendf(escaped, `\u%04x`, unit)
			}
		}
		rest = rest[size:]
	}

	if _, err := e.w.Write(escaped); err != nil {
		return 0, err
	}
	return len(text), nil
}

func (e escapingWriter) printJSON(value any) error { return json.NewEncoder(e).Encode(value) }

// table returns a writer that aligns tab-separated columns when it is flushed.
func (e escapingWriter) table() *tabwriter.Writer { return tabwriter.NewWriter(e, 0, 0, 2, ' ', 0) }

// printResult prints value if the user asked for JSON, and a line of text otherwise.
func (a *app) printResult(value any, format string, args ...any) error {
	if a.json {
		return a.stdout.printJSON(value)
	}
	_, err := fmt.Fprintf(a.stdout, format+"\n", args...)
	return err
}

// warnf prints a message that is not the command's result.
func (a *app) warnf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if a.json {
		_ = a.stderr.printJSON(map[string]string{"warning": text})
	} else {
		fmt.Fprintln(a.stderr, "redlatch:", text)
	}
}

// quoteIfNeeded quotes text if it is empty, or could break up a line or a table.
func quoteIfNeeded(text string) string {
	if quoted := strconv.Quote(text); text == "" || quoted != `"`+text+`"` {
		return quoted
	}
	return text
}

// roughly rounds d to the precision that a person cares about.
func roughly(d time.Duration) time.Duration {
	switch d = max(d, 0); {
	case d < time.Second:
		return d.Round(time.Millisecond)
	case d < time.Minute:
		return d.Round(100 * time.Millisecond)
	default:
		return d.Round(time.Second)
	}
}

// plural returns a phrase such as "1 reader" or "2 readers".
func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
