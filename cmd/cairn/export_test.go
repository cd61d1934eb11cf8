package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// succeeds runs a command that must succeed, but may print notes.
func (n *testNode) succeeds(t *testing.T, stdin string, args ...string) (stdout, stderr string) {
	t.Helper()
	code, out, errs := n.run(t, stdin, args...)
	if code != 0 {
		t.Fatalf("%q: exit %d, %s%s", args, code, out, errs)
	}
	return out, errs
}

// applicationEvents decodes the output of a read or a full export, without the system events.
func applicationEvents(t *testing.T, lines string) (all []event.Event) {
	t.Helper()
	for line := range strings.Lines(lines) {
		e, err := event.DecodeEvent([]byte(line))
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if !event.IsSystem(e.Stream) {
			all = append(all, e)
		}
	}
	return all
}

func (n *testNode) stored(t *testing.T) []event.Event {
	t.Helper()
	return applicationEvents(t, n.ok(t, "", "read", "--all", "--raw", "-o", "json"))
}

// sameEvents compares everything except positions, versions and authors.
func sameEvents(t *testing.T, got, want []event.Event, withTimes bool) {
	t.Helper()
	text := func(e event.Event) string {
		if e.Position, e.Version, e.By = 0, 0, ""; !withTimes {
			e.Time = 0
		}
		return string(event.AppendJSON(nil, &e))
	}
	if len(got) != len(want) || len(want) == 0 {
		t.Fatalf("got %d events, want %d", len(got), len(want))
	}
	for i := range got {
		if got, want := text(got[i]), text(want[i]); got != want {
			t.Fatalf("event %d: got\n%s\nwant\n%s", i, got, want)
		}
	}
}

// randomHistory appends, compensates, erases, truncates and deletes, while the schema of Paid changes twice.
func randomHistory(t *testing.T, r *rand.Rand, n *testNode) {
	field := "amount"
	for i := range 90 {
		switch i {
		case 50:
			n.succeeds(t, `{"schema":{"type":"object","required":["amount"]}}`, "schema", "put", "Paid", "1", "-f", "-")
		case 70:
			n.succeeds(t, paidInCents, "schema", "put", "Paid", "2", "-f", "-")
			field = "cents"
		}
		stream := fmt.Sprint("till-", r.IntN(6))
		live := slices.DeleteFunc(n.stored(t), func(e event.Event) bool { return e.Stream != stream })
		switch action := r.IntN(14); {
		case len(live) < 2 || action > 5:
			batch := ""
			for j := range 1 + r.IntN(3) {
				batch += fmt.Sprintf(`{"type":"Paid","tags":["payer:%d"],"data":{%q:%d,"n":12345678901234567890.10,"time":"ü\n\\"}%s}`+"\n", r.IntN(3), field, r.IntN(99),
					[]string{"", fmt.Sprintf(`,"id":"e/%d/%d"`, i, j), `,"meta":{"position":1,"original_time":"x"}`, `,"correlation_id":"c","causation_id":"d"`,
						`,"traceparent":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"`}[r.IntN(5)])
			}
			n.succeeds(t, batch, "append", stream)
		case action == 0:
			n.succeeds(t, "", "delete", stream, "--yes")
		case action == 1:
			n.succeeds(t, "", "delete", stream, "--before", fmt.Sprint(live[1].Version), "--yes")
		case action == 2:
			n.succeeds(t, `{"type":"Scanned","content_type":"image/png","data_base64":"AP8K"}`, "append", stream)
		case action == 3:
			n.succeeds(t, fmt.Sprintf(`{"type":"Voided","compensates":%q}`, live[r.IntN(2)].ID), "append", stream)
		default:
			if e := live[r.IntN(len(live))]; !e.Erased {
				n.succeeds(t, "", "erase", fmt.Sprint(e.Position), "--reason", "test", "--yes")
			}
		}
	}
	// Every history has a truncated stream with compensations of a deleted and of a remaining event.
	n.succeeds(t, `[{"type":"T","id":"a"},{"type":"T","id":"b"},{"type":"T","compensates":"a"},{"type":"T","compensates":"b"}]`, "append", "cut")
	n.succeeds(t, "", "delete", "cut", "--before", "2", "--yes")
}

