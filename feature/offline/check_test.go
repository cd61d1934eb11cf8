package offline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/index"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

func checkNode(t testing.TB, fs vfs.FS) Checked {
	t.Helper()
	c, err := Check(context.Background(), CheckOptions{FS: fs, Dir: testDir})
	must(t, err)
	return c
}

// filesBelow lists the files in a directory and in those below it.
func filesBelow(t testing.TB, fs vfs.FS, dir string) (files []string) {
	t.Helper()
	names, err := fs.List(dir)
	must(t, err)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		st, err := fs.Stat(path)
		must(t, err)
		if st.IsDir() {
			files = append(files, filesBelow(t, fs, path)...)
		} else {
			files = append(files, path)
		}
	}
	return files
}

func TestCheck_WholeNodeIsReadOnly(t *testing.T) {
	mem := vfs.NewMem()
	madeNode(t, mem)
	stages := map[string]bool{}
	c, err := Check(context.Background(), CheckOptions{
		FS: errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && !strings.HasSuffix(strings.ToLower(op.Path), "lock") {
				t.Errorf("operation %d on %s writes", op.Kind, op.Path)
			}
			return nil
		})),
		Dir: testDir, Progress: func(p Progress) { stages[p.Stage] = true },
	})
	must(t, err)
	if len(c.Findings) > 0 || len(c.Skipped) > 0 {
		t.Errorf("found %+v, skipped %v in a whole directory", c.Findings, c.Skipped)
	}
	if c.LogID != testLogID || c.Index != 5+testEntries-1 || c.Position < testEntries || c.Bytes < 4096 {
		t.Errorf("checked %+v", c)
	}
	if len(stages) < 3 {
		t.Errorf("told of %v", stages)
	}
	n, err := startNode(mem, 10)
	must(t, err)
	must(t, n.stop())
}

func TestCheck_NewNode(t *testing.T) {
	fs := vfs.NewMem()
	must(t, snapshot.MakeDir(fs, "/srv", 0o755))
	d, err := datadir.Open(fs, testDir, datadir.Options{Build: func(dir string) error {
		return errors.Join(writeFile(fs, dir+"/raft/stable.db", "stable"), writeFile(fs, dir+"/raft/wal/wal-meta.db", "meta"))
	}})
	must(t, err)
	must(t, d.Close())
	if c := checkNode(t, fs); len(c.Findings) > 0 { // a node that has never started
		t.Errorf("found %+v", c.Findings)
	}
	n, err := startNode(fs, 10)
	must(t, err)
	must(t, n.stop())
	if c := checkNode(t, fs); len(c.Findings) > 0 { // a node that has started but has not yet created its log
		t.Errorf("found %+v", c.Findings)
	}
}

// Each file is removed, and corrupted at several offsets. Pebble ignores some bytes, such as end markers and recorded options, so
// if Check finds nothing in the state, the node must start and return correct results.
func TestCheck_FindsDamageAnywhere(t *testing.T) {
	sample.Long(t)
	mem := crashfs.New()
	madeNode(t, mem)
	want, err := answers(clone(mem, 100, 1))
	must(t, err)
	kinds, harmless := map[string]int{}, 0
	for _, path := range filesBelow(t, mem, testDir) {
		kind, do := expectedRemedy(path)
		if kind == "" {
			continue
		}
		size := len(readFile(t, mem, path))
		for _, at := range []int{-1, 0, 1, size / 3, size / 2, size - 20, size - 1} {
			if at >= size || at < 0 && at != -1 {
				continue
			}
			if strings.HasSuffix(path, ".sst") {
				kinds["table"]++
			}
			kinds[kind]++
			fs := clone(mem, 100, 1)
			what := "removed"
			if at < 0 {
				must(t, fs.Remove(path))
			} else {
				what = fmt.Sprintf("byte %d of %d changed", at, size)
				flip(t, fs, path, int64(at))
			}
			c := checkNode(t, fs)
			if len(c.Findings) == 0 && kind == "state" {
				harmless++
				if got, err := answers(fs); err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("%s: %s: nothing found, but the node answers\n%+v, %v", path, what, got, err)
				}
				continue
			}
			if len(c.Findings) == 0 {
				t.Errorf("%s: %s: nothing found", path, what)
				continue
			}
			if f := c.Findings[0]; f.Do != do || f.What == "" || !strings.HasPrefix(f.File, testDir) {
				t.Errorf("%s: %s: found %+v, want to be told: %s", path, what, f, do)
			}
		}
	}
	t.Log(kinds, "harmless:", harmless)
	for _, kind := range []string{"segment", "state", "snapshot", "manifest", "savepoint", "node", "table"} {
		if kinds[kind] == 0 {
			t.Errorf("nothing of kind %s was damaged", kind)
		}
	}
}

