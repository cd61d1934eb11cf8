package fsm_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
)

// anyEntries draws a short history.
func anyEntries(t *rapid.T) []entry {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) entry {
		return entry{
			time:    rapid.Int64Range(1, 100).Draw(t, "time"),
			appends: rapid.SliceOfN(rapid.Custom(anyAppend), 1, 3).Draw(t, "appends"),
		}
	}), 1, 40).Draw(t, "entries")
}

// Applies one history to an undisturbed machine, and to one with different batches and random savepoints, restarts and
// crashes. Both must match the model and store identical bytes.
func TestMachine_Deterministic(t *testing.T) {
	var rolls, savepoints, crashes uint64
	rapid.Check(t, func(t *rapid.T) {
		entries := anyEntries(t)
		logs := rafted(entries)
		mod := born()
		want := []event.Outcome{{Code: event.Accepted, First: 1, Last: 1, Time: 1, Versions: []event.StreamVersion{{Stream: "$log", Version: 1}}}}
		for _, e := range entries {
			want = append(want, mod.apply(e.time, e.appends)...)
		}

		quietFS := vfs.NewMem()
		quiet := OpenMachine(t, quietFS, nil)
		if got := Outcomes(t, quiet, logs); !reflect.DeepEqual(got, want) {
			t.Fatalf("outcomes\n%+v, want\n%+v", got, want)
		}
		expectEvents(t, quiet, mod.events)
		expectFilters(t, quiet, mod.events)

		fs := crashfs.New()
		small := func(o *fsm.Options) { o.SavepointEvents = rapid.Uint64Range(1, 20).Draw(t, "savepoint every") }
		m := OpenMachine(t, fs, small)
		for at := 0; at < len(logs); {
			n := rapid.IntRange(1, len(logs)-at).Draw(t, "batch")
			Outcomes(t, m, logs[at:at+n])
			at += n
			switch rapid.IntRange(0, 3).Draw(t, "then") {
			case 0: // restart; Raft replays some entries
				if err := m.Close(); err != nil {
					t.Fatalf("close: %v", err)
				}
				m, at = OpenMachine(t, fs, small), rapid.IntRange(0, at).Draw(t, "replay from")
			case 1:
				crashes++
				after := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng(t)})
				savepoints += m.Savepoints()
				_ = m.Close()
				fs = after
				m, at = OpenMachine(t, fs, small), 0
			}
		}
		expectEvents(t, m, mod.events)
		expectFilters(t, m, mod.events)
		if got, want := logBytes(t, fs, m), logBytes(t, quietFS, quiet); got != want {
			t.Fatalf("log\n%s, want\n%s", got, want)
		}
		if got, want := m.TreeRoot(), quiet.TreeRoot(); !slices.Equal(got, want) {
			t.Fatalf("tree root %x, want %x", got, want)
		}
		rolls += m.RawLog().Stats().Rolls
		savepoints += m.Savepoints()
		for _, m := range []*Node{m, quiet} {
			if err := m.Close(); err != nil {
				t.Fatalf("close: %v", err)
			}
		}
	})
	t.Logf("%d rolls, %d savepoints, %d crashes", rolls, savepoints, crashes)
	if rolls == 0 || savepoints == 0 || crashes == 0 {
		t.Errorf("%d rolls, %d savepoints, %d crashes: the test tested nothing", rolls, savepoints, crashes)
	}
}

func TestMachine_TimeNeverRunsBackwards(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	got := Outcomes(t, m, rafted([]entry{
		{time: 50, appends: []event.Append{One("a", "T")}},
		{time: 20, appends: []event.Append{One("a", "T")}},
	}))
	if got[1].Time != 50 || got[2].Time != 50 {
		t.Errorf("times %d and %d, want 50 and 50", got[1].Time, got[2].Time)
	}
}

func TestMachine_RetryWithinOneEntry(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	a := One("a", "T", WithID("k"))
	a.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: "a"}}
	other := One("a", "U", WithID("k"))
	got := Outcomes(t, m, rafted([]entry{{time: 5, appends: []event.Append{a, a, other}}}))
	if got[1].Code != event.Accepted || got[2].Code != event.Duplicate || got[2].First != got[1].First {
		t.Errorf("the retry got %+v after %+v", got[2], got[1])
	}
	if got[3].Code != event.IDReused {
		t.Errorf("another event with the same id got %+v", got[3])
	}
}

