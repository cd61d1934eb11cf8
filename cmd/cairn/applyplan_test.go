package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/cmd/cairn/release"
	"cairn/internal/testutil/sample"
)

const paidToCharged = "schema: {type: object}\nupcast: data\nrenamed: Charged\nunnamed: 1\nexamples: [{old: {amount: 1}, new: {amount: 1}}]"

// withoutSimulation makes the node reject simulations, so that a folder is applied in single steps, like one that is too large.
func (n *testNode) withoutSimulation() {
	n.Replace("POST /v1/releases/try", func(w http.ResponseWriter, _ *http.Request) {
		fail(w, http.StatusForbidden, "forbidden", "not for this token", "")
	})
}

func TestApply_PlanWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	// The node is busy until the command has given up on one plan, and has read the definitions again for the next.
	var readsAtFirstTry atomic.Int64
	n.Replace("POST /v1/releases/try", func(w http.ResponseWriter, r *http.Request) {
		reads := int64(len(n.Requests("GET /v1/projections")))
		readsAtFirstTry.CompareAndSwap(0, reads)
		if reads > readsAtFirstTry.Load() {
			n.API.ServeHTTP(w, r)
			return
		}
		fail(w, http.StatusServiceUnavailable, "overloaded", "too many dry runs", "")
	})
	n.apply(t, dir, "--dry-run", 0, "waiting: too many dry runs", "5 steps to apply")

	readsAtFirstTry.Store(0)
	n.apply(t, dir, "--dry-run --timeout 3s", 1, "too many dry runs; try again later")
}

func TestApply_ProjectionFollowsRename(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2}`)
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents+"\nrenamed: Charged")
	n.apply(t, dir, "--dry-run", 1, "the projection must be written for it")
	putFiles(t, dir, "projections/till.yaml", strings.ReplaceAll(tillOfBoth, "Paid", "Charged"))
	n.apply(t, dir, "--dry-run", 0, "2 steps to apply")
	putFiles(t, dir, "schemas/Paid/2.yaml", paidToCharged)
	n.apply(t, dir, "--yes", 0, "renames Paid to Charged; clients that pin no version read Paid", "pin Paid:2", "applying schema Paid/2 applying projection till")
	if got := n.ok(t, "", "projection", "rows", "till"); !strings.Contains(got, `"sum":200`) {
		t.Errorf("got rows %s", got)
	}
}

func TestApply_DifferentValuesOfUpdatedProjection(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2}`)
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents, "projections/till.yaml", tillOfBoth)
	plan := n.ok(t, "", "apply", "-f", dir, "--dry-run", "-o", "text")
	_, ownStep, _ := strings.Cut(plan, "projection till")
	if strings.Contains(plan, "in the same release") || !hasLine(ownStep, "computes different values", `{"sum":200}`) {
		t.Errorf("got\n%s\nwant the difference only under the projection's step", plan)
	}
}

func TestApply_EditedStart(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "groups/mail.yaml", "name: mail")
	n.withoutSimulation()
	n.apply(t, dir, "--yes", 0, "was not simulated")
	putFiles(t, dir, "groups/mail.yaml", "name: mail\nstart: beginning")
	n.apply(t, dir, "--dry-run", 0, "kept group mail", "cairn group seek")
}