// expectedRemedy returns the kind of a file and the remedy that Check should suggest. Both are empty for files that are not
// checked.
func expectedRemedy(path string) (kind, do string) {
	base := path[strings.LastIndex(path, "/")+1:]
	switch {
	case strings.HasSuffix(strings.ToLower(base), "lock"), strings.HasPrefix(base, "stable.db"), strings.HasPrefix(base, "wal-meta.db"):
		return "", ""
	case strings.HasSuffix(base, snapshot.CopySuffix): // each start renews the copies
		return "", ""
	case strings.HasSuffix(base, ".seg"):
		return "segment", doRepair
	case base == "MANIFEST" || base == "META":
		return "manifest", doRestore
	case strings.Contains(path, "/raft/snapshots/"):
		return "snapshot", doNext
	case strings.Contains(path, "/state/"):
		return "state", doRebuild
	case base == "SAVEPOINT" || base == "CURRENT":
		return "savepoint", doRestore
	case base == "node.json":
		return "node", doRestore
	}
	return path, "?"
}

func TestCheck_CannotRun(t *testing.T) {
	mem := vfs.NewMem()
	madeNode(t, mem)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := Check(ctx, CheckOptions{FS: mem, Dir: testDir}); !errors.Is(err, context.Canceled) {
		t.Errorf("Check = %v, want that it was cancelled", err)
	}
	if _, err := Check(context.Background(), CheckOptions{FS: mem, Dir: "/nowhere"}); !errors.Is(err, datadir.ErrMissing) {
		t.Errorf("Check = %v, want %v", err, datadir.ErrMissing)
	}
	n, err := startNode(mem, 10)
	must(t, err)
	if _, err := Check(context.Background(), CheckOptions{FS: mem, Dir: testDir}); !errors.Is(err, datadir.ErrInUse) {
		t.Errorf("Check = %v, want %v", err, datadir.ErrInUse)
	}
	must(t, n.stop())
}

// A rebuilt state that has not been renamed into place is not corruption, because the next startup completes the rename.
func TestCheck_UnfinishedRebuild(t *testing.T) {
	mem := vfs.NewMem()
	madeNode(t, mem)
	must(t, mem.Rename(testState, testState+".rebuilt"))
	if c := checkNode(t, mem); len(c.Findings) > 0 {
		t.Errorf("found %+v", c.Findings)
	}
	if _, err := answers(mem); err != nil {
		t.Error(err)
	}
}

