package archiver_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/feature/archive"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// An erasure after a restore also cleans the ancestor log's archive, and reports the position up to which the two logs share
// events.
func TestErase_ReachesEarlierArchives(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := t.TempDir()
	old := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	old.Name("Secretia", "customer:9", 1, 2)
	old.Append(200)
	old.Name("Secretia", "customer:9", 3)
	old.AwaitArchive()
	before := old.Machine().LogID()
	old.Stop()
	restored, made := nodetest.Restore(t, "r1", dir)
	restored.Stop()
	nodetest.Archiving(dir)(&restored.Options)
	restored.Start()
	restored.Name("Secretia", "customer:9", 4)
	restored.AwaitArchive()
	e := restored.Erase("customer:9")
	eventually.True(t, "the erasure to wait for the operator", func() bool {
		return errors.Is(restored.Parts().Archiver.LeftInEarlierLogs(), archive.ErrNotAdopted)
	})
	adopt(t, restored)
	restored.AwaitGone(e.ID, 1)
	nodetest.ExpectNowhere(t, dir, "Secretia")
	nodetest.ExpectNowhere(t, restored.Options.Dir, "Secretia")
	if status := restored.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &e); status != 200 || e.Nodes[0].Archive == nil || len(e.Nodes[0].Archive.EarlierLogs()) != 1 {
		t.Fatalf("%d %+v", status, e)
	}
	if is := e.Nodes[0].Archive.EarlierLogs()[0]; !is.Gone || is.Place != filepath.Join(dir, before) || is.Common != made.Position || is.Last != made.Position {
		t.Errorf("got %+v", is)
	}

	// The old cluster's nodes still have the payloads, and upload them again if they are started.
	old.Start()
	eventually.True(t, "the erasure to become incomplete", func() bool {
		return errors.Is(restored.Parts().Archiver.LeftInEarlierLogs(), archive.ErrInUse)
	})
	old.Stop()
	adopt(t, restored)
	restored.AwaitGone(e.ID, 1)
	nodetest.ExpectNowhere(t, dir, "Secretia")
}

// Deleted payloads are removed from the archive's compressed segments, uncompressed segments and recent files. Restores to points
// before and after the deletion both succeed.
func TestArchive_Deletion(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Define("names", nodetest.Names)
	w.Define("guarded", nodetest.GuardedNames)
	w.Name("Secretia", "customer:9", 1, 2)
	w.Name("Publica", "customer:8", 4)
	w.Append(200)
	w.Name("Secretia", "customer:9", 3)
	_, before := w.Machine().Applied()
	w.AwaitArchive()
	w.Compact()
	w.AwaitPacked()
	eventually.True(t, "the archive of an idle cluster to get packed segments", func() bool {
		for _, s := range w.Machine().Storage().DurableSegments() {
			if file, err := os.Stat(filepath.Join(dir, w.Machine().LogID(), "log", s.Name)); err != nil || file.Size() >= s.Size {
				return false
			}
		}
		return true
	})
	w.Delete("person-1", "person-2", "person-3")
	w.AwaitRemoved()
	w.Stop() // a restart skips the one-day wait for the next removal
	w.Start()
	eventually.True(t, "the deleted data to leave the archive", func() bool { return w.Log.Count("deleted data is gone from the archive") > 0 })
	w.AwaitArchive()
	nodetest.ExpectNowhere(t, dir, "Secretia")
	w.Stop()
	now, _ := nodetest.Restore(t, "r1", dir)
	now.ExpectRows("person-4", "person-1", "person-2", "person-3")
	past, _ := nodetest.RestoreTo(t, "r2", dir, before)
	past.ExpectRows("person-4", "person-1", "person-2", "person-3")
	if status, body := past.Get("/v1/streams/person-3/events", ""); status != 404 {
		t.Errorf("a stream that was deleted later, and whose data is gone: %d %s", status, body)
	}
}

// recentFiles watches the uploads of the newest events.
type recentFiles struct {
	archive.Store
	full     atomic.Bool // new files are rejected, but existing ones can be replaced
	added    atomic.Bool
	tooEarly atomic.Bool // a file was replaced while added was false
}

