package offline

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/internal/jsonsum"
	"cairn/internal/testutil/crashfs"
	"cairn/snapshot"
)

const (
	scriptTerm = 3
	// removalText is in the payload of each removal that a script commits.
	removalText   = `"stream":"person"`
	testDeletions = testDir + "/logs/main/gen-000001/DELETIONS"
)

// script commits one command per entry, and then damages the files. It finds events by the text of their payloads.
type script struct {
	t    *testing.T
	fs   *crashfs.MemFS
	node *testNode
	raft RaftRemains
	last uint64 // the index of the last entry
}

func newScript(t *testing.T) *script {
	t.Helper()
	s := &script{t: t, fs: crashfs.New(), last: birth().Index}
	must(t, snapshot.MakeDir(s.fs, "/srv", 0o755))
	var err error
	s.node, err = startNode(s.fs, 1000)
	must(t, err)
	_, err = s.node.apply([]*raft.Log{birth()})
	must(t, err)
	s.commit(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionTimeouts}))
	return s
}

// store adds an entry to Raft's log without applying it.
func (s *script) store(c event.Command) *raft.Log {
	s.last++
	l := &raft.Log{Index: s.last, Term: scriptTerm, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &c)})}
	s.raft.Entries = append(s.raft.Entries, l)
	return l
}

// commit applies a command, and returns the position of its last event.
func (s *script) commit(c event.Command, err error) uint64 {
	s.t.Helper()
	must(s.t, err)
	outcomes, err := s.node.apply([]*raft.Log{s.store(c)})
	if err != nil || outcomes[0].Code != event.Accepted {
		s.t.Fatalf("got %+v and %v, want an accepted command", outcomes, err)
	}
	return outcomes[0].Last
}

// appendOf returns an append with one event for each text. Their IDs are "event-0", "event-1" and so on.
func appendOf(stream string, texts ...string) event.Command {
	c := event.Command{Kind: event.KindAppend}
	for i, text := range texts {
		c.Append.Events = append(c.Append.Events, event.Event{
			Stream: stream, Type: "Noted", ID: fmt.Sprint("event-", i), IDChosen: true, ContentType: "text/plain", Data: []byte(text),
		})
	}
	return c
}

func (s *script) append(stream string, texts ...string) uint64 {
	s.t.Helper()
	return s.commit(appendOf(stream, texts...), nil)
}

// remove erases or deletes the stream "person", whose only event is at a position.
func (s *script) remove(kind string, position uint64) {
	s.t.Helper()
	if kind == "erasure" {
		_, through := s.node.machine.Applied()
		s.commit(event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
			Erasure: event.NewID(), Reason: "test", Stream: "person", Positions: []uint64{position}, Through: through,
		}))
		return
	}
	plan, err := removal.PlanDeletion(s.t.Context(), s.node.machine, removal.DeleteTarget{Stream: "person"})
	must(s.t, err)
	commands, err := plan.Commands(event.History{Log: testLogID}, "test", "")
	s.commit(commands[0], err)
}

// stop shuts the node down, which writes a savepoint.
func (s *script) stop() { must(s.t, s.node.stop()) }

// kill keeps the files as they are, without a savepoint.
func (s *script) kill() {
	s.fs = clone(s.fs, 100, 1)
	s.stop()
}

// destroyRecord corrupts the payloads that have the texts in the segments. Raft's log keeps them.
func (s *script) destroyRecord(texts ...string) {
	s.t.Helper()
	paths := filesBelow(s.t, s.fs, strings.TrimSuffix(testSegments, "/"))
	for _, text := range texts {
		i := slices.IndexFunc(paths, func(path string) bool { return bytes.Contains(readFile(s.t, s.fs, path), []byte(text)) })
		if i < 0 {
			s.t.Fatalf("no segment has %q", text)
		}
		must(s.t, writeFile(s.fs, paths[i], strings.Replace(string(readFile(s.t, s.fs, paths[i])), text, strings.Repeat("?", len(text)), 1)))
	}
}

// destroy is like destroyRecord, but also removes the Raft entry.
func (s *script) destroy(text string) {
	s.t.Helper()
	s.destroyRecord(text)
	s.raft.Entries = slices.DeleteFunc(s.raft.Entries, func(l *raft.Log) bool { return bytes.Contains(l.Data, []byte(text)) })
}

// keepRemovalOnlyIn destroys all other traces of the removal.
func (s *script) keepRemovalOnlyIn(place string) {
	s.t.Helper()
	switch place {
	case "Raft log":
		s.destroyRecord(removalText)
	case "checkpoint":
		s.destroy(removalText)
		return
	}
	must(s.t, s.fs.RemoveAll(testDeletions))
}

// scriptedRaft is Raft storage with the given remains.
type scriptedRaft struct {
	*memoryRaft
	remains RaftRemains
}

func (r scriptedRaft) Read() (RaftRemains, error) { return r.remains, nil }

func (s *script) options() RecoverOptions {
	o := (&survivor{}).options(s.fs)
	o.Raft = scriptedRaft{&memoryRaft{fs: s.fs}, s.raft}
	return o
}

