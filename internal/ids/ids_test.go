package ids_test

import (
	"cmp"
	"testing"

	"github.com/redlatch/redlatch/internal/ids"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const client = "0123456789abcdef"

func TestParseReversesNew(t *testing.T) {
	for _, parts := range []ids.Parts{
		{Client: client},
		{Client: client, Mode: "read"},
		{Client: client, Label: "web-1/4711"},
		{Client: client, Mode: "write", Label: "a: label with colons:"},
	} {
		id := ids.New(parts.Mode, client, cmp.Or(parts.Label, ids.NoLabel))
		got, _ := ids.Parse(id)
		want.Equal(t, "parts of "+id, got, parts)
	}
}

func TestIDsDoNotRepeat(t *testing.T) {
	seen := map[string]bool{}
	for range 10000 {
		seen[ids.New("", client, ids.NoLabel)] = true
	}
	want.Equal(t, "distinct IDs", len(seen), 10000)
}

func TestParseRejectsOtherLibrariesIDs(t *testing.T) {
	for _, id := range []string{"", client, "dmFsdWU=", "host_42_" + client + client, client + client + "0"} {
		if _, ok := ids.Parse(id); ok {
			t.Errorf("Parse(%q) succeeded", id)
		}
	}
}
