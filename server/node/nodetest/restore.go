package nodetest

import (
	"bytes"
	"cmp"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/client/api"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/fsm/index"
	"cairn/internal/testutil/eventually"
	eventlog "cairn/log"
	"cairn/server/node"
)

// Save backs the node up into a new temporary directory.
func (w *Node) Save() (dir string, saved *backup.Summary) {
	w.T.Helper()
	files, err := client.NewFiles(w.URL(), nil)
	if err != nil {
		w.T.Fatal(err)
	}
	dir = filepath.Join(w.T.TempDir(), "backup")
	saved, err = backup.Run(w.T.Context(), backup.Options{
		FS:       vfs.Default,
		Dir:      dir,
		Nodes:    []backup.Node{files},
		Now:      time.Now,
		Patience: time.Minute,
	})
	if err != nil {
		w.T.Fatal(err)
	}
	return dir, saved
}

// Restore restores a backup into a new data directory and starts a node on it.
func Restore(t *testing.T, id, from string) (*Node, *backup.Restored) {
	t.Helper()
	return RestoreTo(t, id, from, 0)
}

// RestoreTo is like Restore, but restores only up to position. Zero restores everything.
func RestoreTo(t *testing.T, id, from string, position uint64) (*Node, *backup.Restored) {
	t.Helper()
	data := filepath.Join(t.TempDir(), "data")
	files, from, err := backup.Open(t.Context(), from)
	if err != nil {
		t.Fatal(err)
	}
	made, err := backup.Restore(t.Context(), backup.RestoreOptions{
		FS: vfs.Default, FromFS: files, From: from, Data: data, NodeID: id, Raft: "127.0.0.1:7071", Now: time.Now, Position: position,
	})
	if err != nil {
		t.Fatal(err)
	}
	w := Start(t, id, func(o *node.Options) { o.Dir, o.Stores = data, nil })
	eventually.True(t, "it to lead", func() bool { return w.Cluster().Ready() == nil })
	return w, made
}

// Archiving returns an option for Start that archives the log to dir.
func Archiving(dir string) func(*node.Options) {
	return func(o *node.Options) { o.Archive, o.ArchiveEvery = dir, 20*time.Millisecond }
}

// AwaitArchive waits until everything that was acknowledged by now is in the archive.
func (w *Node) AwaitArchive() api.Cluster {
	w.T.Helper()
	var s api.Cluster
	begun := time.Now()
	eventually.True(w.T, "the archive to have everything", func() bool {
		s = api.Cluster{}
		return w.Ask(w.T, "GET", "/v1/cluster", "", &s) == 200 && s.Archive != nil && s.Archive.Restorable.After(begun)
	})
	return s
}

// AwaitState waits until the archive has a complete state snapshot taken after all erasures and deletions, and returns
// it.
func (w *Node) AwaitState(dir string) (s *archive.State) {
	w.T.Helper()
	eventually.True(w.T, "a state in the archive", func() bool {
		d, err := archive.Open(w.T.Context(), archive.NewFolder(nil, dir), w.Machine().LogID())
		if err == nil {
			s, err = d.State()
		}
		through, _ := w.Machine().Storage().WipeTarget()
		return err == nil && s != nil && s.Wiped >= max(through, w.Machine().Erasures().NewestPosition()) // WipeTarget may not include the newest erasure yet
	})
	return s
}

// RestoreChecked restores an archive without starting a node, and verifies that the restored state and read models
// match the event log.
func RestoreChecked(t *testing.T, from string, o backup.RestoreOptions) (data string, made *backup.Restored) {
	t.Helper()
	var err error
	o.FS = vfs.Default
	o.Data = filepath.Join(t.TempDir(), "data")
	o.NodeID = cmp.Or(o.NodeID, "r1")
	o.Raft = "127.0.0.1:7071"
	o.Now = time.Now
	if o.FromFS, o.From, err = backup.Open(t.Context(), from); err == nil {
		made, err = backup.Restore(t.Context(), o)
	}
	if err != nil {
		t.Fatal(err)
	}
	if c, err := offline.Check(t.Context(), offline.CheckOptions{FS: eventlog.Disk, Dir: o.Data}); err != nil || len(c.Findings) > 0 {
		t.Fatalf("the restored node: %+v, %v", c, err)
	}
	return o.Data, made
}

// StoredRows counts the projection records that contain text, in a restored data directory whose node has never
// started.
func StoredRows(t *testing.T, data, text string) (n int) {
	t.Helper()
	x, _, err := index.Open(index.Options{FS: vfs.Default, Dir: filepath.Join(data, "logs", "main", "gen-000001", "state"), ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	pairs, _, _, err := x.Rows(nil, nil, 1000, nil)
	for _, p := range pairs {
		n += min(1, bytes.Count(p.Value, []byte(text)))
	}
	if err = errors.Join(err, x.Close()); err != nil {
		t.Fatal(err)
	}
	return n
}
