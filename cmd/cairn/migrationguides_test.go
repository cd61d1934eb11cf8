package main

import (
	"regexp"
	"strings"
	"testing"
)

// movedLines has sample output of other systems' tools, by command name.
var movedLines = []struct{ tool, lines, want string }{
	{"psql", `{"id":17,"total":12.50,"placed":"2023-11-03T10:00:00+00:00"}`,
		`{"type":"OrderPlaced","stream":"order-17","id":"17","data":{"id":17,"total":12.50,"placed":"2023-11-03T10:00:00+00:00"}}`},
	{"while", `{"id":17,"total":12.50}` + "\n" + `{"id":17,"total":12.50}`,
		`{"type":"OrderPlaced","stream":"order-17","id":"17","data":{"id":17,"total":12.50}}`},
	{"kcat", `{"topic":"orders","partition":2,"offset":0,"tstype":"create","ts":1797859479576,"broker":1,"key":"17","payload":"{\"total\":12.50,\"who\":\"Zoë\"}"}`,
		`{"type":"OrderPlaced","stream":"order-17","id":"orders/2/0","data":{"total":12.50,"who":"Zoë"}}`},
	{"esdbcat", `{"data": {"a": "1"}, "metadata": {"id": "e1", "type": "Paid", "stream": "order-17"}}`,
		`{"type":"Paid","stream":"order-17","id":"e1","data":{"a":"1"}}`},
}

// The migration guides give the correct import flags for each tool's output.
func TestMigrationGuides(t *testing.T) {
	t.Parallel()
	page := readText(t, "../../docs/migration.md") + readText(t, "../../examples/kurrentdb/README.md")
	command := regexp.MustCompile(`(?s)\n\x60\x60\x60sh\n(\w+)[^\x60]*?\| ?\n? *cairn import ([^\n]*)\n`)
	flags := map[string][]string{}
	for _, m := range command.FindAllStringSubmatch(page, -1) {
		if strings.HasPrefix(m[2], "--from ") {
			continue // TestImport_Postgres covers these commands
		}
		for _, arg := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(m[2], -1) {
			flags[m[1]] = append(flags[m[1]], strings.Trim(arg, "'"))
		}
	}
	if len(flags) != len(movedLines) {
		t.Errorf("the page has %d tools, the test %d", len(flags), len(movedLines))
	}
	for _, test := range movedLines {
		f := newTestNode(t)
		if code, out, errs := f.imported(t, test.lines, flags[test.tool]...); code != 0 {
			t.Errorf("%s: exit %d, %s%s", test.tool, code, out, errs)
		}
		got := regexp.MustCompile(`,"origin":"[^"]*"`).ReplaceAllString(f.ok(t, "", "export"), "")
		want := regexp.MustCompile(`(?m)}$`).ReplaceAllString(test.want, `,"history":true}`)
		if strings.TrimSpace(got) != want {
			t.Errorf("%s: got\n%s\nwant\n%s", test.tool, got, want)
		}
	}
}
