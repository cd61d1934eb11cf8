package archive_test

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// pack compresses the log's sealed segments.
func pack(t *testing.T, n *archivetest.Log) {
	t.Helper()
	must(t, n.Sync(n.Last()))
	for _, name := range n.Unpacked(n.Last()) {
		_, err := n.Pack(t.Context(), name, nil)
		must(t, err)
	}
}

// remove removes the payloads of some events from the log.
func remove(t *testing.T, n *archivetest.Log, gone ...uint64) {
	t.Helper()
	n.Hide(func(p uint64) bool { return slices.Contains(gone, p) })
	must(t, errors.Join(n.Sync(n.Last()), n.Wipe(gone)))
}

// finished returns the total size and the uncompressed contents of the sealed segments in a store.
func finished(t *testing.T, store *remote) (size int64, text string) {
	t.Helper()
	mem := eventlog.Unpacked(store.mem)
	dir := "/mnt/" + archivetest.ID + "/log"
	names, err := mem.List(dir)
	must(t, err)
	for _, name := range names {
		st, err := store.mem.Stat(dir + "/" + name)
		must(t, err)
		size += st.Size()
		f, err := mem.Open(dir + "/" + name)
		must(t, err)
		segment, err := f.Stat()
		must(t, err)
		b := make([]byte, segment.Size())
		_, err = f.ReadAt(b, 0)
		must(t, errors.Join(err, f.Close()))
		text += string(b)
	}
	return size, text
}

func upload(t *testing.T, a *archive.Archiver) {
	t.Helper()
	_, err := a.Upload(t.Context())
	must(t, err)
}

// Compressed segments replace the archived ones once. A node that takes over does not upload them again, whether or not its own
// are compressed, unless they are corrupt.
func TestArchiver_Packs(t *testing.T) {
	n, other, store := archivetest.New(t), archivetest.New(t), newRemote(t)
	for _, log := range []*archivetest.Log{n, other} {
		log.Add(200, 1, "a")
	}
	a := newArchiver(n, store)
	upload(t, a)
	before, _ := finished(t, store)
	pack(t, n)
	upload(t, a)
	after, _ := finished(t, store)
	if after > before*3/4 {
		t.Errorf("%d bytes, and %d before the segments were packed", after, before)
	}
	if last := archivetest.Read(t, store, n); last != n.Last() {
		t.Errorf("it ends at %d", last)
	}
	segments, _, err := n.Sealed()
	must(t, err)
	for i, log := range []*archivetest.Log{n, other} {
		name := []string{"the same node", "one with whole segments"}[i]
		store.calls = nil
		next := newArchiver(log, store)
		upload(t, next)
		if puts := slices.DeleteFunc(store.calls, func(call string) bool { return !strings.HasSuffix(call, ".seg") }); len(puts) > 0 {
			t.Errorf("%s: %q", name, puts)
		}
		file := archivetest.ID + "/log/" + segments[3].Name
		whole, err := store.Get(t.Context(), file, 0, 1<<30)
		must(t, err)
		must(t, store.Folder.Put(t.Context(), file, strings.NewReader(string(whole[:len(whole)-7])), false))
		if complete, err := next.Complete(t.Context()); complete || err != nil {
			t.Errorf("%s: a damaged file counts as complete: %v", name, err)
		}
		upload(t, next)
		if last := archivetest.Read(t, store, n); last != n.Last() {
			t.Errorf("%s: the archive ends at %d", name, last)
		}
	}
	// A diverged history is still detected.
	foreign := archivetest.New(t)
	foreign.Add(100, 1, "a")
	foreign.Time++
	foreign.Add(200, 1, "a")
	pack(t, foreign)
	if _, err := newArchiver(foreign, store).Upload(t.Context()); !errors.Is(err, archive.ErrHistory) {
		t.Errorf("another history: %v", err)
	}
}

