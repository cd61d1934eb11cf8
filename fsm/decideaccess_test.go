package fsm_test

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/access"
	. "cairn/fsm/fsmtest"
)

// Events record their author, and a revoked token cannot append. This also holds after a restart and after a rebuild.
func TestMachine_Access(t *testing.T) {
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	logs := rafted(nil)
	propose := func(c event.Command) {
		logs = append(logs, &raft.Log{Index: logs[len(logs)-1].Index + 1, Term: 1, Data: event.EncodeEntry(nil, 7, [][]byte{event.EncodeCommand(nil, &c)})})
	}
	system := func(by uint64, stream, typ string, body any) {
		c, err := event.SystemCommand(stream, typ, body)
		if err != nil {
			t.Fatal(err)
		}
		c.Append.ByNumber = by
		propose(c)
	}
	secret := access.NewSecret()
	create := func(by uint64) {
		system(by, event.StreamAccess, event.TypeTokenCreated, event.TokenCreated{Name: "billing", Hash: secret.Hash(), Rights: event.Rights{Append: []string{"a-*"}}})
	}
	write := func(by uint64, id string) {
		a := One("a-1", "T", WithID(id))
		a.ByNumber = by
		propose(event.Command{Kind: event.KindAppend, Append: a})
	}
	create(0) // the cluster version does not support tokens yet
	system(0, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionAccess})
	create(event.ByOperator) // position 3
	create(event.ByOperator)
	system(0, event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{}) // position 4
	system(0, event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	write(3, "x") // position 5
	write(event.ByOperator, "x")
	write(17, "y")
	system(event.ByOperator, event.StreamAccess, event.TypeTokenRevoked, event.TokenRevoked{Number: 3}) // position 6
	write(3, "x")
	system(3, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "p"})
	system(event.ByOperator, event.StreamAccess, event.TypeTokenRevoked, event.TokenRevoked{Number: 3})
	write(0, "z")
	system(0, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "p"})
	system(0, event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: 5}) // position 7, appended by the cluster without a token

	got := Outcomes(t, m, logs)[1:]
	want := []event.OutcomeCode{
		event.NotNow, event.Accepted, event.Accepted, event.Duplicate, event.Accepted, event.Duplicate,
		event.Accepted, event.Duplicate, event.CallerUnknown, event.Accepted, event.CallerUnknown, event.CallerUnknown, event.Duplicate,
		event.CallerUnknown, event.CallerUnknown, event.Accepted,
	}
	for i, o := range got {
		if o.Code != want[i] {
			t.Errorf("command %d: %+v, want code %d", i, o, want[i])
		}
	}
	if got[3].First != 3 {
		t.Errorf("a token that was made twice has number %d", got[3].First)
	}
	name := "billing"
	look := func(m *Node) {
		t.Helper()
		v := m.View(0)
		defer v.Close()
		var by []string
		c, err := v.Select(fsm.Selection{})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for c.Next() {
			by = append(by, c.Event().By)
		}
		if e, err := v.EventAt("a-1", 1); err != nil || e.By != name || e.ByNumber != 3 {
			t.Errorf("event %+v, %v", e, err)
		}
		if want := []string{"", "", "operator", "", name, "operator", ""}; !slices.Equal(by[:len(want)], want) {
			t.Errorf("appended by %q, want %q", by, want)
		}
		if r := m.Access(); !r.Required() || r.IsValid(3) {
			t.Errorf("required %v, holds %v", r.Required(), r.IsValid(3))
		}
	}
	look(m)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if found := compareState(t, fs, "logs/main/gen-000001/state"); len(found) > 0 {
		t.Errorf("found %q", found)
	}
	m = OpenMachine(t, fs, nil)
	look(m)

	// A token's name can be erased once the token is no longer valid.
	if _, err := m.PlanErasure(t.Context(), removal.EraseTarget{Positions: []uint64{4}}); err == nil {
		t.Error("that the cluster asks who calls could be erased")
	}
	logs = logs[len(logs)-1:]
	propose(Erasing(t, m, 3))
	if o := Outcomes(t, m, logs[1:]); o[0].Code != event.Accepted {
		t.Fatalf("erasure: %+v", o)
	}
	name = "#3"
	look(m)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = OpenMachine(t, fs, nil)
	defer m.Close()
	look(m)
}

// With authentication required, defining a projection needs a token. From ClusterVersionOwnDefinitions, nodes may redefine
// an unchanged projection without one.
func TestMachine_NodeRedefinesWithoutToken(t *testing.T) {
	const changed = `{"match":{"category":"a"},"init":{"n":1},"when":{"T":"{}"}}`
	for version, want := range map[uint32]event.OutcomeCode{
		event.ClusterVersionOwnDefinitions - 1: event.CallerUnknown,
		event.ClusterVersionOwnDefinitions:     event.Duplicate,
	} {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "p", `{"match":{"category":"a"},"init":{"n":0},"when":{"T":"{}"}}`)
		propose := func(c event.Command, err error) event.OutcomeCode {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			return Decided(t, m, l.Add(c)).Code
		}
		propose(event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{}))
		if got := propose(rows.RedefineCommand(m.Machine, m.Catalog().Newest("p"))); got != want {
			t.Errorf("version %d: defined again by a node: code %d, want %d", version, got, want)
		}
		for name, definition := range map[string]string{"p": changed, "q": changed} {
			if got := propose(rows.DefineCommand(m.Machine, name, []byte(definition))); got != event.CallerUnknown {
				t.Errorf("version %d: nobody defined %s: code %d", version, name, got)
			}
		}
	}
}
