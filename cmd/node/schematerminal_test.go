package main

import (
	"os/exec"
	"strings"
	"testing"
)

// On a terminal, 'cairn schema put' asks for confirmation only if the schema would be disruptive.
func TestSchemaPut_AsksOnATerminal(t *testing.T) {
	c := newCluster(t, 1)
	c.up()
	binary, err := commandBinary()
	must(t, err)
	cairn := func(answer string, args ...string) (screen string, ok bool) {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Env = append(plainEnvironment(), "CAIRN_NODE="+c.nodes[0].http)
		screen, err := onTerminal(t, cmd, answer)
		return screen, err == nil
	}
	if screen, ok := cairn("", "append", "order-1", "--type", "Paid", "--data", `{"euros":5}`); !ok {
		t.Fatal(screen)
	}
	const question = "permanently register this schema? [yes/no]"
	put := func(typ string) []string {
		return []string{"schema", "put", typ, "1", "-f", writeFile(t, `{"schema":{"required":["cents"]}}`)}
	}
	for _, test := range []struct {
		typ, answer string
		asks, ok    bool
		want        string
	}{
		{"Paid", "no", true, false, "nothing was changed"},
		{"Paid", "", true, false, "nothing was changed"},
		{"Paid", "yes", true, true, "schema 1 of Paid is registered"},
		{"New", "no", false, true, "schema 1 of New is registered"},
	} {
		screen, ok := cairn(test.answer, put(test.typ)...)
		if ok != test.ok || strings.Contains(screen, question) != test.asks || !strings.Contains(screen, test.want) {
			t.Errorf("%s, answer %q: it succeeded: %v, and the screen has\n%s", test.typ, test.answer, ok, screen)
		}
	}
}
