package virtual_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing/synctest"
)

// checkNothingIsRemembered checks that a provider whose work is done has forgotten all of it. It follows every field of
// the engine and the transport, so a registry that is added later is checked too.
func (p *process) checkNothingIsRemembered() {
	synctest.Wait()
	s := leftoverSearch{visited: map[visit]bool{}}
	s.search("Provider", reflect.ValueOf(p.Provider).Elem().Field(0))
	for _, leftover := range s.found {
		p.w.Errorf("process %d is idle, but %s", p.machine.Index, leftover)
	}
}

var (
	// permanentCollections are the maps and slices that grow only with the servers and their restarts.
	permanentCollections = []string{"nodes", "batchers", "writtenAt", "byID", "byRunID", "byShard"}

	// workCounts are the fields that count work in progress. A list.List has len.
	workCounts = []string{"len", "count", "users", "live", "inFlight", "resends"}
)

type leftoverSearch struct {
	visited map[visit]bool
	found   []string
}

type visit struct {
	address uintptr
	of      reflect.Type
}

func (s *leftoverSearch) search(path string, v reflect.Value) {
	field := path[strings.LastIndex(path, ".")+1:]

	switch {
	case slices.Contains(workCounts, field):
		if !v.IsZero() {
			s.found = append(s.found, fmt.Sprintf("%s is %v", path, v))
		}

	case v.Kind() == reflect.Pointer && !v.IsNil() && !s.visited[visit{v.Pointer(), v.Type()}]:
		s.visited[visit{v.Pointer(), v.Type()}] = true
		s.search(path, v.Elem())

	case v.Kind() == reflect.Struct && isSearched(v.Type()):
		for i := range v.NumField() {
			s.search(path+"."+v.Type().Field(i).Name, v.Field(i))
		}

	case v.Kind() == reflect.Map, v.Kind() == reflect.Slice:
		if v.Len() > 0 && !slices.Contains(permanentCollections, field) {
			s.found = append(s.found, fmt.Sprintf("%s has %d entries", path, v.Len()))
			return
		}
		for _, element := range v.Seq2() {
			s.search(path+"[]", element)
		}
	}
}

func isSearched(t reflect.Type) bool {
	return strings.HasPrefix(t.PkgPath(), "github.com/redlatch/redlatch/core/") || t.PkgPath() == "container/list"
}
