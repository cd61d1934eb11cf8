package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

const (
	byStream = `{"when":{"*":"{'n': (has(state.n) ? state.n : 0) + 1}"},"guards":{"T":[{"rule":"true"}]}}`
	byOwner  = `{"key":"event.data.owner","when":{"*":"{'n': (has(state.n) ? state.n : 0) + 1}"},"guards":{"T":[{"rule":"true"}]}}`
	byOwner2 = `{"key":"event.data.?owner.orValue(null)","when":{"*":"{'n': (has(state.n) ? state.n : 0) + 1}"},"guards":{"T":[{"rule":"true"}]}}`
)

func owned(owner string) event.Command {
	data := `{}`
	if owner != "" {
		data = fmt.Sprintf(`{"owner":%q}`, owner)
	}
	return Appended(One("a-1", "T", func(e *event.Event) { e.Data = []byte(data) }))
}

// startBuilding defines a projection without activating it.
func startBuilding(t Failer, l *Ledger, m *Node, name, definition string) {
	t.Helper()
	c, err := rows.DefineCommand(m.Machine, name, []byte(definition))
	if err != nil {
		t.Fatalf("define %s: %v", name, err)
	}
	if o := Decided(t, m, l.Add(c)); !o.OK() {
		t.Fatalf("define %s: %+v", name, o)
	}
}

// An event whose row key cannot be computed arrives while a new definition is being built. The definition's guards would reject
// every append, so it is not activated.
func TestBlocked_OldDefinitionStaysActive(t *testing.T) {
	for name, test := range map[string]struct {
		version   uint32
		sameEntry bool // the event is in the same entry as the activation
		closed    bool
	}{
		"an earlier entry":        {event.ClusterVersionBlocked, false, false},
		"the same entry":          {event.ClusterVersionBlocked, true, false},
		"before that version":     {event.ClusterVersionBlocked - 1, false, true},
		"before, in the same one": {event.ClusterVersionBlocked - 1, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			m := OpenMachine(t, fs, nil)
			l := NewLedgerAt(t, test.version)
			Outcomes(t, m, l.Logs)
			Define(t, l, m, "p", byStream)
			Decided(t, m, l.Add(owned("ann")))
			startBuilding(t, l, m, "p", byOwner)
			var live event.Outcome
			if test.sameEntry {
				live = Outcomes(t, m, []*raft.Log{l.Add(owned(""), Enforced(t, m, "p"))})[1]
			} else {
				Decided(t, m, l.Add(owned("")))
				live = Decided(t, m, l.Add(Enforced(t, m, "p")))
			}
			if live.OK() != test.closed {
				t.Errorf("put in force: %+v", live)
			}
			for range 2 { // the second pass follows a restart
				if o := Decided(t, m, l.Add(owned("bob"))); o.OK() == test.closed {
					t.Errorf("an append: %+v, %+v", o, o.Guard)
				}
				if err := m.Close(); err != nil {
					t.Fatal(err)
				}
				m = OpenMachine(t, fs, nil)
				Outcomes(t, m, l.Logs)
			}
			defer m.Close()
			if test.closed {
				return
			}
			_, next := m.Catalog().Find("p")
			_, position := m.Applied()
			if err := waitBuilt(t, m, next.ID, position); err != nil {
				t.Fatal(err)
			}
			if b, err := rows.Blocked(m.Machine, next); err != nil || b == nil || b.Position != next.ID+1 {
				t.Errorf("in the way is %+v, %v; want position %d", b, err, next.ID+1)
			}
			Define(t, l, m, "p", byOwner2)
			if o := Decided(t, m, l.Add(owned("bob"))); !o.OK() {
				t.Errorf("after the definition was mended: %+v, %+v", o, o.Guard)
			}
			ExpectState(t, m, "p", "bob", rows.Moment{}, `{"n":3}`)
		})
	}
}

// waitBuilt waits until a projection build has reached a position.
func waitBuilt(t *testing.T, m *Node, generation, position uint64) error {
	return m.Folds().Await(t.Context(), generation, position)
}

