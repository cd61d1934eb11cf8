package backup

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

const secret = "the name of a customer"

// withSecrets backs up a node, and returns it with the positions of the events that contain the secret.
func withSecrets(t *testing.T, fs vfs.FS) (n *source, positions []uint64) {
	t.Helper()
	n = newSource(t, testLogID)
	for i := range 12 {
		n.fill(t, 1+3*i, 4+3*i)
		c := visit(1000 + i)
		c.Append.Events[0].Data = []byte(secret)
		positions = append(positions, n.apply(t, entryTime(4+3*i), c)[0].First)
	}
	_, err := runBackup(fs, n)
	must(t, err)
	return n, positions
}

func (s *source) erase(t *testing.T, positions []uint64) event.Event {
	t.Helper()
	raise, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNamedErasures})
	must(t, err)
	s.apply(t, entryTime(39), raise)
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: positions, Through: s.last(),
		History: event.History{Log: s.machine.LogID(), Ancestors: s.machine.Ancestors()},
	})
	must(t, err)
	o := s.apply(t, entryTime(40), c)[0]
	v := s.machine.View(0)
	defer v.Close()
	e, err := v.Event(o.Last)
	must(t, err)
	return e
}

func hasSecret(t *testing.T, fs vfs.FS, dir string) bool {
	t.Helper()
	names, err := fs.List(dir)
	must(t, err)
	found := false
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if st, err := fs.Stat(path); err == nil && st.IsDir() {
			found = hasSecret(t, fs, path) || found
		} else if bytes.Contains(readFile(t, fs, path), []byte(secret)) {
			found = true
		}
	}
	return found
}

// A run removes newly erased payloads from the backup, even if the nodes still store them. The backup stays intact.
func TestRun_Wipes(t *testing.T) {
	fs := vfs.NewMem()
	n, positions := withSecrets(t, fs)
	if !hasSecret(t, fs, testDir) {
		t.Fatal("the backup never had it")
	}
	n.erase(t, positions)
	for range 2 {
		_, err := runBackup(fs, n)
		must(t, err)
		if hasSecret(t, fs, testDir) {
			t.Error("the backup has what is erased")
		}
		_, err = whole(fs, testDir)
		must(t, err)
	}
}

// A restore omits erased payloads even if the erasure comes after the restore point, or is newer than the backup and supplied
// separately.
func TestRestore_OmitsErasedPayloads(t *testing.T) {
	for name, before := range map[string]bool{"in the backup": false, "given beside it": true} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			n, positions := withSecrets(t, fs)
			records, err := n.records()
			must(t, err)
			said := n.erase(t, positions[:9])
			o := RestoreOptions{Position: positions[9] - 1}
			if before {
				o.Erasures = []event.Event{said}
			} else {
				_, err = runBackup(fs, n)
				must(t, err)
			}
			r, err := restoreTo(fs, testData, o)
			must(t, err)
			must(t, checkDir(fs, testData))
			if hasSecret(t, fs, testData) {
				t.Error("the new node has what is erased")
			}
			restored, err := openData(fs, testData)
			must(t, err)
			defer func() { must(t, restored.close()) }()
			v := restored.machine.View(0)
			defer v.Close()
			for _, p := range positions[:9] {
				e, err := v.Event(p)
				if err != nil || !e.Erased || !restored.machine.Erasures().Erased(p) {
					t.Errorf("position %d: %+v, %v", p, e, err)
				}
			}
			has, err := restored.records()
			must(t, err)
			for i := range r.Position {
				if has[i].leaf != records[i].leaf {
					t.Fatalf("position %d has another leaf", i+1)
				}
			}
			if o := restored.apply(t, testNow(), order(100000))[0]; !o.OK() {
				t.Errorf("an append: %+v", o)
			}
		})
	}
}

// An erasure from a diverged log applies only to the events that both logs share, never to a different event at the same
// position.
func TestRestore_ErasuresOfAnotherLog(t *testing.T) {
	fs := vfs.NewMem()
	a, _ := withSecrets(t, fs)
	parted := a.last()
	_, err := restoreTo(fs, testData, RestoreOptions{})
	must(t, err)
	b, err := openData(fs, testData)
	must(t, err)
	for _, n := range []*source{a, b} {
		for i := range 9 {
			n.apply(t, testNow(), visit(2000+i))
		}
	}
	_, err = Run(t.Context(), Options{FS: fs, Dir: "/mnt/b", Nodes: []Node{b}, Now: testNow})
	must(t, err)
	inA := a.erase(t, []uint64{parted - 1, parted + 2, parted + 3})
	inB := b.erase(t, []uint64{parted - 2, parted + 2})
	must(t, b.close())
	unnamed := inA
	unnamed.Data = []byte(strings.Replace(string(inA.Data), `"log":`, `"was":`, 1))
	orphan := inB // older releases erased extracts without recording the ancestors
	orphan.Position, orphan.Data = inB.Position+1, []byte(strings.Replace(string(inB.Data), `"ancestors":`, `"was":`, 1))
	foreign := inA
	foreign.Data = []byte(strings.Replace(string(inA.Data), testLogID, otherLog, 1))

	for name, c := range map[string]struct {
		of       string // directory of the backup
		erasures []event.Event
		log      string
		gone     []uint64
		foreign  int
		refusal  string
	}{
		"a log in a backup of its child":    {"/mnt/b", []event.Event{inA}, "", []uint64{parted - 1}, 2, ""},
		"a child in a backup of its parent": {testDir, []event.Event{inB}, "", []uint64{parted - 2}, 1, ""},
		"one of them without ancestors":     {testDir, []event.Event{inB, orphan}, "", []uint64{parted - 2}, 2, ""},
		"a log in a backup of its own":      {"/mnt/b", []event.Event{inB}, "", []uint64{parted - 2, parted + 2}, 0, ""},
		"unnamed":                           {testDir, []event.Event{unnamed}, "", nil, 0, "does not specify its log"},
		"unnamed, before one with a name":   {testDir, []event.Event{before(unnamed), inA}, "", []uint64{parted - 1}, 0, ""},
		"named beside it":                   {"/mnt/b", []event.Event{unnamed}, testLogID, []uint64{parted - 1}, 2, ""},
		"foreign":                           {testDir, []event.Event{foreign}, "", nil, 0, "no event in common"},
	} {
		t.Run(name, func(t *testing.T) {
			data := "/srv/" + strings.ReplaceAll(name, " ", "-")
			r, err := restoreTo(fs, data, RestoreOptions{From: c.of, Erasures: c.erasures, ErasuresLog: c.log})
			if c.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("got %v, want %q", err, c.refusal)
				}
				return
			}
			must(t, err)
			n, err := openData(fs, data)
			must(t, err)
			defer func() { must(t, n.close()) }()
			if got := n.machine.Erasures().Positions(); !slices.Equal(got, c.gone) || r.Foreign != c.foreign {
				t.Errorf("erased %v, %d of another log; want %v, %d", got, r.Foreign, c.gone, c.foreign)
			}
		})
	}
}

// before returns an earlier event.
func before(e event.Event) event.Event {
	e.Position--
	return e
}