// One client-supplied ID makes the whole append idempotent.
func TestMachine_RetryWhereSomeHaveIDs(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	try := func(second string) event.Append {
		return event.Append{Events: slices.Concat(One("a", "T", WithID("k")).Events, One("a", second).Events)}
	}
	chosen := try("T")
	chosen.Events[1].IDChosen = true
	got := Outcomes(t, m, rafted([]entry{
		{time: 5, appends: []event.Append{try("T"), try("T")}},
		{time: 6, appends: []event.Append{try("T"), try("U"), chosen}},
	}))
	for i, want := range []event.OutcomeCode{event.Accepted, event.Duplicate, event.Duplicate, event.IDReused, event.IDReused} {
		if o := got[i+1]; o.Code != want || o.OK() && (o.First != 2 || o.Last != 3) {
			t.Errorf("append %d: %+v, want code %v", i, o, want)
		}
	}
}

func TestMachine_RejectsBeforeLogCreation(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	logs := rafted([]entry{{time: 5, appends: []event.Append{One("a", "T")}}})
	if got := Outcomes(t, m, logs[1:]); got[0].Code != event.NotNow {
		t.Errorf("before the birth: %+v", got[0])
	}
	if _, position := m.Applied(); position != 0 {
		t.Errorf("position %d, want 0", position)
	}
}

func TestMachine_SecondLogCreationIsNoOp(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	logs := rafted(nil)
	again := *logs[0]
	again.Index++
	got := Outcomes(t, m, []*raft.Log{logs[0], &again})
	if got[1].Code != event.Duplicate || got[1].First != 1 {
		t.Errorf("second birth: %+v", got[1])
	}
}

func TestMachine_RejectsAppendsToSystemStreams(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	got := Outcomes(t, m, rafted([]entry{{time: 5, appends: []event.Append{One("$log", "T"), {}}}}))
	for _, o := range got[1:] {
		if o.Code != event.Refused {
			t.Errorf("got %+v, want a refusal", o)
		}
	}
}

func TestMachine_StopsOnUnknownFormat(t *testing.T) {
	newer, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: fsm.SupportedVersion + 1})
	if err != nil {
		t.Fatal(err)
	}
	unknown, err := event.SystemCommand("$later", "thing", struct{}{})
	if err != nil {
		t.Fatal(err)
	}
	for name, data := range map[string][]byte{
		"entry format":    {event.EntryFormat + 1, 0, 0, 0, 0, 0, 0, 0, 0, 0},
		"torn entry":      event.EncodeEntry(nil, 1, [][]byte{{1}}),
		"cluster version": event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &newer)}),
		"system event":    event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &unknown)}),
	} {
		t.Run(name, func(t *testing.T) {
			var fatal error
			m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.OnFatal = func(err error) { fatal = err } })
			defer m.Close()
			logs := append(rafted([]entry{{time: 5, appends: []event.Append{One("a", "T")}}}), &raft.Log{Index: 9, Term: 3, Data: data})
			answers := m.ApplyBatch(append(logs, &raft.Log{Index: 10, Term: 3, Data: logs[1].Data}))
			for _, answer := range answers[2:] {
				if _, ok := answer.(error); !ok {
					t.Errorf("answer %v, want an error", answer)
				}
			}
			if fatal == nil {
				t.Error("the node was not told to stop")
			}
			if err := m.WaitIndex(context.Background(), 10); err == nil {
				t.Error("a reader was told that the entry is applied")
			}
		})
	}
}

func TestMachine_RemovalOutlivesRestart(t *testing.T) {
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	removal, err := event.SystemCommand(event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "node-7"})
	if err != nil {
		t.Fatal(err)
	}
	logs := append(rafted(nil), &raft.Log{Index: 9, Term: 1, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &removal)})})
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = OpenMachine(t, fs, nil)
	defer m.Close()
	if !m.Removed("node-7") || m.Removed("node-8") || !slices.Equal(m.RemovedServers(), []string{"node-7"}) || m.ClusterVersion() != 1 || m.LogID() != LogID {
		t.Errorf("after a restart: removed %v, version %d, log %s", m.Removed("node-7"), m.ClusterVersion(), m.LogID())
	}
}

// The cluster size is accepted from the cluster version that introduced it. It survives a restart and a rebuild from the log.
func TestMachine_Size(t *testing.T) {
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	logs := rafted(nil)
	system := func(stream, typ string, body any) {
		c, err := event.SystemCommand(stream, typ, body)
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, &raft.Log{Index: logs[len(logs)-1].Index + 1, Term: 1, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &c)})})
	}
	size := func(n int) { system(event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: n}) }
	size(3)
	system(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionSize})
	for _, n := range []int{0, 3, 3, 5} {
		size(n)
	}
	var codes []event.OutcomeCode
	for _, o := range Outcomes(t, m, logs)[1:] {
		codes = append(codes, o.Code)
	}
	want := []event.OutcomeCode{event.Refused, event.Accepted, event.Refused, event.Accepted, event.Duplicate, event.Accepted}
	if !slices.Equal(codes, want) || m.Size() != 5 {
		t.Errorf("size %d, outcomes %v, want %v", m.Size(), codes, want)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if found := compareState(t, fs, "logs/main/gen-000001/state"); len(found) > 0 {
		t.Errorf("found %q", found)
	}
	m = OpenMachine(t, fs, nil)
	defer m.Close()
	if m.Size() != 5 {
		t.Errorf("size %d after a restart", m.Size())
	}
}