func watchRecent(t *testing.T, dir string) *recentFiles {
	store, err := archive.NewStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	return &recentFiles{Store: store}
}

func (s *recentFiles) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	switch {
	case !strings.Contains(name, "/recent/"):
	case fresh && s.full.Load():
		return errors.New("the quota is exceeded")
	case fresh:
		s.added.Store(true)
	case !s.added.Load():
		s.tooEarly.Store(true)
	}
	return s.Store.Put(ctx, name, data, fresh)
}

func TestErase_ProceedsIfUploadsFail(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store := watchRecent(t, dir)
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.Archiving(dir)(o); o.ArchiveStore = store })
	w.Name("Secretia", "customer:9", 1)
	w.AwaitArchive()
	store.full.Store(true)
	w.Name("Publica", "customer:8", 2)
	eventually.True(t, "uploads to fail repeatedly", func() bool { return w.Parts().Archiver.Tell().Failure != "" })
	w.AwaitGone(w.Erase("customer:9").ID, 1)
	w.Stop()
	nodetest.ExpectNowhere(t, dir, "Secretia")
}

// The cluster is lost right after an erasure, long before the next regular upload. The archive must explain the missing payloads.
func TestErase_ArchiveStaysRestorable(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir, left := t.TempDir(), t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Define("names", nodetest.Names)
	w.Define("guarded", nodetest.GuardedNames)
	w.Name("Secretia", "customer:9", 1)
	w.Name("Publica", "customer:8", 2)
	w.Stop()
	store := watchRecent(t, dir)
	w.Options.ArchiveEvery, w.Options.ArchiveStore = time.Hour, store
	w.Start()
	eventually.True(t, "the first upload", func() bool { return w.Parts().Archiver.Tell().Position > 0 })
	store.added.Store(false)
	if w.AwaitGone(w.Erase("customer:9").ID, 1); store.tooEarly.Load() {
		t.Error("payloads were removed before the erasure was uploaded")
	}
	eventually.Succeeds(t, func() error { return errors.Join(os.RemoveAll(left), os.CopyFS(left, os.DirFS(dir))) })
	nodetest.ExpectNowhere(t, left, "Secretia")
	restored, _ := nodetest.Restore(t, "r1", left)
	restored.ExpectRows("person-2", "person-1")
}

// Erasures arrive faster than a node can remove their payloads. The first one must complete nevertheless, and so must a deletion.
func TestErase_CompletesDuringLaterErasures(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o); o.ArchiveEvery = time.Hour })
	w.Define("names", nodetest.Names)
	w.Name("Secretia", "customer:0", 0)
	first := w.Erase("customer:0")
	last, n, pace := first, 0, time.Tick(100*time.Millisecond) // eventually.True would slow the erasures down
	eraseUntil := func(what string, done func() bool) {
		for begun := time.Now(); !done(); {
			if n++; (<-pace).Sub(begun) > eventually.Limit {
				t.Fatalf("%s is incomplete after %d erasures", what, n)
			}
			w.Name("Laterna", "later", n)
			last = w.Erase("later")
		}
	}
	eraseUntil("the first erasure", func() bool { return w.Ask(t, "GET", "/v1/erasures/"+first.ID, "", &first) == 200 && first.Gone })
	w.Name("Deleta", "customer:1", 0)
	w.Delete("person-0")
	eraseUntil("the deletion", func() bool {
		release := w.Machine().Deletions().LastPermitPosition()
		return release > 0 && w.Machine().Storage().WipedPosition() >= release
	})
	stopAndSearch := func(names ...string) {
		w.Stop()
		for _, name := range names {
			nodetest.ExpectNowhere(t, dir, name)
			nodetest.ExpectNowhere(t, w.Options.Dir, name)
		}
	}
	stopAndSearch("Secretia", "Deleta")
	w.Start()
	w.AwaitGone(last.ID, 1)
	stopAndSearch("Laterna")
}
