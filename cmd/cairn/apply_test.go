package main

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/projections"
	"cairn/cmd/cairn/words"
)

const (
	tillHead    = "name: till\nmatch: {category: till}\ninit: {sum: 0}\nguards: {Paid: [{rule: state.sum < 1000, message: the till is full}]}\n"
	tillOfBoth  = tillHead + `when: {Paid: "{'sum': state.sum + (has(event.data.cents) ? event.data.cents : event.data.amount * 100)}"}`
	paidInCents = "schema: {type: object, required: [cents]}\nupcast: \"{'cents': data.amount * 100}\"\nexamples: [{old: {amount: 1}, new: {cents: 100}}]"
)

// putFiles writes pairs of a name and a content below dir.
func putFiles(t *testing.T, dir string, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		file := filepath.Join(dir, pairs[i])
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(pairs[i+1]), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// shopFolder returns a folder with five definitions, and with files that must be ignored.
func shopFolder(t *testing.T) string {
	dir := t.TempDir()
	putFiles(t, dir,
		"schemas/Paid/1.yml", "\ufeffschema:\r\n  type: object\r\n  required: [amount]\r\n",
		"projections/till.yaml", tillHead+`when: {Paid: "{'sum': state.sum + event.data.amount}"}`,
		"groups/mail.json", `{"name":"mail","match":{"types":["Paid","Asked"]},"lease":"120s","start":"beginning"}`,
		"groups/ship.yaml", "name: ship\nattempts: 3",
		".data/ship.yaml", "name: ship\nkey: order\nbegins: Placed\nhears: [Paid]",
		"projections/till.test.yaml", "[", "projections/._till.yaml", "[", "README.md", "[")
	if err := errors.Join(os.Symlink(".data", dir+"/processes"), os.Symlink("..", dir+"/groups/loop")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// apply runs `cairn apply` and checks its exit code and parts of its output.
func (n *testNode) apply(t *testing.T, dir, flags string, wantCode int, wants ...string) {
	t.Helper()
	code, out, errs := n.run(t, "", append([]string{"apply", "-o", "text", "-f", dir}, strings.Fields(flags)...)...)
	for _, want := range append(wants, "") {
		if code != wantCode || !strings.Contains(words.OneLine(out+errs), want) {
			t.Fatalf("apply %s: got exit code %d, want %d and %q in:\n%s%s", flags, code, wantCode, want, out, errs)
		}
	}
}

func TestApply_Releases(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.apply(t, dir, "--dry-run", 0, "5 steps to apply")
	n.apply(t, dir, "--dry-run --exit-code --yes", projections.ExitChanges)
	n.apply(t, dir, "--exit-code", cli.ExitUsage)
	n.apply(t, dir, "", 1, "--yes")
	if got := len(n.events()); got != 0 {
		t.Fatalf("got %d events before confirmation", got)
	}
	n.ok(t, "", "group", "put", "other")
	n.apply(t, dir, "--yes", 0, "applied 5 steps")
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2}`)

	// The schema needs the changed projection first, and the new projection needs the schema first.
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents, "projections/till.yaml", tillOfBoth,
		"projections/last.yaml", `{"name":"last","match":{"category":"till"},"when":{"Paid":"{'cents': event.data.cents}"}}`,
		"groups/mail.json", `{"name":"mail","attempts":5}`, "processes/ship.yaml", "name: ship\nkey: order\nbegins: Placed\nhears: [Sent]")
	n.apply(t, dir, "--yes", 0, "/attempts 20 -> 5", "/when/Paid", "rows are rebuilt", "keeps hearing Paid", "applied 5 steps")
	if got := n.ok(t, "", "projection", "rows", "last"); !strings.Contains(got, `"cents":200`) {
		t.Errorf("got rows %s", got)
	}
	before := len(n.events())
	n.apply(t, dir, "--yes", 0, `lease "2m"`, "unmanaged group other 0 steps")
	n.apply(t, dir, "--dry-run --exit-code", 0)
	if got := len(n.events()); got != before {
		t.Errorf("repeating the release wrote %d events", got-before)
	}
	newTestNode(t).apply(t, dir, "--yes", 0, "applied 7 steps")
}

func TestApply_RenamedType(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.apply(t, dir, "--yes", 0)
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents+"\nrenamed: Charged", "schemas/Charged/1.yaml", "schema: {type: object}",
		"projections/till.yaml", "name: till\nmatch: {category: till}")
	n.apply(t, dir, "--yes", 0, "applying schema Paid/2 applying schema Charged/1")
}

func TestApply_RejectsBeforeWriting(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.apply(t, shopFolder(t), "--yes", 0)
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2}`)
	before := len(n.events())
	for _, c := range [][3]string{
		{"schemas/Paid/1.yml", "schema: {type: object}", "/schema/required removed"},
		{"schemas/Paid/1.json", `{"schema":{}}`, "defined twice"},
		{"schemas/Paid/2.yaml", paidInCents, "would stop"},
		{"schemas/Paid/3.yaml", paidInCents, "number 2, not 3"},
		{"schemas/Paid.yaml", "schema: {}", "TYPE/NUMBER"},
		{"projection/a.yaml", "name: a", "does not identify its kind"},
		{"projections/a.yaml", "name: a\nkey: 1 +", "refused projection a"},
		{"projections/a.yaml", "name: a\nmatch: {category: a-b}", "refused projection a"},
		{"projections/a.yaml", "name: a\nkey: event.data.nope", "fails for every event"},
		{"projections/a.yaml", "name: ship", "has its own projection"},
		{"groups/mail.json", `{"name":"mail","key":"tag:a"}`, "can't be changed"},
		{"groups/a.yaml", "name: a\nleese: 1s", "leese"},
		{"groups/ship.yaml", "name: ship\nmatch: {}", "omit it"},
		{"processes/ship.yaml", "name: ship\nkey: cart\nbegins: Placed", "can't be changed"},
	} {
		dir := shopFolder(t)
		putFiles(t, dir, "schemas/Asked/1.yaml", "schema: {type: object}", c[0], c[1])
		n.apply(t, dir, "--yes", 1, c[2])
		if len(n.events()) != before {
			t.Fatalf("%q: events were written", c)
		}
	}
	n.apply(t, t.TempDir(), "--yes", 1, "contains no definitions")
}

// onDefine lets intercept handle each request that stores a definition. If it returns false, the node handles it.
func (n *testNode) onDefine(intercept func(w http.ResponseWriter, count int32) bool) {
	var count atomic.Int32
	handle := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("dry_run") || !intercept(w, count.Add(1)) {
			n.API.ServeHTTP(w, r)
		}
	}
	n.Replace("PUT /", handle)
	n.Replace("POST /v1/releases", handle)
}

