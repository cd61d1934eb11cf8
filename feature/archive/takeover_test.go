package archive_test

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// A clone uploads diverging events while the original is idle. The original detects this at its next upload and moves to another
// directory, so both histories stay complete.
func TestArchiver_CloneTakesOver(t *testing.T) {
	store := newRemote(t)
	upload := func(a *archive.Archiver, n *archivetest.Log) {
		t.Helper()
		if position, err := a.Upload(t.Context()); err != nil || position != n.Last() {
			t.Fatalf("stored up to %d, want %d: %v", position, n.Last(), err)
		}
	}
	real, copied := archivetest.New(t), archivetest.New(t)
	for _, n := range []*archivetest.Log{real, copied} {
		n.Add(90, 1, "a")
	}
	own := newArchiver(real, store)
	upload(own, real)
	other := newArchiver(copied, store)
	copied.Time++
	copied.Add(30, 1, "b")
	upload(other, copied)
	theirs := contents(t, store)

	real.Add(3, 1, "c")
	upload(own, real)
	if !maps.Equal(theirs, contents(t, store)) {
		t.Error("what the copy has stored was changed")
	}
	if notice := own.Notice(); !strings.Contains(notice, "copy of a machine") || !strings.Contains(notice, own.Place()) {
		t.Errorf("the notice is %q", notice)
	}
	if notice := other.Notice(); notice != "" || !strings.HasSuffix(other.Place(), archivetest.ID) {
		t.Errorf("the copy is in %s: %s", other.Place(), notice)
	}
	for range 20 {
		real.Add(2, 1, "c")
		upload(own, real)
		copied.Add(1, 1, "b")
		upload(other, copied)
	}
	again := newArchiver(real, store) // after a restart, or another node of the same cluster
	upload(again, real)
	if again.Place() != own.Place() {
		t.Errorf("it goes on in %s, not in %s", again.Place(), own.Place())
	}
	last := archivetest.Read(t, store, copied)
	if dir := own.Place()[strings.LastIndexByte(own.Place(), '/')+1:]; last != copied.Last() || archivetest.ReadDir(t, store, dir, real) != real.Last() {
		t.Errorf("the archives end at %d and %d", last, archivetest.ReadDir(t, store, dir, real))
	}

	real.Hide(func(p uint64) bool { return p == 7 })
	must(t, errors.Join(real.Sync(real.Last()), real.Wipe([]uint64{7})))
	must(t, own.Remove(t.Context(), archivetest.Erasure([]uint64{7}, 100)))
	found, err := own.EraseEarlier(t.Context(), archivetest.Erasure([]uint64{7}, 1000), time.Time{})
	if must(t, err); len(found) != 1 || found[0].Place != other.Place() || found[0].Common != 90 || !errors.Is(found[0].Err, archive.ErrInUse) {
		t.Errorf("an erasure finds %+v", found)
	}

	late := archivetest.New(t) // a clone that has already diverged at its first upload
	late.Add(90, 1, "a")
	late.Time += 2
	late.Add(200, 1, "d")
	if _, err := newArchiver(late, store).Upload(t.Context()); !errors.Is(err, archive.ErrHistory) || !strings.Contains(err.Error(), "machine is a clone") {
		t.Errorf("got %v", err)
	}
}

// If the archive was deleted, the next upload recreates it and logs a warning.
func TestArchiver_UploadRecreatesDeletedArchive(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	var said bytes.Buffer
	a := newArchiver(n, store)
	a.Logger = slog.New(slog.NewTextHandler(&said, nil))
	for range 2 {
		n.Add(40, 1, "a")
		_, err := a.Upload(t.Context())
		must(t, err)
		if last := archivetest.Read(t, store, n); last != n.Last() {
			t.Errorf("it ends at %d, want %d", last, n.Last())
		}
		must(t, store.mem.RemoveAll("/mnt/"+archivetest.ID))
	}
	if got := strings.Count(said.String(), "files of the archive are missing"); got != 1 {
		t.Errorf("it says so %d times: %s", got, said.String())
	}
}

// After the original cluster reclaims its directory from a clone, an erasure in the clone does not modify it, even before the
// clone's next upload.
func TestArchiver_CloneErasureLeavesOriginal(t *testing.T) {
	store, real, copied := newRemote(t), archivetest.New(t), archivetest.New(t)
	for _, n := range []*archivetest.Log{real, copied} {
		n.Add(90, 1, "a")
	}
	own, other := newArchiver(real, store), newArchiver(copied, store)
	upload(t, own)
	upload(t, other)
	real.Add(3, 1, "b")
	upload(t, own)
	before := contents(t, store)

	copied.Time++
	copied.Add(1, 1, "the erasure")
	remove(t, copied, 7)
	must(t, other.Remove(t.Context(), archivetest.Erasure([]uint64{7}, 91)))
	if !maps.Equal(before, contents(t, store)) {
		t.Error("the archive of the real cluster was changed")
	}
}
