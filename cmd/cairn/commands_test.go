package main

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
)

// The help lists about twenty top-level commands. All others are available as subcommands.
func TestCommands_AboutTwenty(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	if err := run(t.Context(), []string{"--help"}, strings.NewReader(""), &out, &out); err != nil {
		t.Fatal(err)
	}
	_, lists, _ := strings.Cut(out.String(), "\nWrite and read events:")
	lists, _, _ = strings.Cut(lists, "\nFlags:")
	found := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z]+) `).FindAllStringSubmatch(lists, -1) {
		found[m[1]] = true
	}
	if len(found) > 24 || !found["apply"] { // with help, man and completion
		t.Errorf("the help lists %d commands:%s", len(found), lists)
	}
	root := newRoot(new(cli.App))
	eachCommand(root, func(c *cobra.Command) { found[c.Annotations[shortName]] = true })
	for _, c := range root.Commands() {
		if !found[c.Name()] {
			t.Errorf("no help leads to %s", c.Name())
		}
	}
}

func TestCommands_BothNames(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, "", "append", "order-1", "--type", "Placed", "--data", `{"note":"ring twice"}`)
	for short, long := range map[string]string{"streams -o csv": "stream list -o csv", "export": "log export", "find ring": "log find ring", "why order-1": "stream why order-1"} {
		if got, want := n.ok(t, "", strings.Fields(long)...), n.ok(t, "", strings.Fields(short)...); got != want || got == "" {
			t.Errorf("%s prints %q, and %s %q", long, got, short, want)
		}
	}
	if _, _, errs := n.run(t, "", "imprt"); !strings.Contains(errs, "did you mean import?") {
		t.Errorf("got %s", errs)
	}
}
