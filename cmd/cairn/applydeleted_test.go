package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"cairn/cmd/cairn/projections"
	"cairn/event"
	"cairn/internal/testutil/sample"
)

// countOf returns a projection that counts payments. Each revision reads another field, which no event has.
func countOf(key string, revision int) string {
	return fmt.Sprintf(`name: count
match: {category: till}
key: %q
init: {sum: 0}
when: {Paid: "{'sum': state.sum + 1 + event.data.?field%d.orValue(0)}"}
guards: {Paid: [{rule: state.sum + 1 > 0}]}
`, key, revision)
}

// `cairn apply` needs explicit consent exactly if a change would drop deleted events from a projection's rows.
// Reformatting a definition never does.
func TestApply_DeletedEventsNeedConsent(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(sample.Seed(t), 0))
	for _, key := range []string{"event.stream", "'all'"} {
		n, dir, versions := newTestNode(t), t.TempDir(), map[string]int{}
		readAt := regexp.MustCompile(`,"as_of".*`)
		rows := func() string { return readAt.ReplaceAllString(n.ok(t, "", "projection", "rows", "count"), "") }
		n.ok(t, countOf(key, 0), "projection", "apply", "-f", "-")
		remove := func(args ...string) {
			if code, _, errs := n.run(t, "", append([]string{"delete", "--yes"}, args...)...); code != 0 {
				t.Fatalf("delete %q: %s", args, errs)
			}
		}
		outcomes := map[int]int{}
		for revision := 0; min(outcomes[0], outcomes[1]) < sample.Size(2, 20); revision++ {
			if revision == 1000 {
				t.Fatalf("key %s: got only the exit codes %v", key, outcomes)
			}
			for range 3 {
				stream := []string{"till-1", "till-2", "other-1"}[rng.IntN(3)]
				n.ok(t, "", "append", stream, "--type", []string{"Paid", "Seen"}[rng.IntN(2)])
				switch versions[stream]++; rng.IntN(3) {
				case 0:
					remove(stream)
				case 1:
					remove(stream, "--before", fmt.Sprint(versions[stream]))
				}
			}
			before, events := rows(), len(n.events())
			reformatted := strings.ReplaceAll(countOf("("+key+") // the row", revision), " + ", "+")
			if n.ok(t, reformatted, "projection", "apply", "-f", "-"); len(n.events()) != events {
				t.Fatal("a reformatted definition was stored")
			}
			putFiles(t, dir, "projections/count.yaml", reformatted+"indexes: {sum: [sum]}")
			if n.apply(t, dir, "--yes", 0, "applied 1 step"); rows() != before {
				t.Fatalf("after adding an index: got %s, want %s", rows(), before)
			}
			putFiles(t, dir, "projections/count.yaml", countOf(key, revision+1))
			code, _, _ := n.run(t, "", "apply", "-f", dir, "--dry-run")
			if outcomes[code]++; code != 0 {
				n.apply(t, dir, "--yes --drop-deleted other", 1, "nothing was changed", "--drop-deleted count")
			}
			if n.apply(t, dir, "--yes --drop-deleted count", 0, "applied 1 step"); (rows() == before) != (code == 0) {
				t.Fatalf("key %s: the dry run exited with %d, and the rows went from %s to %s", key, code, before, rows())
			}
		}
	}
}

func TestApply_IndexKeepsOldEngine(t *testing.T) {
	t.Parallel()
	const rules, inexact = `"name":"sum","when":{"Paid":"{'sum': event.data.amount + 0.2}"}}`, "0.30000000000000004"
	n, dir := newTestNode(t), t.TempDir()
	c, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined,
		event.ProjectionDefined{Name: "sum", Engine: 1, Definition: []byte("{" + rules)})
	if err == nil {
		_, err = n.ProposeSystem(t.Context(), c)
	}
	if err != nil {
		t.Fatal(err)
	}
	n.Enforce() // waits until the projection is live
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":0.1}`)
	putFiles(t, dir, "projections/sum.json", `{"indexes":{"sum":["sum"]},`+rules)
	predicted := n.ok(t, "", "projection", "try", "--for", "10s", "-f", dir+"/projections/sum.json")
	n.apply(t, dir, "--yes", 0, "keeps expression engine 1", "applied 1 step")
	if got := n.ok(t, "", "projection", "rows", "sum"); !strings.Contains(got, inexact) || !strings.Contains(predicted, inexact) {
		t.Errorf("got rows %s and the preview %s, want %s in both", got, predicted, inexact)
	}
	n.apply(t, dir, "--dry-run --exit-code", projections.ExitChanges, "/engine 1")
}
