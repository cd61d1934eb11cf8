package launch

import (
	"slices"
	"strings"
	"testing"
)

func TestNode_Args(t *testing.T) {
	n := Node{ID: "two", Data: "d", HTTP: "h:2", Raft: "r:2", Gossip: "g:2"}
	all := []string{"g:1", "g:2", "g:3"}
	want := "-data d -http h:2 -raft r:2 -gossip g:2 -join g:1,g:3 -id two -expect 3"
	if got := strings.Join(n.Args(3, all), " "); got != want || all[1] != "g:2" {
		t.Errorf("got %q, want %q; the list is now %q", got, want, all)
	}
	n.ID = ""
	if got := n.Args(0, nil); !slices.Equal(got[8:], []string{"-join", ""}) {
		t.Errorf("alone: %q", got)
	}
}

func TestEnvironment(t *testing.T) {
	t.Setenv("CAIRN_JOIN", "elsewhere")
	t.Setenv("OTHER", "kept")
	env := Environment()
	if slices.Contains(env, "CAIRN_JOIN=elsewhere") || !slices.Contains(env, "OTHER=kept") || !slices.Contains(env, "CAIRN_DRAIN=0") {
		t.Error("it must have all variables but those of nodes, and CAIRN_DRAIN=0")
	}
}
