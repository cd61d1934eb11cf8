package archiver_test

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// withState returns a node whose archived state contains projection rows with personal data.
func withState(t *testing.T) (w *nodetest.Node, dir string, s *archive.State) {
	t.Helper()
	dir = t.TempDir()
	w = nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Define("names", nodetest.Names)
	w.Define("guarded", nodetest.GuardedNames)
	w.Name("Secretia", "customer:9", 1, 2)
	w.Name("Publica", "customer:8", 4)
	w.Append(200)
	w.ExpectRows("person-4")
	w.Compact()
	return w, dir, w.AwaitState(dir)
}

// A restore uses the archived state, including projection rows. It rebuilds the state instead if the archived one is newer than
// the restore point, corrupt, or from a different history.
func TestArchive_State(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w, dir, s := withState(t)
	w.Name("Later", "customer:7", 5)
	w.AwaitArchive()
	w.Stop()
	data, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{})
	if rows := nodetest.StoredRows(t, data, "Publica"); made.State != s.Position || made.Position <= s.Position || rows != 2 {
		t.Errorf("restored %+v with %d rows of a person, from a state as of %d", made, rows, s.Position)
	}
	restored := nodetest.Start(t, "r1", func(o *node.Options) { o.Dir, o.Stores = data, nil })
	eventually.True(t, "it to lead", func() bool { return restored.Cluster().Ready() == nil })
	if live, next := restored.Machine().Catalog().Find("names"); live == nil || next != nil {
		t.Errorf("the projection is %+v, and being built %+v", live, next)
	}
	restored.ExpectRows("person-4")
	restored.Stop()
	if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{Position: s.Reach}); made.State != s.Position {
		t.Errorf("up to the state: %+v", made)
	}
	if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{Position: s.Position - 1}); made.State != 0 || !strings.Contains(made.StateUnused, "newer") {
		t.Errorf("up to before the state: %+v", made)
	}
	manifest := func(change func(*archive.State)) func(string) error {
		return func(dir string) error {
			other := *s
			change(&other)
			b, err := other.Encode()
			return errors.Join(err, os.WriteFile(filepath.Join(dir, "MANIFEST"), b, 0o600))
		}
	}
	tables := func(change func(path string) error) func(string) error {
		return func(dir string) error {
			paths, err := filepath.Glob(filepath.Join(dir, "*.sst"))
			if err != nil || len(paths) == 0 {
				return errors.Join(err, fs.ErrNotExist)
			}
			return change(paths[0])
		}
	}
	for says, harm := range map[string]func(string) error{
		"is missing": tables(os.Remove),
		"hash": tables(func(path string) error {
			b, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, make([]byte, len(b)), 0o600))
		}),
		"another event":  manifest(func(s *archive.State) { s.Reach-- }),
		"files are as":   manifest(func(s *archive.State) { s.Index++ }),
		"that of log":    manifest(func(s *archive.State) { s.Log = event.NewID() }),
		"open the state": manifest(func(s *archive.State) { s.Files = nil }),
	} {
		harmed := t.TempDir()
		if err := errors.Join(os.CopyFS(harmed, os.DirFS(dir)), harm(filepath.Join(harmed, s.Log, "state"))); err != nil {
			t.Fatal(err)
		}
		if _, made := nodetest.RestoreChecked(t, harmed, backup.RestoreOptions{}); made.State != 0 || !strings.Contains(made.StateUnused, says) {
			t.Errorf("want %q, got %+v", says, made)
		}
	}

	// A read that fails interrupts the restore. Here it fails because a table has become a directory since the archive was opened.
	harmed := t.TempDir()
	o := backup.RestoreOptions{FS: vfs.Default, Data: filepath.Join(t.TempDir(), "data"), Raft: "127.0.0.1:7071", Now: time.Now}
	o.Announce = func(backup.Plan) {
		if err := tables(func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) })(filepath.Join(harmed, s.Log, "state")); err != nil {
			t.Error(err)
		}
	}
	failure := os.CopyFS(harmed, os.DirFS(dir))
	if failure == nil {
		o.FromFS, o.From, failure = backup.Open(t.Context(), harmed)
	}
	if failure == nil {
		_, failure = backup.Restore(t.Context(), o)
	}
	if !errors.As(failure, new(*backup.InterruptedError)) {
		t.Errorf("after a failed read: %v", failure)
	}

	// The restore detects a payload that is missing without an erasure or deletion, even though the archived state covers its
	// event.
	path := filepath.Join(dir, s.Log, "log", eventlog.SegmentName(1))
	b, err := nodetest.ReadUnpacked(path)
	if err == nil {
		_, err = eventlog.WipeCopy(path, b, true, func(position uint64, _ []byte) bool { return position == 15 })
	}
	if err = errors.Join(err, os.WriteFile(path, b, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.State != 0 || made.Lost != 1 {
		t.Errorf("without a payload: %+v", made)
	}
}

// After an erasure or deletion, the archiver replaces the state that contains the data. If the old state reappears, a restored
// node does not serve the removed rows.
func TestArchive_StateLosesRemovedData(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for name, remove := range map[string]func(*nodetest.Node){
		"erased": func(w *nodetest.Node) { w.AwaitGone(w.Erase("customer:9").ID, 1) },
		"deleted": func(w *nodetest.Node) {
			w.Delete("person-1", "person-2")
			eventually.True(w.T, "the deleted data to leave the archive", func() bool { return w.Log.Count("deleted data is gone from the archive") > 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, dir, first := withState(t)
			states, older := filepath.Join(dir, first.Log, "state"), t.TempDir()
			if err := os.CopyFS(older, os.DirFS(states)); err != nil {
				t.Fatal(err)
			}
			remove(w)
			nodetest.ExpectNowhere(t, dir, "Secretia")
			s := w.AwaitState(dir)
			w.AwaitArchive()
			w.Stop()
			nodetest.ExpectNoTrace(t, dir, "Secretia")
			if data, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.State != s.Position || nodetest.StoredRows(t, data, "Secretia") > 0 {
				t.Errorf("restored %+v, from a state as of %d", made, s.Position)
			}
			if err := errors.Join(os.RemoveAll(states), os.CopyFS(states, os.DirFS(older))); err != nil {
				t.Fatal(err)
			}
			restored, made := nodetest.Restore(t, "r1", dir)
			if made.State != first.Position {
				t.Errorf("restored %+v, from a state as of %d", made, first.Position)
			}
			restored.ExpectRows("person-4", "person-1", "person-2")
			restored.AwaitRemoved()
			restored.Stop()
			nodetest.ExpectNoTrace(t, restored.Options.Dir, "Secretia")
		})
	}
}

// After a restore, the archiver uploads new events before old segments, even if the restore rewrote the events. The new events
// are restorable before all old segments are uploaded.
func TestArchive_AfterRestore(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for name, rewrites := range map[string]bool{"files are kept": false, "events are written anew": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			old := nodetest.Start(t, "n1", nodetest.Archiving(dir))
			old.Append(400)
			s := old.AwaitArchive()
			old.Stop()
			var o backup.RestoreOptions
			if rewrites {
				c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
					Erasure: event.NewID(), Reason: "test", Positions: []uint64{20}, Through: 20, History: event.History{Log: s.Log},
				})
				if err != nil {
					t.Fatal(err)
				}
				o.Erasures = c.Append.Events
			}
			data, first := nodetest.RestoreChecked(t, dir, o)
			w := nodetest.Start(t, "r1", func(o *node.Options) { o.Dir, o.Stores = data, nil })
			w.Name("Newcomer", "customer:1", 1)
			a := &archive.Archiver{Log: w.Machine(), Store: archive.NewFolder(nil, dir), Logger: slog.New(slog.DiscardHandler)}
			segments := func() (n int) { // counts old segments in the new log's directory
				for _, s := range w.Machine().Storage().DurableSegments() {
					if _, err := os.Stat(filepath.Join(dir, first.Log, "log", s.Name)); err == nil && s.Last <= first.Position {
						n++
					}
				}
				return n
			}
			last, err := a.Upload(t.Context())
			if err != nil || last <= first.Position+1 || segments() > 0 {
				t.Fatalf("the first upload stored %d segments, and events up to %d: %v", segments(), last, err)
			}
			if backlog, err := a.StoreOld(t.Context(), time.Time{}); err != nil || !backlog.Restorable || backlog.Done || segments() != 1 {
				t.Fatalf("%+v with %d segments: %v", backlog, segments(), err)
			}
			if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.From != first.Log || made.Position != last {
				t.Errorf("restored %+v, want position %d of log %s", made, last, first.Log)
			}

			w.Stop()
			nodetest.Archiving(dir)(&w.Options)
			w.Start()
			eventually.True(t, "all old segments", func() bool {
				_, err := os.Stat(filepath.Join(dir, first.Log, "borrowed"))
				return errors.Is(err, fs.ErrNotExist)
			})
			w.AwaitState(dir)
			w.Stop()
			if err := os.RemoveAll(filepath.Join(dir, s.Log)); err != nil {
				t.Fatal(err)
			}
			if _, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{}); made.Position < last || made.State == 0 {
				t.Errorf("restored %+v, want position %d and a state", made, last)
			}
		})
	}
}

