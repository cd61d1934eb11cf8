package fsm

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"cairn/event"
)

// Followers forward system events on behalf of clients and workers, but not those that only the leader may propose. Only removals
// may use the disk space that is reserved for a full disk.
func TestSystemTypes_ForwardingAndReserve(t *testing.T) {
	for _, test := range []struct {
		stream, typ        string
		forwarded, reserve bool
	}{
		{event.StreamDeletions, event.TypeStreamsDeleted, true, true},
		{event.StreamDeletions, event.TypeDeletionsReleased, false, true},
		{event.StreamErasures, event.TypePayloadsErased, true, true},
		{event.StreamMembers, event.TypeMemberRemoved, false, true},
		{event.StreamProjections, event.TypeProjectionDefined, true, false},
		{event.StreamProjections, event.TypeProjectionDeleted, true, true},
		{event.StreamGroupPrefix + "mail", event.TypeLeased, true, false},
		{event.StreamGroupPrefix + "mail", event.TypeTimerSet, false, false},
		{"$strange", "unknown", false, false},
	} {
		forwarded, reserve := (*Machine)(nil).Own(&event.Event{Stream: test.stream, Type: test.typ})
		if forwarded != test.forwarded || reserve != test.reserve {
			t.Errorf("%s of %s: forwarded %v, reserve %v", test.typ, test.stream, forwarded, reserve)
		}
	}
}

// systemTypes has an entry for each type that package event declares.
func TestSystemTypes_Complete(t *testing.T) {
	known := map[string]bool{}
	for key, o := range systemTypes {
		known[key[1]] = true
		if o.since > event.ClusterVersionFirst && o.tooOld.what == "" {
			t.Errorf("%v: nothing says what needs cluster version %d", key, o.since)
		}
	}
	files, err := filepath.Glob("../event/*.go")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	declared := func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasPrefix(spec.Names[0].Name, "Type") || len(spec.Values) == 0 {
			return true
		}
		value, isText := spec.Values[0].(*ast.BasicLit)
		if !isText || value.Kind != token.STRING {
			return true
		}
		typ, _ := strconv.Unquote(value.Value)
		found++
		if !known[typ] {
			t.Errorf("%s (%s) has no row in systemTypes", spec.Names[0].Name, typ)
		}
		return true
	}
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, declared)
	}
	if found < 30 {
		t.Errorf("package event declares only %d types", found)
	}
}