func TestMachine_PrecheckAgreesWithApply(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entries := anyEntries(t)
		m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.SavepointEvents = 10 })
		defer m.Close()
		mod := born()
		logs := rafted(entries)
		for _, e := range entries {
			mod.apply(e.time, e.appends)
		}
		Outcomes(t, m, logs)
		a := anyAppend(t)
		verified, refusal, err := m.Precheck(t.Context(), &a)
		if err != nil {
			t.Fatal(err)
		}
		want := mod.decide(200, &a)
		if refusal != nil && want.Code != event.ConditionFailed {
			t.Fatalf("refused with %+v, but the model says %+v", refusal, want)
		}
		c := event.Command{Kind: event.KindAppend, Append: a, VerifiedTo: verified}
		next := &raft.Log{Index: 1000, Term: 9, Data: event.EncodeEntry(nil, 200, [][]byte{event.EncodeCommand(nil, &c)})}
		if got := Outcomes(t, m, []*raft.Log{next})[0]; !reflect.DeepEqual(got, want) {
			t.Fatalf("verified to %d: %+v, want %+v", verified, got, want)
		}
	})
}

func TestMachine_ViewStaysAsOfItsPosition(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.SavepointEvents = 2 })
	defer m.Close()
	var entries []entry
	for i := range 30 {
		entries = append(entries, entry{time: int64(i), appends: []event.Append{One("a", "T", WithID(fmt.Sprint(i)))}})
	}
	logs := rafted(entries)
	Outcomes(t, m, logs[:10])
	v := m.View(0)
	defer v.Close()
	Outcomes(t, m, logs[10:])
	if head, err := v.Head("a"); err != nil || head.Version != 9 || head.Last != 10 {
		t.Errorf("head %+v, %v; want version 9, position 10", head, err)
	}
	if _, err := v.Event(11); err == nil {
		t.Error("an event from after the view was read")
	}
	c, err := v.Stream("a", 9, true)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var versions []uint64
	for c.Next() {
		versions = append(versions, c.Event().Version)
	}
	if c.Err() != nil || !slices.Equal(versions, []uint64{9, 8, 7, 6, 5, 4, 3, 2, 1}) {
		t.Errorf("versions %v, %v", versions, c.Err())
	}
}

// A retry with equal content in another JSON encoding is a duplicate, and the stored bytes do not change. Entries of older
// cluster versions treat it as a different event.
func TestMachine_RetryWithDifferentEncoding(t *testing.T) {
	said := func(data, meta string, tags ...string) event.Append {
		return One("a", "T", WithID("k"), func(e *event.Event) { e.Data, e.Meta, e.Tags = []byte(data), []byte(meta), tags })
	}
	first := said(`{"a":1,"b":"é"}`, "", "x", "y")
	again := []event.Append{said(`{"b":"é","a":1}`, "", "x", "y"), said(`{"a":1.0,"b":"\u00e9"}`, "", "x", "y"), said(`{"a":1,"b":"é"}`, "{}", "x", "y"), said(`{"a":1,"b":"é"}`, "", "y", "x")}
	l := NewLedgerAt(t, event.ClusterVersionRepeats-1)
	l.Add(Appended(first))
	var want []event.OutcomeCode
	for _, code := range []event.OutcomeCode{event.IDReused, event.Duplicate} {
		if code == event.Duplicate {
			raise, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionRepeats})
			if err != nil {
				t.Fatal(err)
			}
			l.Add(raise)
			want = append(want, event.Accepted)
		}
		for _, a := range again {
			l.Add(Appended(a))
			want = append(want, code)
		}
	}
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	for i, o := range Outcomes(t, m, l.Logs)[2:] {
		if o.Code != want[i] {
			t.Errorf("command %d: %+v, want code %v", i, o, want[i])
		}
	}
	v := m.View(0)
	defer v.Close()
	if e, err := v.Event(2); err != nil || string(e.Data) != string(first.Events[0].Data) || v.Position() != 3 {
		t.Errorf("stored is %s, %v", e.Data, err)
	}
}