func (s *script) beginRecovery() *Recovery {
	s.t.Helper()
	r, err := BeginRecovery(s.t.Context(), s.options())
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, r.Close()) })
	return r
}

// textsOf returns the payloads of the clients' events.
func textsOf(events []event.Event) (texts []string) {
	for _, e := range events {
		if !event.IsSystem(e.Stream) && len(e.Data) > 0 {
			texts = append(texts, string(e.Data))
		}
	}
	return texts
}

// forEachRemoval runs a test for each kind of removal, and each place that may have its only trace.
func forEachRemoval(t *testing.T, test func(t *testing.T, kind, place string)) {
	for kind, places := range map[string][]string{"erasure": {"segment", "Raft log"}, "deletion": {"segment", "Raft log", "checkpoint"}} {
		for _, place := range places {
			t.Run(kind+" in the "+place, func(t *testing.T) { test(t, kind, place) })
		}
	}
}

// Event IDs are unique only within a stream, so a stored event hides only an undecided one of its own stream.
func TestLoss_UndecidedWithRepeatedIDs(t *testing.T) {
	s := newScript(t)
	s.append("order-1", "before the gap")
	s.append("order-2", "in the gap")
	s.append("order-3", "a remnant", "next to a remnant")
	s.append("order-4", "only in an entry")
	s.store(appendOf("order-1", "before the gap")) // a retry
	s.stop()
	s.destroy("in the gap")
	s.destroyRecord("next to a remnant", "only in an entry")

	want := []string{"next to a remnant", "only in an entry"}
	if r := s.beginRecovery(); !slices.Equal(textsOf(r.undecided), want) || r.Undecided != len(want) {
		t.Errorf("got %d undecided events %q, want %q", r.Undecided, textsOf(r.undecided), want)
	}
}

func TestLoss_UndecidedOmitRemovedData(t *testing.T) {
	forEachRemoval(t, func(t *testing.T, kind, place string) {
		s := newScript(t)
		s.append("a", "in the gap")
		s.remove(kind, s.append("person", "a secret"))
		s.append("b", "after the removal")
		s.stop()
		s.destroy("in the gap")
		s.destroyRecord("a secret", "after the removal")
		s.keepRemovalOnlyIn(place)

		if got, want := textsOf(s.beginRecovery().undecided), []string{"after the removal"}; !slices.Equal(got, want) {
			t.Errorf("undecided events = %q, want %q", got, want)
		}
	})
}

func TestLoss_RemnantsOmitRemovedData(t *testing.T) {
	for _, c := range []struct{ kind, place string }{{"erasure", "segment"}, {"deletion", "segment"}, {"deletion", "checkpoint"}} {
		s := newScript(t)
		s.append("a", "in the gap")
		s.remove(c.kind, s.append("person", "a secret"))
		s.append("b", "after the removal")
		s.stop()
		s.destroy("in the gap")
		s.keepRemovalOnlyIn(c.place)

		if got, want := textsOf(read(t, s.fs, event.Filter{})), []string{"after the removal"}; !slices.Equal(got, want) {
			t.Errorf("%s in the %s: read %q, want %q", c.kind, c.place, got, want)
		}
	}
}

// A log that ends before a removal has the removed data, so it must not be recovered.
func TestLoss_RemovalAfterGap(t *testing.T) {
	forEachRemoval(t, func(t *testing.T, kind, place string) {
		s := newScript(t)
		secret := s.append("person", "a secret")
		s.append("a", "in the gap")
		s.remove(kind, secret)
		s.stop()
		s.destroy("in the gap")
		s.keepRemovalOnlyIn(place)

		if _, err := s.beginRecovery().Finish(t.Context()); !errors.Is(err, ErrResurrects) {
			t.Errorf("Finish = %v, want %v", err, ErrResurrects)
		}
	})
}

func TestLoss_RemovalBeforeGap(t *testing.T) {
	for _, kind := range []string{"erasure", "deletion"} {
		s := newScript(t)
		s.remove(kind, s.append("person", "a secret"))
		s.append("a", "in the gap")
		s.stop()
		s.destroy("in the gap")

		if _, err := s.beginRecovery().Finish(t.Context()); err != nil {
			t.Errorf("%s: Finish = %v, want success, because the recovered log has the removal", kind, err)
		}
	}
}

// A deletion also removes the timer's copy of an event, which may precede the gap although the event does not.
func TestLoss_TimerCopyBeforeGap(t *testing.T) {
	s := newScript(t)
	timerCopy := s.append("stands-for-a-timer", "a secret")
	fired := s.append("person", "in the gap")
	deletion, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted, event.StreamsDeleted{Streams: []event.DeletedStream{{
		Stream: "person", Through: 1, Positions: event.DeletedPositions([]uint64{fired}), Timers: event.DeletedPositions([]uint64{timerCopy}),
	}}})
	must(t, err)
	s.store(deletion)
	s.stop()
	s.destroy("in the gap")

	if r := s.beginRecovery(); !r.Resurrects {
		t.Error("Resurrects = false, want true")
	}
}

