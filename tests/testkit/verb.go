package testkit

import "regexp"

// heading finds the names of the files that a script is made of.
var heading = regexp.MustCompile(`(?m)^-- (\w+)\.lua: `)

// Verb returns what a script is for, such as "acquire", by its source; "": it is not the library's.
func Verb(source string) (verb string) {
	for _, file := range heading.FindAllStringSubmatch(source, -1) {
		verb = file[1]
	}
	return verb
}
