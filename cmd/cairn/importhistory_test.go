package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"cairn/event"
)

// refuses runs a command that must exit with 1, and returns its messages.
func (n *processNode) refuses(line string, more ...string) string {
	n.t.Helper()
	code, out, errs := n.run(n.t, "", append(strings.Fields(line), more...)...)
	if code != 1 {
		n.t.Errorf("%s: got exit %d, want 1: %s%s", line, code, out, errs)
	}
	return errs
}

func (n *processNode) defineLive(name, definition string) {
	n.t.Helper()
	defined, err := n.client.DefineProjection(n.t.Context(), name, []byte(definition))
	if err == nil {
		err = n.client.WaitLive(n.t.Context(), name, defined.Generation, nil)
	}
	if err != nil {
		n.t.Fatalf("define projection %s: %v", name, err)
	}
}

func (n *processNode) expectWaiting(group string, want int) {
	n.t.Helper()
	if g, err := n.client.Group(n.t.Context(), group); err != nil || g.Waiting != want {
		n.t.Errorf("group %s has %d waiting events, %v, want %d", group, g.Waiting, err, want)
	}
}

const pastOrders = `{"stream":"order-1","type":"Placed","id":"a","tags":["order:1"]}
{"stream":"order-2","type":"Placed","id":"b","tags":["order:2"]}
{"stream":"order-2","type":"Paid","id":"c","tags":["order:2"]}
`

func TestImport_NamesEffects(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define bill --key order --begins Placed --hears Paid")
	n.says("group put mail --type Paid")
	n.says("group put search --category order --history")
	n.says("group put unrelated --type Other")
	n.says("group pause mail")
	file := writeFile(t, "past.ndjson", pastOrders)

	said := n.says("import --dry-run", file)
	n.expect(said, "workflow bill would receive 3 events, which can start 2 workflows")
	n.expect(said, "group mail would receive 1 event when it is resumed")
	n.expect(said, "workers of bill, mail would", "--history")
	n.expectNo(said, "unrelated")

	said = n.says("import --dry-run --history", file)
	n.expect(said, "group search would receive 3 events")
	n.expectNo(said, "bill")

	n.expect(n.says("import --to-line 1", file), "workflow bill receives 1 event,")
	n.expect(n.says("import --dry-run", file), "workflow bill would receive 2 events")
	out, _ := n.succeeds(t, "", "import", file, "--history")
	n.expect(out, `"duplicate":1`, `"groups":[{"group":"search","events":2}]`)
}

func TestHistory_Groups(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.add("order-1", "Placed")
	n.succeeds(t, pastOrders, "import", "--history")
	n.add("order-1", "Paid")
	for name, filter := range map[string]string{"indexed": "--category order", "scanned": "--within order-*"} {
		n.says("group put --start beginning "+filter, name)
		n.expectWaiting(name, 2)
		n.expect(n.says("group put --history", name), "also delivers history")
		n.says("group put --attempts 3", name)
		n.expectWaiting(name, 5)
		n.says("group put --history=false", name)
		n.expectWaiting(name, 2)
	}

	// The node has cached that this group has no events.
	n.says("group put past --stream order-2 --start beginning")
	n.expectWaiting("past", 0)
	folder := t.TempDir()
	if err := os.CopyFS(folder, fstest.MapFS{"groups/past.yaml": {Data: []byte("name: past\nhistory: true\n")}}); err != nil {
		t.Fatal(err)
	}
	n.says("apply --yes -f", folder)
	n.expectWaiting("past", 2)
	exported := filepath.Join(t.TempDir(), "definitions")
	n.says("export --definitions", exported)
	n.expect(readText(t, filepath.Join(exported, "groups", "past.json")), `"history"`, "true")

	n.says("workflow define bill --key order --begins Placed")
	n.expect(n.refuses("group put bill --history"), "cannot be set for a workflow")
}