// Check names a projection row that does not match the log, and a rebuild repairs it.
func TestCheck_FindsAWrongRow(t *testing.T) {
	fs := vfs.NewMem()
	must(t, snapshot.MakeDir(fs, "/srv", 0o755))
	n, err := startNode(fs, 20)
	must(t, err)
	entry := uint64(2)
	propose := func(c event.Command, err error) {
		t.Helper()
		must(t, err)
		entry++
		all, err := n.apply([]*raft.Log{{Index: entry, Term: 1, Data: event.EncodeEntry(nil, 9, [][]byte{event.EncodeCommand(nil, &c)})}})
		must(t, err)
		if len(all) != 1 || !all[0].OK() {
			t.Fatalf("%+v", all)
		}
	}
	_, err = n.apply([]*raft.Log{birth()})
	must(t, err)
	propose(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest}))
	for name, definition := range map[string]string{
		"account": `{"match":{"category":"account"},"init":{"n":0},"when":{"*":"{'n': state.n + event.data.amount}"},"guards":{"*":[{"rule":"state.n >= 0"}]}}`,
		"notes":   `{"match":{"category":"account"},"key":"event.data.note","when":{"*":"{'last': event.data.amount}"}}`,
	} {
		propose(rows.DefineCommand(n.machine, name, []byte(definition)))
		_, building := n.machine.Catalog().Find(name)
		_, position := n.machine.Applied()
		propose(rows.LiveCommand(building, position))
	}
	for i := range 30 {
		propose(event.Command{Kind: event.KindAppend, Append: event.Append{Events: []event.Event{
			{Stream: fmt.Sprintf("account-%d", i%3), Type: "Deposited", ID: event.NewID(), Data: fmt.Appendf(nil, `{"amount":%d,"note":"n%d"}`, i, i%4)},
		}}}, nil)
	}
	_, position := n.machine.Applied()
	_, err = rows.NewReader(n.machine).Row(context.Background(), "notes", "n1", rows.Moment{}, position) // waits for the projection
	must(t, err)
	must(t, n.stop())
	if c := checkNode(t, fs); len(c.Findings)+len(c.Skipped) > 0 {
		t.Fatalf("found %+v, skipped %v", c.Findings, c.Skipped)
	}

	changeRows(t, fs, `{"n":135}`, `{"n":134}`)
	c := checkNode(t, fs)
	if len(c.Findings) != 1 || c.Findings[0].Do != doRebuild || !strings.Contains(c.Findings[0].What, `projection account: row "account-0": the state has {"n":134}`) {
		t.Errorf("found %+v", c.Findings)
	}
	_, err = Rebuild(context.Background(), RebuildOptions{FS: fs, Dir: testDir})
	must(t, err)
	if c := checkNode(t, fs); len(c.Findings) > 0 {
		t.Errorf("found after the rebuild: %+v", c.Findings)
	}
	if names, err := fs.List(os.TempDir()); err != nil || len(names) > 0 {
		t.Errorf("left among the temporary files: %v, %v", names, err)
	}
}

// changeRows replaces text in the stored rows of a stopped node.
func changeRows(t testing.TB, fs vfs.FS, from, to string) {
	t.Helper()
	x, _, err := index.Open(index.Options{FS: fs, Dir: testState})
	must(t, err)
	pairs, _, _, err := x.Rows(nil, nil, 1000, nil)
	must(t, err)
	for _, p := range pairs {
		if strings.Contains(string(p.Value), from) {
			must(t, x.WriteRows([]index.Pair{{Key: p.Key, Value: []byte(strings.Replace(string(p.Value), from, to, 1))}}))
		}
	}
	must(t, x.Close())
}

// Check accepts a node that stopped in the middle of an erasure: it has overwritten a payload, but has not yet replaced the
// snapshot that covers it.
func TestCheck_DuringErasure(t *testing.T) {
	fs := vfs.NewMem()
	madeNode(t, fs)
	found, err := snapshot.Inspect(fs, testDir+"/logs/main", testDir+"/raft/snapshots")
	must(t, err)
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: found.LogDir, Through: checkNode(t, fs).Position})
	must(t, err)
	must(t, errors.Join(log.Cut(), log.Wipe([]uint64{found.Manifest.Position}), log.Close()))
	if c := checkNode(t, fs); len(c.Findings) > 0 {
		t.Errorf("found %+v", c.Findings)
	}
}

// The events can still be checked and saved if a file that only a running node needs is unreadable.
func TestCheck_UnreadableNote(t *testing.T) {
	mem := vfs.NewMem()
	madeNode(t, mem)
	file := mem.PathJoin(testDir, "signer.json")
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Path == file {
			return errorfs.ErrInjected
		}
		return nil
	}))
	if c := checkNode(t, fs); len(c.Findings) != 1 || c.Findings[0].File != file || strings.Join(c.Remedies(), "") != doPermit || len(c.Skipped) > 0 {
		t.Errorf("checked %+v", c)
	}
	l, err := OpenLog(fs, testDir)
	must(t, err)
	must(t, l.Close())
}