func (n *testNode) rowStates(t *testing.T, projection string) (states string) {
	t.Helper()
	for line := range strings.Lines(n.ok(t, "", "projection", "rows", projection, "-o", "json")) {
		var row struct{ Key, State json.RawMessage }
		if err := json.Unmarshal([]byte(line), &row); err != nil || row.State == nil {
			t.Fatalf("%s: %v", line, err)
		}
		states += fmt.Sprintf("%s %s\n", row.Key, row.State)
	}
	return states
}

func TestExport_RoundTrip(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	r := rand.New(rand.NewPCG(sample.Seed(t), 0))
	for i := range sample.Size(2, 20) {
		t.Run(fmt.Sprint(i), func(t *testing.T) { roundTrip(t, r) })
	}
}

func roundTrip(t *testing.T, r *rand.Rand) {
	from, dir := newTestNode(t), t.TempDir()
	randomHistory(t, r, from)
	const rules = "\nmatch: {category: till}\ninit: {seen: []}\nwhen: {Paid: \"{'seen': state.seen + [[event.id, string(event.time), string(event.data.cents)]]}\"}"
	putFiles(t, dir, "projections/till.yaml", "name: till"+rules, "projections/payer.yaml", "name: payer\nkey: event.tags[0]"+rules)
	from.apply(t, dir, "--yes", 0)
	folder, data := filepath.Join(dir, "exported"), filepath.Join(dir, "data")
	exported, notes := from.succeeds(t, "", "export", "--full", "--definitions", folder)
	if strings.Count(notes, "deleted events") != 1 {
		t.Errorf("got notes %q", notes)
	}
	want := from.stored(t)
	for i, e := range applicationEvents(t, exported) {
		if got, want := event.AppendJSON(nil, &e), event.AppendJSON(nil, &want[i]); string(got) != string(want) {
			t.Fatalf("exported %s, want %s", got, want)
		}
	}
	for i, e := range want {
		if e.Compensates != "" && !slices.ContainsFunc(want, func(o event.Event) bool { return o.ID == e.Compensates }) {
			if want[i].Compensates = ""; !e.Erased {
				want[i].Meta = fmt.Appendf(nil, `{"original_compensates":%q}`, e.Compensates)
			}
		}
	}

	from.succeeds(t, exported, "import", "--data", data, "--id", "n1")
	sameEvents(t, applicationEvents(t, from.ok(t, "", "export", "--full", "--data", data)), want, true)
	started := nodetest.Start(t, "n1", func(o *node.Options) { o.Dir, o.Stores = data, nil })
	eventually.True(t, "a leader", func() bool { return started.Cluster().Ready() == nil })
	to := &testNode{url: started.URL()}
	to.apply(t, folder, "--yes", 0)
	sameEvents(t, to.stored(t), want, true)
	for _, name := range []string{"till", "payer"} {
		if got, want := to.rowStates(t, name), from.rowStates(t, name); got != want || want == "" {
			t.Errorf("rows of %s: got\n%swant\n%s", name, got, want)
		}
	}

	running := newTestNode(t)
	running.apply(t, folder, "--yes", 0)
	last := strings.LastIndex(strings.TrimSpace(exported), "\n") // the last line compensates an event of the first part
	running.succeeds(t, exported[:last], "import")
	running.succeeds(t, exported[last:], "import")
	sameEvents(t, running.stored(t), want, false)
	for _, n := range []*testNode{from, to, running} {
		n.succeeds(t, "", "import", "--dry-run", writeFile(t, "all.ndjson", exported))
		if out, _ := n.succeeds(t, exported, "import"); !strings.Contains(out, `"appended":0,`) {
			t.Errorf("a repeated import: %s", out)
		}
	}
}