// A reader keeps working while a node replaces the archive's segments with compressed ones.
func TestDir_FilesAreReplaced(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	n.Add(300, 1, "a")
	a := newArchiver(n, store)
	upload(t, a)
	d, err := archive.Open(t.Context(), store, archivetest.ID)
	must(t, err)
	log, err := eventlog.Open(eventlog.Options{FS: d, Dir: d.PathJoin(d.Path(), "log"), Through: n.Last()})
	must(t, err)
	defer log.Close()
	got, want := log.Scan(1), n.Scan(1)
	defer got.Close()
	defer want.Close()
	for p := range n.Last() {
		if !got.Next() || !want.Next() || !bytes.Equal(got.Header(), want.Header()) {
			t.Fatalf("position %d: %v, %v", p+1, got.Err(), want.Err())
		}
		if p == 5 { // one file is open, and the listing becomes stale
			pack(t, n)
			upload(t, a)
		}
	}
	for _, base := range d.Finished {
		if _, err := eventlog.VerifySegment(d, d.PathJoin(d.Path(), "log", eventlog.SegmentName(base))); err != nil {
			t.Error(err)
		}
	}
}

// Deleted payloads are removed from compressed segments, uncompressed segments and recent files. Unaffected files are not
// uploaded again.
func TestArchiver_RemoveDeleted(t *testing.T) {
	for _, packs := range []bool{true, false} {
		n, store := archivetest.New(t), newRemote(t)
		a := newArchiver(n, store)
		var gone []uint64
		for i := range 70 {
			text := "living"
			if i == 3 || i == 20 || i == 69 {
				text, gone = "secret", append(gone, uint64(i+1))
			}
			n.Add(1, 1, text)
			upload(t, a)
		}
		if packs {
			pack(t, n)
			upload(t, a)
		}
		deleted := (*positions.Set)(nil).With(gone)
		other, before := archivetest.New(t), contents(t, store)
		other.Add(70, 1, "other")
		err := newArchiver(other, store).Remove(t.Context(), archive.Removal{Events: deleted, Through: 100})
		if !errors.Is(err, archive.ErrHistory) || !maps.Equal(before, contents(t, store)) {
			t.Errorf("a node with another history has changed the archive, or was not refused: %v", err)
		}
		remove(t, n, gone...)
		upload(t, a)
		store.calls = nil
		must(t, a.Remove(t.Context(), archive.Removal{Events: deleted, Through: 100}))
		if _, text := finished(t, store); strings.Contains(text, "secret") || !strings.Contains(text, "living") || hasText(t, store, "secret") {
			t.Errorf("packs = %t: the archive still has them", packs)
		}
		puts := func() int {
			return len(slices.DeleteFunc(slices.Clone(store.calls), func(call string) bool { return !strings.HasPrefix(call, "put") }))
		}
		if puts() == 0 || puts() > len(gone) {
			t.Errorf("packs = %t: %q", packs, store.calls)
		}
		store.calls = nil
		must(t, a.Remove(t.Context(), archive.Removal{Events: deleted, Through: 100}))
		upload(t, a)
		if puts() > 0 {
			t.Errorf("packs = %t: again: %q", packs, store.calls)
		}
		if last := archivetest.Read(t, store, n); last != n.Last() {
			t.Errorf("packs = %t: it ends at %d", packs, last)
		}
	}
}

// An erasure cleans the compressed segments of an ancestor log, and they stay compressed.
func TestArchiver_EraseEarlierPacked(t *testing.T) {
	store := newRemote(t)
	old, own := archivetest.New(t), archivetest.New(t)
	own.ID, own.Continues = "0190a5b6-7c00-7000-8000-0000000000b2", []event.Ancestor{{Log: old.LogID(), Position: 80}}
	for _, n := range []*archivetest.Log{old, own} {
		n.Add(80, 1, "confidential")
	}
	pack(t, old)
	upload(t, newArchiver(old, store))
	before, _ := finished(t, store)
	a := newArchiver(own, store)
	upload(t, a)
	var erased []uint64
	for p := range uint64(80) {
		erased = append(erased, p+1)
	}
	remove(t, own, erased...)
	archivetest.Adopt(t, store, own.ID)
	found, err := a.EraseEarlier(t.Context(), archivetest.Erasure(erased, 100), time.Unix(0, old.Time))
	must(t, err)
	if len(found) != 1 || found[0].Err != nil {
		t.Fatalf("got %+v", found)
	}
	if after, text := finished(t, store); strings.Contains(text, "confidential") || after > before {
		t.Errorf("%d bytes, and %d before, or it still has them", after, before)
	}
	old.Hide(func(uint64) bool { return true })
	if last := archivetest.Read(t, store, old); last != old.Last() {
		t.Errorf("it ends at %d", last)
	}
}