// Any one trace of lost events at the end of the log is enough to report a gap.
func TestLoss_GapAtTheEnd(t *testing.T) {
	const last = 4 // the position of "the last event"
	for _, c := range []struct {
		trace  string
		damage func(*script)
		want   []Gap
	}{
		{"the savepoint", func(s *script) {
			s.stop()
			s.destroy("the last event")
		}, []Gap{{last, last}, {First: last + 1}}},
		{"a part of a frame", func(s *script) {
			s.kill()
			s.destroy("the last event")
		}, []Gap{{First: last}}},
		{"the watermark", func(s *script) {
			s.stop()
			s.raft.Acknowledged = storage.EntryID{Term: scriptTerm, Index: s.last + 1}
		}, []Gap{{First: last + 1}}},
		{"a torn Raft log", func(s *script) {
			s.stop()
			s.raft.EndUnknown = true
		}, []Gap{{First: last + 1}}},
	} {
		s := newScript(t)
		s.append("a", "the first event", "the last event")
		c.damage(s)
		if got := s.beginRecovery().Gaps; !slices.Equal(got, c.want) {
			t.Errorf("with %s: gaps = %v, want %v", c.trace, got, c.want)
		}
	}
}

// An entry of an earlier term after the last frame was replaced by a later leader.
func TestLoss_ReplacedEntryIsNotApplied(t *testing.T) {
	s := newScript(t)
	want := s.append("a", "committed")
	s.store(appendOf("b", "replaced")).Term = scriptTerm - 1
	s.stop()

	if got := s.beginRecovery().Position; got != want {
		t.Errorf("the recovered log ends at position %d, want %d", got, want)
	}
}

// A replay must not put other events in place of those that the node has acknowledged.
func TestLoss_ReplayMustMatchRemnants(t *testing.T) {
	s := newScript(t)
	want := s.append("a", "before the gap")
	s.append("b", "in the gap", "a remnant")
	s.stop()
	s.destroy("in the gap")
	s.last--
	s.store(appendOf("c", "another event", "and another"))

	if r := s.beginRecovery(); r.Position != want || !r.Incomplete() {
		t.Errorf("got position %d and gaps %v, want %d and a gap", r.Position, r.Gaps, want)
	}
}

// A damaged Raft log may have lost the configuration that added a member.
func TestRecover_AsksPeersOfAddressBook(t *testing.T) {
	s := newSurvivor(t, event.ClusterVersionRecovery)
	fs := clone(s.base, 100, 1)
	book, err := json.Marshal(AddressBook{Peers: map[string]string{"n4": "n4:1"}})
	must(t, errors.Join(err, writeFile(fs, testDir+"/raft/"+AddressFile, string(jsonsum.Add(book)))))
	o := s.options(fs)
	o.Raft = scriptedRaft{&memoryRaft{fs: fs}, RaftRemains{Entries: s.logs, LogDamaged: true}}
	o.Ask = func(_ context.Context, _ string, peer raft.Server) *Survivor {
		if peer.ID != "n4" {
			return nil
		}
		return &Survivor{ID: "n4"}
	}

	r, err := BeginRecovery(t.Context(), o)
	if err == nil {
		must(t, r.Close())
	}
	if !errors.As(err, new(*SurvivorsError)) {
		t.Errorf("BeginRecovery = %v, want a refusal because n4 is alive", err)
	}
}

// Nodes are ranked by the newest entry that they had. Otherwise a node that was merely behind would outrank a damaged one.
func TestExtent_LastEntry(t *testing.T) {
	for trace, damage := range map[string]func(*script){
		"an intact frame": func(s *script) {
			s.kill()
			s.raft.Entries = nil
		},
		"a part of a frame": func(s *script) {
			s.kill()
			s.destroy("the last event")
		},
		"the savepoint": func(s *script) {
			s.stop()
			s.destroy("the last event")
			s.destroy("next to the last")
		},
		"Raft's log": func(s *script) {
			s.stop()
			s.store(appendOf("d", "not applied"))
		},
		"the watermark": func(s *script) {
			s.stop()
			s.last += 10
			s.raft.Acknowledged = storage.EntryID{Term: scriptTerm, Index: s.last}
		},
	} {
		s := newScript(t)
		s.append("a", "before the gap")
		usable := s.last
		s.append("b", "in the gap")
		s.append("e", "after the gap")
		s.append("c", "next to the last", "the last event")
		damage(s)
		s.destroy("in the gap")

		r := s.beginRecovery()
		if got, want := r.LastEntry(), (storage.EntryID{Term: scriptTerm, Index: s.last}); got != want || r.Index != usable {
			t.Errorf("with %s: got last entry %+v and a log up to index %d, want %+v and %d", trace, got, r.Index, want, usable)
		}
	}
}

// A node that cannot be recovered as it is must still take part in the ranking.
func TestRecover_LostBeginningNamesLastEntry(t *testing.T) {
	s := newScript(t)
	s.append("a", "a remnant")
	s.stop()
	s.destroy(testLogID)

	_, err := BeginRecovery(t.Context(), s.options())
	if want := fmt.Sprintf("term %d, index %d", scriptTerm, s.last); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("BeginRecovery = %v, want a refusal with %q", err, want)
	}
}
