package archiver_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A restored copy uses the same archive as an idle production cluster. Production warns about the copy, and an erasure in the
// copy does not modify production's files.
func TestArchive_ARestoredCopy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	real := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	real.Name("Secretia", "customer:9", 1, 2)
	log := real.AwaitArchive().Log
	copied, made := nodetest.Restore(t, "r1", dir)
	copied.Stop()
	nodetest.Archiving(dir)(&copied.Options)
	copied.Start()
	eventually.True(t, "production to warn of the copy", func() bool {
		var s api.Cluster
		return real.Ask(t, "GET", "/v1/cluster", "", &s) == 200 && s.Archive != nil && strings.Contains(s.Archive.Notice, made.Log)
	})
	copied.Erase("customer:9")
	eventually.True(t, "the copy to give up", func() bool {
		left := copied.Parts().Archiver.LeftInEarlierLogs()
		return errors.Is(left, archive.ErrInUse)
	})
	if _, r := nodetest.Restore(t, "r2", filepath.Join(dir, log)); r.Lost > 0 {
		t.Errorf("restored %+v", r)
	}
}

// An erasure in production stays incomplete while the archive directory of a restored copy contains the payloads.
func TestArchive_ErasureFindsACopy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	real := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	real.Name("Secretia", "customer:9", 1, 2)
	real.AwaitArchive()
	copied, made := nodetest.Restore(t, "r1", dir)
	copied.Stop()
	nodetest.Archiving(dir)(&copied.Options)
	copied.Start()
	copied.AwaitArchive()
	copied.Stop()
	e := real.Erase("customer:9")
	eventually.True(t, "the erasure to name the copy", func() bool {
		real.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &e)
		a := e.Nodes[0].Archive
		return a != nil && a.Gone && len(a.EarlierLogs()) == 1 && strings.Contains(a.EarlierLogs()[0].Reason, "restored later")
	})
	if e.Gone {
		t.Errorf("it counts as complete: %+v", e)
	}
	if err := os.RemoveAll(filepath.Join(dir, made.Log)); err != nil {
		t.Fatal(err)
	}
	real.AwaitGone(e.ID, 1)
	real.Stop()
	nodetest.ExpectNowhere(t, dir, "Secretia")
}

func TestArchive_CheckFindsADamagedState(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Append(100)
	w.Compact()
	eventually.True(t, "the state to be stored", func() bool { return w.Log.Count("the archive has the state") > 0 })
	w.Stop()
	check := func() *backup.Checked {
		o := backup.RestoreOptions{FS: vfs.Default, Data: t.TempDir(), Now: time.Now}
		if err := o.Find(t.Context(), dir, ""); err != nil {
			t.Fatal(err)
		}
		c, err := backup.Check(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	if c := check(); len(c.Findings) > 0 || c.StateUnused != "" {
		t.Fatalf("before the damage: %+v", c)
	}
	tables, _ := filepath.Glob(filepath.Join(dir, "*", "state", "*.sst"))
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if err == nil {
			b[len(b)/2] ^= 1
			err = os.WriteFile(path, b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if c := check(); len(c.Findings) != 1 || filepath.Base(c.Findings[0].File) != "state" || c.Restorable != c.Position {
		t.Errorf("got %+v", c)
	}
}

// A node without a quorum cannot know what the others have acknowledged, so its heartbeat must not claim that the archive is
// complete.
func TestArchive_HeartbeatWithoutMajority(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	last := nodetest.Start(t, "n1", nodetest.Archiving(dir))
	others := []*nodetest.Node{nodetest.Start(t, "n2", nodetest.Archiving(dir), last.Gossip), nodetest.Start(t, "n3", nodetest.Archiving(dir), last.Gossip)}
	eventually.True(t, "three voters", func() bool { return last.Voters() == 3 })
	last.Append(5)
	appended := time.Now()
	summary := func() archive.Summary {
		logs, err := archive.Logs(t.Context(), dir)
		if err != nil {
			return archive.Summary{}
		}
		return logs[0]
	}
	eventually.True(t, "a heartbeat to cover the events", func() bool { return summary().Complete.After(appended) })
	for _, w := range others {
		w.Stop()
	}
	alone := time.Now()
	last.Stop()
	if l := summary(); l.Complete.After(alone) {
		t.Errorf("it was alone at %s, alive at %s, and complete until %s", alone, l.Alive, l.Complete)
	}
}
