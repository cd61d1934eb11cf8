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

// recordStore counts the listings of uploaders' records. It can fail those, and the removal of old versions.
type recordStore struct {
	archive.Store
	listings              atomic.Int64
	listFails, purgeFails atomic.Bool
	neverUploads          bool // reject the node's own record, and so all its uploads
}

func (s *recordStore) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if s.neverUploads && strings.Contains(name, "/uploaders/") {
		return errors.New("the upload has failed")
	}
	return s.Store.Put(ctx, name, data, fresh)
}

func (s *recordStore) List(ctx context.Context, dir string) ([]archive.File, error) {
	if strings.HasSuffix(dir, "/uploaders/") {
		s.listings.Add(1)
		if s.listFails.Load() {
			return nil, errors.New("the listing has failed")
		}
	}
	return s.Store.List(ctx, dir)
}

func (s *recordStore) Purge(ctx context.Context, dir string, wanted func(string) bool) error {
	if s.purgeFails.Load() {
		return errors.New("the purge has failed")
	}
	return s.Store.Purge(ctx, dir, wanted)
}

// restartWithRecord restarts a node that archives to dir, which now acts as a bucket with the record of a server's crashed run.
func restartWithRecord(t *testing.T, w *nodetest.Node, dir, server string, neverUploads bool) (store *recordStore, hasRecord func() bool) {
	record := filepath.Join(dir, w.Machine().LogID(), "uploaders", server+".crashed")
	w.Stop()
	if err := errors.Join(os.MkdirAll(filepath.Dir(record), 0o700), os.WriteFile(record, []byte(`{"swept":0}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	store = &recordStore{Store: archive.NewFolder(nil, dir), neverUploads: neverUploads}
	w.Options.Archive, w.Options.ArchiveStore = fakeBucket(t), store
	w.Start()
	return store, func() bool {
		_, err := os.Stat(record)
		return err == nil
	}
}

// archivedSecret starts a node, and waits until dir has a payload of the subject customer:9.
func archivedSecret(t *testing.T, dir string) *nodetest.Node {
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Name("Secretia", "customer:9", 1)
	w.AwaitArchive()
	return w
}

// The other nodes stop waiting once a record is gone. A node that lags behind an erasure must therefore keep the record,
// because it may be removed before it completes that erasure.
func TestDeparture_LaggingNodeKeepsRecord(t *testing.T) {
	dir := t.TempDir()
	w := archivedSecret(t, dir)
	store, hasRecord := restartWithRecord(t, w, dir, "former", false /* neverUploads */)
	store.purgeFails.Store(true)
	erasure := w.Erase("customer:9")
	eventually.True(t, "the erasure to fail in the archive", func() bool { return w.Log.Contains("the purge has failed") })
	before := store.listings.Load()
	eventually.True(t, "the node to consider the record", func() bool {
		w.Parts().Archiver.EndLateUploads()
		return !hasRecord() || store.listings.Load() >= before+3
	})
	if !hasRecord() {
		t.Fatal("the node has deleted the record before it has applied the erasure to the archive")
	}
	store.purgeFails.Store(false)
	eventually.True(t, "the erasure to complete", func() bool {
		w.Parts().Archiver.EndLateUploads()
		return erasureOn(w, erasure.ID).Gone && !hasRecord()
	})
}

// A node may die while it rewrites a file of an earlier log. Its upload can arrive after that log is marked as erased.
func TestDeparture_RepeatsErasureInEarlierLog(t *testing.T) {
	sample.Long(t)
	dir := t.TempDir()
	old := archivedSecret(t, dir)
	old.Append(200) // seals the segment
	old.AwaitArchive()
	segment := filepath.Join(dir, old.Machine().LogID(), "log", "00000000000000000001.seg")
	old.Stop()
	inFlight, err := os.ReadFile(segment)
	if err != nil {
		t.Fatal(err)
	}
	w, _ := nodetest.Restore(t, "r1", dir)
	w.Stop()
	nodetest.Archiving(dir)(&w.Options)
	w.Start()
	w.AwaitArchive()
	adopt(t, w)
	erasure := w.Erase("customer:9")
	w.AwaitGone(erasure.ID, 1)

	_, hasRecord := restartWithRecord(t, w, dir, "former", false /* neverUploads */)
	if err := os.WriteFile(segment, inFlight, 0o600); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the erasure to complete again", func() bool {
		w.Parts().Archiver.EndLateUploads()
		return !hasRecord() && erasureOn(w, erasure.ID).Gone
	})
	if stored, err := os.ReadFile(segment); err != nil || string(stored) == string(inFlight) {
		t.Errorf("the late upload into the earlier log was not replaced (%v)", err)
	}
}

func TestDeparture_FailedListingKeepsWait(t *testing.T) {
	dir := t.TempDir()
	w := archivedSecret(t, dir)
	store, _ := restartWithRecord(t, w, dir, "former", false /* neverUploads */)
	var end time.Time
	eventually.True(t, "the node to notice the record", func() bool {
		end = w.Parts().Archiver.LateUploadsEnd()
		return !end.IsZero()
	})
	store.listFails.Store(true)
	eventually.True(t, "an erasure that the record does not affect to report the failure", func() bool {
		return strings.Contains(w.Parts().Archiver.ErasureStatus(0, true).Reason, "the listing has failed")
	})
	store.listFails.Store(false)
	before := store.listings.Load()
	eventually.True(t, "more listings", func() bool { return store.listings.Load() >= before+2 })
	if got := w.Parts().Archiver.LateUploadsEnd(); !got.Equal(end) {
		t.Errorf("after a failed listing, the wait ends at %v, want %v as before", got, end)
	}
}

// A server deletes the record of its own crashed run once no upload can arrive, even if it never uploads again.
func TestDeparture_OwnEarlierRun(t *testing.T) {
	dir := t.TempDir()
	w := archivedSecret(t, dir)
	server := w.Cluster().ServerIDs()[0]
	_, hasRecord := restartWithRecord(t, w, dir, server, true /* neverUploads */)
	eventually.True(t, "the node to delete its earlier record", func() bool { return !hasRecord() })
}
