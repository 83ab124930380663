package doctor

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// fields is a parsed reply to INFO or CLUSTER INFO.
type fields map[string]string

func parseFields(text string) fields {
	parsed := fields{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			parsed[name] = value
		}
	}
	return parsed
}

// number returns 0 for a field that is missing, so a check must first call diagnosis.checkFields.
func (f fields) number(name string) int64 {
	n, _ := strconv.ParseInt(f[name], 10, 64)
	return n
}

func (f fields) milliseconds(name string) time.Duration {
	return time.Duration(f.number(name)) * time.Millisecond
}

// copyingReplicas returns how many of the replicas in a reply to INFO do not have their copy of the data yet. One that
// is still loading its copy is listed as online, but has acknowledged nothing.
func (f fields) copyingReplicas() (count int) {
	for i := range f.number("connected_slaves") {
		replica := parseFields(strings.NewReplacer("=", ":", ",", "\n").Replace(f[fmt.Sprint("slave", i)]))
		awaitsCopy := replica["state"] != "" && replica["state"] != "online"
		if awaitsCopy || replica["offset"] == "0" {
			count++
		}
	}
	return count
}