func TestHistory_SurvivesErasureAndExport(t *testing.T) {
	t.Parallel()
	source := newProcessNode(t)
	source.succeeds(t, pastOrders, "import", "--history")
	source.add("order-3", "Placed")
	source.says("erase --stream order-1 --reason r --yes")

	n := newProcessNode(t)
	n.succeeds(t, source.ok(t, "", "export"), "import")
	data := filepath.Join(t.TempDir(), "data")
	n.succeeds(t, n.ok(t, "", "export", "--full"), "import", "--data", data)
	exported, _ := n.succeeds(t, "", "export", "--data", data)
	var got []bool
	for _, e := range applicationEvents(t, exported) {
		got = append(got, e.History)
	}
	if want := "[true true true false]"; fmt.Sprint(got) != want {
		t.Errorf("marks = %v, want %s", got, want)
	}
}

func TestHistory_ImportedWorkflows(t *testing.T) {
	t.Parallel()
	exported := billedSource(t).ok(t, "", "export", "--tenant", "acme.")
	n := newProcessNode(t)
	var charges atomic.Int32
	n.work(billing(&charges))
	_, notes := n.succeeds(t, exported, "import", "--history")
	n.expect(notes, "1 unfinished workflow,")
	n.expectWaiting("bill", 0)

	// A live event does not start a finished workflow again, and is not lost on an unfinished one.
	n.add("acme.order-1", "Placed", "order:acme.1")
	n.add("acme.order-open", "Paid", "order:acme.open")
	if parked := n.awaitHandled("bill"); parked != 1 || charges.Load() != 0 {
		t.Errorf("got %d parked events and %d charges, want 1 and 0", parked, charges.Load())
	}
	n.expect(n.says("group parked bill"), "its history was imported")
	n.says("workflow end bill order:acme.open")

	file := writeFile(t, "acme.ndjson", exported)
	n.says("offboard acme. --reason r --yes")
	n.awaitHandled("bill")
	n.says("import --removed-anew --history", file)
	n.awaitHandled("bill")
	n.expect(n.says("read bill-acme.2"), "bill.Ended")
	if got := charges.Load(); got != 0 {
		t.Errorf("got %d charges for a returning tenant, want none", got)
	}
}

func TestHistory_KeepsRunningWorkflow(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.append(event.Event{Stream: "bill-1", Type: "bill.Begun", ID: "live", Data: []byte("{}")})
	file := writeFile(t, "past.ndjson", `{"stream":"bill-1","type":"bill.Begun","id":"a"}`+"\n"+`{"stream":"bill-1","type":"bill.Ended","id":"b"}`)
	for _, flag := range []string{"--dry-run --exit-code", "--continue-on-error"} {
		n.expect(n.refuses("import --history "+flag, file), "belongs to a running workflow")
	}
	n.expectNo(n.says("export"), "bill.Ended")
}

// A script may check all its files before it imports the first, although a later one depends on it.
func TestImport_DryRunWarnsOfRejections(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.defineLive("account", `{"match":{"category":"account"},"init":{"open":false},"when":{"Opened":"{'open': true}"},
		"guards":{"Used":[{"rule":"state.open","message":"not open"}]}}`)
	file := writeFile(t, "used.ndjson", `{"stream":"account-1","type":"Used","id":"a"}`)
	n.expect(n.says("import --dry-run", file), "would now reject 1 line")
	n.expect(n.refuses("import --dry-run --exit-code", file), "not open")

	n.add("account-1", "Opened")
	n.expectNo(n.says("import --dry-run --exit-code", file), "reject")
}