// The status reports a failing upload of an old segment even while uploads of new events succeed. If the ancestor log's directory
// is also deleted, it reports nothing as restorable.
func TestArchive_OldSegmentFails(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := t.TempDir()
	old := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	old.Append(400)
	s := old.AwaitArchive()
	old.Stop()
	data, made := nodetest.RestoreChecked(t, dir, backup.RestoreOptions{})
	obstacle := filepath.Join(dir, made.Log, "log", eventlog.SegmentName(1))
	if err := os.MkdirAll(filepath.Join(obstacle, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	w := nodetest.Start(t, "r1", func(o *node.Options) { o.Dir, o.Stores = data, nil; nodetest.Archiving(dir)(o) })
	await := func(what string, is func(api.Cluster) bool) {
		t.Helper()
		eventually.True(t, what, func() bool {
			var s api.Cluster
			return w.Ask(t, "GET", "/v1/cluster", "", &s) == 200 && s.Archive != nil && len(s.Members) > 0 && is(s)
		})
	}
	await("an error in the status", func(s api.Cluster) bool { return s.Members[0].ArchiveError != "" })
	w.Append(10)
	if s := w.AwaitArchive(); s.Members[0].ArchiveError == "" {
		t.Error("a new event has ended the failure")
	}
	if err := os.RemoveAll(filepath.Join(dir, s.Log)); err != nil {
		t.Fatal(err)
	}
	await("nothing to be restorable", func(s api.Cluster) bool { return s.Archive.Restorable.IsZero() })
	o := backup.RestoreOptions{FS: vfs.Default, Data: filepath.Join(t.TempDir(), "data"), Raft: "127.0.0.1:7071", Now: time.Now}
	eventually.True(t, "a restore to name the earlier log", func() bool { // it may also fail because the node replaces a file
		var err error
		if o.FromFS, o.From, err = backup.Open(t.Context(), dir); err == nil {
			_, err = backup.Restore(t.Context(), o)
		}
		return err != nil && strings.Contains(err.Error(), "also in log "+s.Log)
	})
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	await("the failure to end", func(s api.Cluster) bool { return s.Members[0].ArchiveError == "" && !s.Archive.Restorable.IsZero() })
}
