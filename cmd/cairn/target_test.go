package main

import (
	"strings"
	"testing"

	"cairn/event"
)

func TestRemoval_NamesCluster(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	n := newTestNode(t)
	n.Add(event.Event{Stream: "session-7", Type: "Said", Data: []byte(`"hello"`)})
	must(t, "context", "add", "prod", "--node", n.url)
	for _, command := range []string{"erase --stream session-7 --reason test", "expire session --after 30d", "delete session-7"} {
		for _, flag := range []string{"--dry-run", "--yes"} {
			var out strings.Builder
			args := append(strings.Fields(command), flag, "--context", "prod", "-o", "text")
			err := run(t.Context(), args, strings.NewReader(""), &out, &out)
			if want := "prod (" + n.url + ")"; err != nil || !strings.Contains(out.String(), want) {
				t.Errorf("%s %s: got %q, %v, want it to name %s", command, flag, out.String(), err, want)
			}
		}
	}
}
