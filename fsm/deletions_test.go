package fsm_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// delete deletes or truncates a stream.
func (m *model) delete(target removal.DeleteTarget) {
	for i := range m.events {
		if e := &m.events[i]; e.Stream == target.Stream && (target.BeforeVersion == 0 || e.Version < target.BeforeVersion) {
			m.deleted[e.Position] = true
		}
	}
}

// Appends and reads match the model across deletions, both on an undisturbed node and on nodes that restart, crash, rebuild
// from the log or install a snapshot.
func TestDelete_MatchesModel(t *testing.T) {
	sample.Checks(t, 25)
	deletions := 0
	sample.CheckUntil(t, func(t *rapid.T) {
		l, steady := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
		defer func() { _ = steady.Close() }()
		Outcomes(t, steady, l.Logs)
		mod := &model{time: 1, newest: true, deleted: map[uint64]bool{}}
		mod.copyEvents(t, steady)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			if rapid.IntRange(0, 3).Draw(t, "delete") > 0 {
				a := anyAppend(t)
				want := mod.apply(int64(l.Index)+1, []event.Append{a})
				if got := Outcomes(t, steady, []*raft.Log{l.Add(Appended(a))}); !reflect.DeepEqual(got, want) {
					t.Fatalf("outcome of %+v\n%+v, want\n%+v", a, got, want)
				}
				continue
			}
			target := removal.DeleteTarget{Stream: rapid.SampledFrom([]string{"a", "a-1", "b-1", "b-2"}).Draw(t, "deleted")}
			version := mod.living(target.Stream)
			if version > 0 && rapid.Bool().Draw(t, "a part") {
				target.BeforeVersion = rapid.Uint64Range(1, version).Draw(t, "before")
			}
			for _, c := range Deleting(t, steady, target) {
				if o := Decided(t, steady, l.Add(c)); o.Code != event.Accepted {
					t.Fatalf("%+v: %+v", target, o)
				}
				mod.time = int64(l.Index)
				deletions++
			}
			mod.delete(target)
			mod.copyEvents(t, steady)
		}
		a, b := &Replica{Logs: l.Logs, Fs: crashfs.New()}, &Replica{Logs: l.Logs, Fs: crashfs.New()}
		a.Open(t)
		b.Open(t)
		defer func() { _ = errors.Join(a.M.Close(), b.M.Close()) }()
		for a.Behind() || b.Behind() {
			if !b.Behind() || a.Behind() && rapid.Bool().Draw(t, "the first goes on") {
				a.AnyStep(t, b)
			} else {
				b.AnyStep(t, a)
			}
		}
		for _, m := range []*Node{steady, a.M, b.M} {
			mod.compare(t, m)
		}
	}, func() bool { return deletions > 0 })
	if deletions == 0 {
		t.Error("nothing was deleted")
	}
}

// copyEvents copies the events that the model does not produce itself from a machine's log.
func (m *model) copyEvents(t Failer, from *Node) {
	t.Helper()
	v := from.View(0)
	defer v.Close()
	for position := uint64(len(m.events)) + 1; position <= v.Position(); position++ {
		e, err := v.Event(position)
		if err != nil {
			t.Fatalf("%v", err)
		}
		m.events = append(m.events, e)
	}
}

// compare checks a machine's reads against the model.
func (m *model) compare(t Failer, with *Node) {
	t.Helper()
	left := slices.DeleteFunc(slices.Clone(m.events), func(e event.Event) bool { return m.deleted[e.Position] })
	expectFilters(t, with, left)
	v := with.View(0)
	defer v.Close()
	for _, backward := range []bool{false, true} {
		var found []uint64
		err := v.Each(context.Background(), fsm.Selection{Backward: backward}, func(e *event.Event) (bool, error) {
			found = append(found, e.Position)
			return true, nil
		})
		if backward {
			slices.Reverse(found)
		}
		if err != nil || !slices.EqualFunc(found, left, func(p uint64, e event.Event) bool { return p == e.Position }) {
			t.Fatalf("all events, backward %v: %v, %v; deleted are %v", backward, found, err, m.deleted)
		}
	}
	var streams []event.StreamVersion
	for _, stream := range []string{"a", "a-1", "b-1", "b-2"} {
		want := m.living(stream)
		if version, err := v.Version(stream); err != nil || version != want {
			t.Fatalf("version of %s: %d, %v; want %d", stream, version, err, want)
		}
		if want > 0 {
			streams = append(streams, event.StreamVersion{Stream: stream, Version: want})
		}
	}
	for limit := 1; limit < 5; limit++ {
		listed, err := v.Streams("", "$~", limit)
		if err != nil || !slices.Equal(listed, streams[:min(limit, len(streams))]) {
			t.Fatalf("streams: %v, %v; want %v", listed, err, streams)
		}
	}
}