// Whichever step of 'cairn apply' fails, a second run produces the same log as an uninterrupted one.
func TestApply_Resumes(t *testing.T) {
	t.Parallel()
	dir, want := shopFolder(t), ""
	for failing := range int32(5) { // one request submits both the schema and the projection
		n := newTestNode(t)
		n.onDefine(func(w http.ResponseWriter, count int32) bool {
			if count == failing {
				fail(w, http.StatusForbidden, "forbidden", "not now", "")
			}
			return count == failing
		})
		if failing > 0 {
			n.apply(t, dir, "--yes", 1, "of 5 steps", "not now", "again to resume")
		}
		n.apply(t, dir, "--yes", 0)
		got := ""
		for _, e := range n.events() {
			got += e.Type + " "
		}
		if failing == 0 {
			want = got
		} else if got != want {
			t.Errorf("after step %d failed: got %s, want %s", failing, got, want)
		}
	}
}

func TestApply_WaitsForEarlierBuild(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.ok(t, "", "schema", "put", "Paid", "1", "-f", dir+"/schemas/Paid/1.yml")
	putFiles(t, dir, "projections/till.yaml", tillOfBoth+"\nschemas: {Paid: 1}")
	n.Paused.Store(true)
	n.ok(t, "", "projection", "apply", "--no-wait", "-f", dir+"/projections/till.yaml")
	n.apply(t, dir, "--dry-run --exit-code", projections.ExitChanges, "wait projection till")
	n.Paused.Store(false)
	n.apply(t, dir, "--yes", 0)
}

func TestApply_ConcurrentChange(t *testing.T) {
	t.Parallel()
	for step, want := range map[int32]string{1: "has changed since the plan", 4: "verify group mail"} {
		n := newTestNode(t)
		n.onDefine(func(_ http.ResponseWriter, count int32) bool {
			if count == step {
				n.run(t, "", "group", "put", "mail", "--lease", "7s")
			}
			return false
		})
		n.apply(t, shopFolder(t), "--yes", 1, want)
	}
}

func TestApply_NamesCluster(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.apply(t, dir, "--dry-run", 0, "On "+n.url+":")
	n.apply(t, dir, "--yes", 0, "On NODE:") // run replaces the address on standard error
	n.apply(t, dir, "--yes", 0, "On "+n.url+":", "0 steps to apply")
}

func TestApply_UnmanagedProcess(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	apply := func(file, content string, code int, wants ...string) {
		t.Helper()
		dir := t.TempDir()
		putFiles(t, dir, file, content)
		n.apply(t, dir, "--yes", code, wants...)
	}
	apply("processes/till.yaml", "name: till\nkey: order\nbegins: Placed", 0)
	before := len(n.events())
	apply("groups/till.yaml", "name: till\nmatch: {types: [Asked]}", 1, "a workflow in the cluster", `"match"`)
	apply("projections/till.yaml", tillOfBoth, 1, "a workflow in the cluster", "its own projection")
	if got := len(n.events()); got != before {
		t.Errorf("got %d events after the rejections, want %d", got, before)
	}
	apply("groups/till.yaml", "name: till\nattempts: 3", 0, "applied 1 step")
}

// A guard stays in force when its file leaves the folder, as in a rollback.
func TestApply_WarnsOfUnmanagedGuards(t *testing.T) {
	t.Parallel()
	n, earlier, later := newTestNode(t), t.TempDir(), t.TempDir()
	const counter = "\nmatch: {category: card}\nwhen: {Paid: '{}'}"
	for _, dir := range []string{earlier, later} {
		putFiles(t, dir, "projections/a.yaml", "name: a"+counter, "projections/b.yaml", "name: b"+counter)
	}
	putFiles(t, later, "projections/count.yaml", "name: count"+counter, "projections/limit.yaml", "name: limit"+counter+"\nguards: {Paid: [{rule: 'false'}]}")
	n.apply(t, later, "--yes", 0, "applied 4 steps")
	n.apply(t, earlier, "--dry-run", 0, "unchanged 2 definitions unmanaged projection count unmanaged projection limit warning: its guards still reject appends",
		"'cairn projection delete limit' removes it 0 steps to apply")
	n.ok(t, "", "projection", "delete", "limit")
	n.ok(t, "", "append", "card-1", "--type", "Paid")
}
