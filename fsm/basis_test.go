package fsm_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
)

// basisHistory applies random changes to a machine, and tracks which bases they invalidate. A basis is an append condition
// that the events selected by an earlier read are unchanged.
type basisHistory struct {
	t      *rapid.T
	l      *fsmtest.Ledger
	m      *fsmtest.Node
	events []*basisEvent
	bases  []*trackedBasis
}

type basisEvent struct {
	event.Event
	deleted bool
}

type trackedBasis struct {
	event.Condition
	verifiedTo     uint64 // from an earlier Precheck, as in a delayed attempt
	changed, stale bool
}

func conditional(c event.Condition, verifiedTo uint64) event.Command {
	command := fsmtest.Appended(fsmtest.One("result", "Decided"))
	command.Append.Conditions, command.VerifiedTo = []event.Condition{c}, verifiedTo
	return command
}

func (h *basisHistory) affect(e *basisEvent) {
	for _, b := range h.bases {
		if b.Stream == e.Stream || b.Stream == "" && b.Query.Matches(&e.Event) {
			b.changed, b.stale = true, b.stale || e.Position <= b.After
		}
	}
}

func (h *basisHistory) draw(from ...string) string { return rapid.SampledFrom(from).Draw(h.t, "name") }

func (h *basisHistory) stream() string {
	return h.draw("account-1", "account-2", "account-3", "other-1")
}

func (h *basisHistory) define(init int) {
	fsmtest.Define(h.t, h.l, h.m, "count", fmt.Sprintf(`{"match":{"category":"account"},"init":{"n":%d},"when":{"A":"{'n': state.n + 1}"}}`, init))
}

// change makes a random change in the model. It returns the commands that the machine has yet to apply.
func (h *basisHistory) change(step int) []event.Command {
	kind := h.draw("append", "erase", "delete", "append", "truncate", "schema", "define")
	if kind == "append" || step < 5 {
		a := fsmtest.One(h.stream(), h.draw("A", "B"), func(e *event.Event) { e.Tags = []string{h.draw("x", "y", "z")} })
		e := &basisEvent{Event: a.Events[0]}
		e.Position, e.Version = h.m.Position()+1, 1
		for _, earlier := range h.events {
			if earlier.Stream == e.Stream {
				e.Version++
			}
		}
		h.events = append(h.events, e)
		h.affect(e)
		return []event.Command{fsmtest.Stamped(h.t, h.m, a)}
	}
	switch target := h.events[rapid.IntRange(0, len(h.events)-1).Draw(h.t, "event")]; {
	case kind == "define":
		h.define(step)
		for _, b := range h.bases {
			if b.Projection != "" {
				b.changed, b.stale = true, true
			}
		}
	case kind == "schema":
		fsmtest.PutSchema(h.t, h.l, h.m, target.Type, h.m.Catalog().Types().Newest(target.Type)+1,
			`{"schema":{},"upcast":"{'n': data.n + 1}","examples":[{"old":{"n":1},"new":{"n":2}}]}`)
		for _, e := range h.events {
			if e.Type == target.Type {
				h.affect(e)
			}
		}
	case kind == "erase" && !target.Erased:
		target.Erased = true
		h.affect(target)
		return []event.Command{fsmtest.Erasing(h.t, h.m, target.Position)}
	case kind != "erase" && !target.deleted:
		deletion := removal.DeleteTarget{Stream: target.Stream}
		if kind == "truncate" {
			deletion.BeforeVersion = target.Version
		}
		for _, e := range h.events {
			if e.Stream == target.Stream && !e.deleted && (kind == "delete" || e.Version < target.Version) {
				e.deleted = true
				h.affect(e)
			}
		}
		return fsmtest.Deleting(h.t, h.m, deletion)
	}
	return nil
}

// read adds a basis for a random selection.
func (h *basisHistory) read() {
	c := event.Condition{Kind: event.UnchangedSince, After: h.m.Position()}
	switch h.draw("stream", "row", "tag", "type", "prefix") {
	case "prefix":
		c.Query.StreamPrefix = h.draw("acc", "account-", "account-1", "o")
	case "stream":
		c.Stream = h.stream()
	case "row":
		c.Stream, c.Projection = h.stream(), "count"
	case "tag":
		c.Query.Items = []event.QueryItem{{Tags: []string{h.draw("x", "y", "z")}}}
	case "type":
		c.Query = event.Query{Category: h.draw("account", "other"), Items: []event.QueryItem{{Types: []string{h.draw("A", "B")}}}}
	}
	h.bases = append(h.bases, &trackedBasis{Condition: c})
}

// check applies the commands of a change, followed in the same entry by an append on each basis.
func (h *basisHistory) check(change []event.Command, seen map[event.Change]bool) {
	commands := slices.Clone(change)
	for _, b := range h.bases {
		commands = append(commands, conditional(b.Condition, b.verifiedTo))
	}
	for i, o := range fsmtest.Outcomes(h.t, h.m, []*raft.Log{h.l.Add(commands...)})[len(change):] {
		b := h.bases[i]
		if o.OK() == b.changed {
			h.t.Fatalf("Apply with %+v: got %+v", b, o)
		}
		if b.changed {
			seen[o.Conflict.Change] = true
		}
		if stale, _, err := h.m.Stale(context.Background(), &b.Condition, b.After); err != nil || stale != b.stale {
			h.t.Fatalf("Stale with %+v: got %t, %v", b, stale, err)
		}
		verifiedTo, refusal, err := h.m.Precheck(context.Background(), &commands[len(change)+i].Append)
		if err != nil || refusal != nil && !b.changed {
			h.t.Fatalf("Precheck with %+v: got %+v, %v", b, refusal, err)
		}
		if rapid.Bool().Draw(h.t, "new attempt") {
			b.verifiedTo = verifiedTo
		}
	}
}

// A basis (the condition that an earlier read is still current) fails exactly when the selected events have changed, and
// keeps failing, also across restarts.
func TestBasis_MatchesModel(t *testing.T) {
	sample.Checks(t, 10)
	seen := map[event.Change]bool{}
	sample.CheckUntil(t, func(t *rapid.T) {
		fs := vfs.NewMem()
		h := &basisHistory{t: t, l: fsmtest.NewLedger(t), m: fsmtest.OpenMachine(t, fs, nil)}
		defer func() { _ = h.m.Close() }()
		fsmtest.Outcomes(t, h.m, h.l.Logs)
		h.define(0)
		for step := range 25 {
			h.read()
			h.check(h.change(step), seen)
			if step == 15 {
				if err := h.m.Close(); err != nil {
					t.Fatal(err)
				}
				h.m = fsmtest.OpenMachine(t, fs, nil)
				fsmtest.Outcomes(t, h.m, h.l.Logs)
			}
		}
	}, func() bool { return len(seen) == 5 })
	if len(seen) != 5 {
		t.Errorf("the histories caused only the conflicts %v, want every kind except a restore", seen)
	}
}
