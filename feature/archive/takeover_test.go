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

// A copy of a machine stores its own events while the real one is idle. The real one notices that at its next
// upload. What the copy has stored stays, and both logs are complete.
func TestArchiver_ACopyTakesOver(t *testing.T) {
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

	late := archivetest.New(t) // a copy that finds other events from the start
	late.Add(90, 1, "a")
	late.Time += 2
	late.Add(200, 1, "d")
	if _, err := newArchiver(late, store).Upload(t.Context()); !errors.Is(err, archive.ErrHistory) || !strings.Contains(err.Error(), "machine is a clone") {
		t.Errorf("got %v", err)
	}
}

// If somebody has deleted the archive, the next upload stores it again, and says so.
func TestArchiver_UploadFindsItDeleted(t *testing.T) {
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

// The real cluster takes its directory back from a copy of a machine. An erasure in the copy then changes nothing there, although the
// copy has not uploaded since.
func TestArchiver_ACopyErases(t *testing.T) {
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