func TestExport_Definitions(t *testing.T) {
	t.Parallel()
	from, to, original, folder := newTestNode(t), newTestNode(t), shopFolder(t), filepath.Join(t.TempDir(), "exported")
	putFiles(t, original, "schemas/shop/Asked/1.json", `{"schema":{"type":"object"}}`)
	from.apply(t, original, "--yes", 0)
	from.ok(t, "", "export", "--definitions", folder)
	from.apply(t, folder, "--dry-run --exit-code", 0)
	to.apply(t, folder, "--yes", 0)
	to.apply(t, original, "--dry-run --exit-code", 0)

	from.succeeds(t, `{"schema":{"type":"object"}}`, "schema", "put", ".Hidden", "1", "-f", "-")
	for dir, want := range map[string]string{folder: "exists", folder + "2": "can't contain"} {
		if code, _, errs := from.run(t, "", "export", "--definitions", dir); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("got exit %d, %s; want %q", code, errs, want)
		}
	}
}

func TestExport_Edition(t *testing.T) {
	t.Parallel()
	from, to, original := newTestNode(t), newTestNode(t), t.TempDir()
	export := func(wantEditionFile bool) (folder, warnings string) {
		t.Helper()
		folder = filepath.Join(t.TempDir(), "exported")
		_, warnings = from.succeeds(t, "", "export", "--definitions", folder)
		if _, err := os.Stat(filepath.Join(folder, "cairn.yaml")); (err == nil) != wantEditionFile {
			t.Fatalf("cairn.yaml exists = %t (%v), want %t; warnings: %s", err == nil, err, wantEditionFile, warnings)
		}
		return folder, warnings
	}
	putFiles(t, original, "projections/account.yaml", accountWithFees)
	from.apply(t, original, "--yes", 0)
	if _, warnings := export(false); strings.Contains(warnings, "edition") {
		t.Errorf("got %s without an edition, want no warning about it", warnings)
	}

	putFiles(t, original, "cairn.yaml", editionLine)
	from.apply(t, original, "--yes", 0)
	folder, _ := export(true)
	from.apply(t, folder, "--dry-run --exit-code", 0)
	to.apply(t, folder, "--yes", 0)
	to.apply(t, original, "--dry-run --exit-code", 0)

	// The schema lacks the field that the rule reads. A cluster accepts that from a single definition.
	from.succeeds(t, `{"schema":{"type":"object","properties":{"cents":{}}}}`, "schema", "put", "Tipped", "1", "-f", "-")
	const tips = "name: tips\nmatch: {category: till}\nschemas: {Tipped: 1}\nwhen: {Tipped: \"{'last': event.data.cent}\"}\n"
	from.succeeds(t, tips+editionLine, "projection", "apply", "-f", "-")
	folder, warnings := export(true)
	wantParts(t, warnings, "marks this finding as intended", "tips")
	to.apply(t, folder, "--yes", 0)

	from.succeeds(t, "name: plain\nmatch: {category: till}\nwhen: {Opened: \"{'open': true}\"}", "projection", "apply", "-f", "-")
	folder, warnings = export(false)
	wantParts(t, warnings, "has no cairn.yaml", "(plain)")
	from.apply(t, folder, "--dry-run --exit-code", 0)
	from.ok(t, "", "projection", "delete", "plain")

	// The "*" rule of account states no version of this type.
	from.succeeds(t, `{"schema":{"type":"object"},"upcast":"data","examples":[{"old":{},"new":{}}]}`, "schema", "put", "Tipped", "2", "-f", "-")
	_, warnings = export(false)
	wantParts(t, warnings, "has no cairn.yaml", "several versions of type Tipped")
}

func TestExport_Author(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t, "n1", nodetest.OnFiles)
	eventually.True(t, "a leader", func() bool { return n.Cluster().Ready() == nil })
	f := &testNode{url: n.URL()}
	a := event.Append{ByNumber: event.ByOperator, Events: []event.Event{{Stream: "a", Type: "T", Data: []byte("1")}}}
	if out, err := n.Cluster().Propose(t.Context(), &a); err != nil || !out.OK() {
		t.Fatal(out, err)
	}
	online := f.ok(t, "", "export", "--full")
	n.Stop()
	if offline := f.ok(t, "", "export", "--full", "--data", n.Options.Dir); offline != online || !strings.Contains(online, `"by":"operator"`) {
		t.Errorf("got %s and %s", online, offline)
	}
	f.ok(t, online, "import", "--data", filepath.Join(t.TempDir(), "data"))
}