func TestApply_StoppedRowsWithoutSimulation(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "schemas/Paid/1.yaml", "schema: {type: object}")
	putFiles(t, dir, "projections/a.yaml", "name: a\nmatch: {category: till}\nwhen: {Paid: \"{'n': event.data.amount}\"}")
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2}`)

	n.withoutSimulation()
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents)
	n.apply(t, dir, "--yes", 1, "nothing was changed", "projection a is rejected", "would stop its rows")
	if code, _, errs := n.run(t, "", "apply", "-f", dir, "--yes", "--stop-rows"); code != 0 {
		t.Errorf("with --stop-rows: exit %d, %s", code, errs)
	}
}

func TestApply_FailingUpcastWithoutSimulation(t *testing.T) {
	t.Parallel()
	const correction = "schema: {type: object, required: [cents]}\nupcast: data\nfrom: {1: \"{'cents': 0}\"}\n" +
		"examples: [{old: {cents: 1}, new: {cents: 1}}, {schema: 1, old: {}, new: {cents: 0}}]"
	const merge = "schema: {type: object, required: [cents]}\nupcast: data\nrenamed: Billed\nexamples: [{old: {cents: 1}, new: {cents: 1}}]"
	for _, tt := range []struct {
		name, data string
		files      []string
		refused    string // the step that is rejected, or ""
		next       string // the file of the version after that step
	}{
		{"it fails", `{}`, []string{"schemas/Paid/2.yaml", paidInCents}, "Paid/2", "schemas/Paid/3.yaml"},
		{"it fails after a rename", `{"amount":2}`,
			[]string{"schemas/Paid/2.yaml", paidInCents + "\nrenamed: Charged", "schemas/Charged/1.yaml", paidInCents},
			"Charged/1", "schemas/Charged/2.yaml"},
		{"a later schema corrects it", `{}`, []string{"schemas/Paid/2.yaml", paidInCents, "schemas/Paid/3.yaml", correction}, "", ""},
		{"it merges into a type without schemas", `{}`, []string{"schemas/Paid/2.yaml", merge}, "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n, dir := newTestNode(t), t.TempDir()
			putFiles(t, dir, "schemas/Paid/1.yaml", "schema: {type: object}")
			n.apply(t, dir, "--yes", 0)
			n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", tt.data)
			n.ok(t, "", "append", "till-2", "--type", "Billed", "--data", `{}`)

			n.withoutSimulation()
			putFiles(t, dir, tt.files...)
			if tt.refused == "" {
				n.apply(t, dir, "--yes", 0)
				return
			}
			n.apply(t, dir, "--yes", 1, "nothing was changed", "schema "+tt.refused+" is rejected", "cannot be converted", `no member "amount"`)
			if code, _, errs := n.run(t, "", "apply", "-f", dir, "--yes", "--stop-rows"); code != 0 {
				t.Errorf("with --stop-rows, got exit code %d, want 0: %s", code, errs)
			}

			// An event that was already unconvertible does not block the next version.
			putFiles(t, dir, tt.next, "schema: {type: object}\nupcast: data\nexamples: [{old: {cents: 1}, new: {cents: 1}}]")
			n.apply(t, dir, "--yes", 0)
		})
	}
}

// randomFolder returns file contents by name. It edits about half of the files in base, and may add schema versions.
func randomFolder(rng *rand.Rand, base map[string]string) map[string]string {
	of := func(all ...string) string { return all[rng.IntN(len(all))] }
	files := maps.Clone(base)
	put := func(name, content string) {
		if rng.IntN(2) == 0 && (files[name] == "" || !strings.HasPrefix(name, "schemas/")) {
			files[name] = content
		}
	}
	for _, name := range []string{"a", "b"} {
		typ := of("Paid", "Paid", "Charged")
		put("projections/"+name+".yaml", fmt.Sprintf("name: %s\nmatch: %s\nwhen: {%s: \"{'n': %s}\"}\n%s", name,
			of("{category: till}", "{types: ["+typ+"]}"), typ, of("1", "event.data.amount", "event.data.amount", "event.data.cents", "event.data.note"),
			of("", "guards: {"+typ+": [{rule: 'true'}]}")))
	}
	if len(base) > 1 {
		files["schemas/Paid/2.yaml"] = of(paidInCents, paidToCharged, paidToCharged, paidInCents+"\nrenamed: Charged",
			"schema: {}\nupcast: data\nexamples: [{old: {}, new: {}}]",
			"schema: {}\nupcast: \"{'note': data.note}\"\nexamples: [{old: {note: x}, new: {note: x}}]") // one event has no note
		put("schemas/Charged/1.yaml", of("schema: {}", paidInCents))
	}
	put("groups/mail.yaml", fmt.Sprintf("name: mail\nattempts: %s\nstart: %s", of("3", "4"), of("now", "now", "beginning", "beginning", "2", "9999")))
	name := of("ship", "ship", "ship", "ship", "till") // the category till is in use
	put("processes/"+name+".yaml", fmt.Sprintf("name: %s\nkey: order\nbegins: Placed\nhears: [%s]", name, of("Paid", "Charged", "Paid, Sent")))
	return files
}

// A dry run passes exactly if the release succeeds, and reports every edited file.
func TestApply_DryRunPredictsRelease(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	seed := sample.Seed(t)
	for i := range uint64(sample.Size(20, 200)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			n, rng := newTestNode(t), rand.New(rand.NewPCG(seed, i))
			n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2,"note":"x"}`)
			n.ok(t, "", "append", "till-2", "--type", "Paid", "--data", `{"amount":3}`)
			first := randomFolder(rng, map[string]string{"schemas/Paid/1.yaml": "schema: {type: object}"})
			if n.checkPrediction(t, nil, first) {
				n.checkPrediction(t, first, randomFolder(rng, first))
			}
		})
	}
}

// checkPrediction releases files over the released folder old, and reports whether that succeeded.
func (n *testNode) checkPrediction(t *testing.T, old, files map[string]string) bool {
	dir, before := t.TempDir(), len(n.events())
	for name, content := range files {
		putFiles(t, dir, name, content)
	}
	predicted, out, errs := n.run(t, "", "apply", "-o", "json", "-f", dir, "--dry-run")
	var plan struct{ Steps []release.Step }
	if err := json.Unmarshal([]byte(out), &plan); err != nil || len(n.events()) != before {
		t.Fatalf("the dry run failed or wrote events: %v\n%s%s", err, out, errs)
	}
	for _, s := range plan.Steps {
		name, _, _ := strings.Cut(strings.TrimPrefix(s.Source, dir+"/"), ",")
		notesStart := slices.ContainsFunc(s.Notes, func(note string) bool { return strings.Contains(note, "'start' applies") })
		if files[name] == "" || s.Action == release.Unchanged && old[name] != files[name] && !notesStart {
			t.Errorf("%s is %s, but was edited from %q to %q", name, s.Action, old[name], files[name])
		}
	}
	if predicted != 0 {
		n.withoutSimulation() // so that the single steps and their checks confirm the refusal
	}
	code, _, errs := n.run(t, "", "apply", "-f", dir, "--yes")
	t.Logf("exit code %d for %q after %q", code, files, old)
	if code != predicted {
		t.Errorf("the dry run exited with %d:\n%s\n%s", predicted, out, errs)
	}
	return code == 0
}

func TestApply_Abandon(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.Paused.Store(true)
	n.Replace("GET /v1/releases/{id}", func(w http.ResponseWriter, r *http.Request) {
		if r.PathValue("id") != "pending" { // the first command is waiting for its release
			n.run(t, "", "apply", "--abandon", "--yes")
		}
		n.API.ServeHTTP(w, r)
	})
	n.apply(t, dir, "--yes", 1, "nothing was changed, because the release was abandoned")
	n.apply(t, dir, "--dry-run", 0, "create schema Paid/1", "create projection till", "5 steps to apply")
}
