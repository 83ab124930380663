package testkit

import "regexp"

// header matches the first line of each Lua file that a script is assembled from.
var header = regexp.MustCompile(`(?m)^-- (\w+)\.lua: `)

// Verb returns what a script does, such as "acquire" or "release", which is the name of its last file. It returns
// "" if source is not one of the library's scripts.
func Verb(source string) string {
	files := header.FindAllStringSubmatch(source, -1)
	if len(files) == 0 {
		return ""
	}
	return files[len(files)-1][1]
}