// The dry run must name exactly the lines that the import then rejects.
func TestImport_DryRunFindsRejections(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	for i, body := range []string{
		`{"schema":{"type":"object","required":["euros"]}}`,
		`{"schema":{"type":"object","required":["cents"],"properties":{"cents":{"maximum":5000}}},"upcast":"{'cents': data.euros * 100}",
			"examples":[{"old":{"euros":1},"new":{"cents":100}}]}`,
	} {
		if _, err := n.client.RegisterSchema(t.Context(), "Booked", uint32(i+1), []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	n.defineLive("balance", `{"match":{"category":"account"},"init":{"cents":0},"when":{"Booked":"{'cents': state.cents + event.data.cents}"},
		"guards":{"Booked":[{"rule":"state.cents + event.data.cents >= 0"}],"Opened":[{"rule":"event.version == 1 || event.history"}]}}`)
	lines := []checkedLine{
		{`"type":"Booked","id":"known","schema":2,"data":{"cents":500}`, false},
		{`"type":"Booked","schema":1,"data":{"euros":-3}`, false},
		{`"type":"Booked","id":"overdrawn","schema":1,"data":{"euros":-3}`, true},
		{`"type":"Booked","id":"rest","schema":2,"data":{"cents":-200}`, false},
		{`"type":"Booked","data":{}`, true},
		{`"type":"Booked","schema":1,"data":{"euros":51}`, true},
		{`"type":"Booked","schema":3,"data":{"cents":1}`, true},
		{`"type":"Booked","erased":true`, false},
		{`"type":"Opened"`, true},
		{`"type":"Opened","history":true`, false},
	}
	file := writeLines(t, "account-1", lines)
	n.says("import --to-line 1", file)
	n.expectRejections(file, lines)
}

func TestImport_DryRunFindsMissingCompensated(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.defineLive("accounts", `{"match":{"category":"account"},"guards":{"Forbidden":[{"rule":"false"}]}}`)
	n.append(event.Event{Stream: "account-1", Type: "Booked", ID: "deleted", Data: []byte("{}")})
	n.append(event.Event{Stream: "account-1", Type: "Booked", ID: "stored", Data: []byte("{}")})
	n.says("delete account-1 --before 2 --yes")
	lines := []checkedLine{
		{`"type":"Booked","id":"earlier"`, false},
		{`"type":"Forbidden","id":"rejected"`, true},
		{`"type":"Undone","compensates":"stored"`, false},
		{`"type":"Undone","compensates":"earlier"`, false},
		{`"type":"Undone","compensates":"deleted"`, true},
		{`"type":"Undone","compensates":"rejected"`, true},
		{`"type":"Undone","compensates":"later"`, true},
		{`"type":"Booked","id":"later"`, false},
	}
	n.expectRejections(writeLines(t, "account-1", lines), lines)
}

func TestImport_DryRunContinuesDeletedVersions(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.defineLive("accounts", `{"match":{"category":"account"},"guards":{"Opened":[{"rule":"event.version == 1"}]}}`)
	n.add("account-1", "Opened")
	n.says("delete account-1 --yes")
	lines := []checkedLine{{`"type":"Opened"`, true}}
	n.expectRejections(writeLines(t, "account-1", lines), lines)
}

func TestImport_WarnsOfLiveEvents(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	file := writeFile(t, "past.ndjson", pastOrders)
	n.says("import --to-line 2", file)
	n.expectNo(n.says("import --dry-run --history", file), "live events")

	n.add("order-2", "Collected")
	n.expect(n.says("import --dry-run --history", file), "1 stream already has live events", "these lines: 3")
	n.expectNo(n.says("import --dry-run", file), "live events")

	n.expect(n.says("import --history", file), "1 stream already had live events", "these lines: 3")
	n.expect(n.says("read order-2"), "Paid (history)")
	n.expectNo(n.says("read order-1"), "history")
}

// checkedLine is a line of an import without its stream and braces, with the expected verdict.
type checkedLine struct {
	fields     string
	isRejected bool
}

func writeLines(t *testing.T, stream string, lines []checkedLine) (file string) {
	var text strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&text, `{"stream":%q,%s}`+"\n", stream, line.fields)
	}
	return writeFile(t, "lines.ndjson", text.String())
}

// expectRejections checks the lines that a dry run rejects, and then those that the import rejects.
func (n *processNode) expectRejections(file string, lines []checkedLine) {
	t := n.t
	t.Helper()
	for _, flag := range []string{"--dry-run --exit-code", "--continue-on-error"} {
		said := n.refuses("import "+flag, file)
		for i, line := range lines {
			if got := strings.Contains(said, fmt.Sprintf("cairn: line %d: ", i+1)); got != line.isRejected {
				t.Errorf("%s: line %d is rejected: %t, want %t:\n%s", flag, i+1, got, line.isRejected, said)
			}
		}
	}
}
