package cli

import (
	"os"
	"strings"
	"unsafe"
)

// overwritePasswordArguments hides the passwords of the URLs among this process's arguments, which every user of the
// machine can see. On Unix, the strings of os.Args are the very memory that ps shows, so it must run before any of
// them is used.
func overwritePasswordArguments() {
	for i, arg := range os.Args {
		span := credentialsFormat.FindStringIndex(arg)
		if span == nil || !strings.Contains(arg, "://") { // a lock's name can look like user:bob@example.com
			continue
		}
		os.Args[i] = strings.Clone(arg)

		visible := unsafe.Slice(unsafe.StringData(arg), len(arg))
		start, end := span[0], span[1]
		copy(visible[start:end], strings.Repeat("x", end-start))
	}
}