// A schema is activated together with the rebuilt projections that use its type. To do that, Apply takes the projections over from the
// background loop and brings them up to date. Here "b" then turns out to be blocked, so the schema stays pending. "a" must return to
// the background loop without skipping or repeating an event.
func TestBlocked_ASchemaWaits(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "a", byStream)
	Define(t, l, m, "b", byStream)
	Decided(t, m, l.Add(owned("ann")))
	if o := Register(t, l, m, "T", 1, `{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`); !o.OK() {
		t.Fatalf("%+v", o)
	}
	startBuilding(t, l, m, "a", byStream+" ")
	startBuilding(t, l, m, "b", byOwner)
	pending, lacking, _ := m.Catalog().Pending()
	if pending == nil || len(lacking) > 0 {
		t.Fatalf("pending %+v, lacking %v", pending, lacking)
	}
	enforce := func() event.Outcome {
		_, position := m.Applied()
		c, err := rows.SchemaLiveCommand(pending, position, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return Decided(t, m, l.Add(c))
	}
	Decided(t, m, l.Add(owned("")))
	for range 3 {
		if o := enforce(); o.OK() {
			t.Fatalf("it is in force: %+v", o)
		}
		if o := Decided(t, m, l.Add(owned("ann"))); !o.OK() {
			t.Fatalf("an append: %+v, %+v", o, o.Guard)
		}
	}
	startBuilding(t, l, m, "b", byOwner2)
	if o := enforce(); !o.OK() {
		t.Fatalf("with a definition that was mended: %+v", o)
	}
	ExpectState(t, m, "a", "a-1", rows.Moment{}, `{"n":5}`)
	ExpectState(t, m, "b", "ann", rows.Moment{}, `{"n":4}`)
}

// A schema does not wait for a projection whose first definition cannot be activated. That projection continues building with the
// schema, and is activated once it is fixed. Up to cluster version 3, the schema waits for all projections.
func TestBlocked_ASchemaDoesNotWaitForAFirstDefinition(t *testing.T) {
	for version, want := range map[uint32]bool{event.ClusterVersionLater - 1: false, event.ClusterVersionLater: true} {
		fs := vfs.NewMem()
		m := OpenMachine(t, fs, nil)
		l := NewLedgerAt(t, version)
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "a", byStream)
		Decided(t, m, l.Add(owned("ann")))
		startBuilding(t, l, m, "b", byOwner)
		Decided(t, m, l.Add(owned("")))
		if o := Register(t, l, m, "T", 1, `{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`); !o.OK() {
			t.Fatalf("%+v", o)
		}
		startBuilding(t, l, m, "a", byStream)
		startBuilding(t, l, m, "b", byOwner)
		pending, lacking, with := m.Catalog().Pending()
		if pending == nil || len(lacking) > 0 || len(with) != 2 {
			t.Fatalf("pending %+v, lacking %v, with %v", pending, lacking, with)
		}
		_, position := m.Applied()
		c, err := rows.SchemaLiveCommand(pending, position, nil, []string{"b"})
		if err != nil {
			t.Fatal(err)
		}
		if o := Decided(t, m, l.Add(c)); o.OK() != want {
			t.Fatalf("version %d: put in force: %+v", version, o)
		}
		if want {
			if live, next := m.Catalog().Find("b"); live != nil || next == nil || next.Schemas["T"] != 1 {
				t.Errorf("in force %+v, building %+v", live, next)
			}
			bob := owned("bob")
			bob.Append.Events[0].Schema = 1
			if o := Decided(t, m, l.Add(bob)); !o.OK() {
				t.Errorf("an append: %+v, %+v", o, o.Guard)
			}
			Define(t, l, m, "b", byOwner2)
			ExpectState(t, m, "a", "a-1", rows.Moment{}, `{"n":3}`)
			ExpectState(t, m, "b", "ann", rows.Moment{}, `{"n":1}`)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if found := compareState(t, fs, MainGeneration+"/state"); len(found) > 0 {
			t.Errorf("the state differs from the log: %q", found)
		}
	}
}

// A definition whose guards would reject every append is normally not activated. An older cluster version did activate such
// definitions, so the active one may have the same fault. Replacing it then makes nothing worse. It is allowed, because a schema or an
// erasure may be waiting for the new build.
func TestBlocked_MayReplaceBlockedDefinition(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedgerAt(t, event.ClusterVersionBlocked-1)
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(owned("")))
	Define(t, l, m, "p", byOwner)
	raise, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionBlocked})
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(raise))
	Define(t, l, m, "p", byOwner[:len(byOwner)-1]+`,"init":{"n":0}}`)
}

// Nodes rebuild a projection by storing its definition again. That must not revert a user's concurrent change or deletion. Up to
// cluster version 3, the event does not record which definition it replaces.
func TestRedefine_NeverUndoesAChange(t *testing.T) {
	for version, want := range map[uint32]bool{event.ClusterVersionReplaces - 1: true, event.ClusterVersionReplaces: false} {
		m := OpenMachine(t, vfs.NewMem(), nil)
		defer m.Close()
		l := NewLedgerAt(t, version)
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "p", byStream)
		redefine := func() event.Command {
			c, err := rows.RedefineCommand(m.Machine, m.Catalog().Newest("p"))
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		old := redefine()
		startBuilding(t, l, m, "p", byOwner2)
		if o := Decided(t, m, l.Add(old)); o.OK() != want {
			t.Errorf("version %d: over a change: %+v", version, o)
		}
		old = redefine()
		gone, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "p"})
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(gone))
		if o := Decided(t, m, l.Add(old)); o.OK() != want {
			t.Errorf("version %d: after it was deleted: %+v", version, o)
		}
	}
}
