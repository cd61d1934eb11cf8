package archive_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	eventlog "cairn/log"
)

// rewrite applies change to each of the log's event files in the store.
func rewrite(t *testing.T, store *remote, change func(b []byte, finished bool)) {
	t.Helper()
	for _, dir := range []string{"/log/", "/recent/"} {
		files, err := store.List(t.Context(), archivetest.ID+dir)
		must(t, err)
		for _, f := range files {
			was, err := store.Get(t.Context(), f.Name, 0, f.Size)
			must(t, err)
			b := slices.Clone(was)
			if change(b, dir == "/log/"); !bytes.Equal(b, was) {
				must(t, store.Folder.Put(t.Context(), f.Name, bytes.NewReader(b), false))
			}
		}
	}
}

// wipeStored overwrites payloads in the store, as an erasure in another cluster would.
func wipeStored(t *testing.T, store *remote, positions ...uint64) {
	t.Helper()
	rewrite(t, store, func(b []byte, finished bool) {
		_, err := eventlog.WipeCopy("the file", b, finished, func(p uint64, _ []byte) bool { return slices.Contains(positions, p) })
		must(t, err)
	})
}

// audit runs Audit with an expired deadline and reports whether the archive is complete.
func audit(t *testing.T, a *archive.Archiver) bool {
	t.Helper()
	must(t, a.Audit(t.Context(), time.Time{}))
	complete, err := a.Complete(t.Context())
	must(t, err)
	return complete
}

// An audit detects files that lost data without changing size, and the archiver uploads them again.
func TestArchiver_StoresWhatWasLost(t *testing.T) {
	const erasedByCopy = `{"format":3,"log":"` + archivetest.ID + `","erased":{"` + restoredID + `":120}}`
	for name, lose := range map[string]func(*testing.T, *remote) (restart bool){
		"wiped in an old segment": func(t *testing.T, store *remote) bool { wipeStored(t, store, 2); return false },
		"wiped in a recent file":  func(t *testing.T, store *remote) bool { wipeStored(t, store, 101); return false },
		"a byte": func(t *testing.T, store *remote) bool {
			rewrite(t, store, func(b []byte, _ bool) { copy(b, bytes.Replace(b, []byte("the first"), []byte("the worst"), 1)) })
			return false
		},
		"wiped by a copy while the node was down": func(t *testing.T, store *remote) bool {
			wipeStored(t, store, 2)
			must(t, store.Put(t.Context(), archivetest.ID+"/BACKUP", bytes.NewReader([]byte(erasedByCopy)), false))
			return true
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, store := archivetest.New(t), newRemote(t)
			n.Add(1, 1, "the first")
			n.Add(100, 1, "a")
			a := newArchiver(n, store)
			if upload(t, a); !audit(t, a) {
				t.Fatal("it is not complete at first")
			}
			if lose(t, store) {
				a = newArchiver(n, store)
				upload(t, a)
			}
			told := false
			if a.Missing = func() { told = true }; audit(t, a) || !told {
				t.Fatalf("the loss is not noticed; told: %t", told)
			}
			if upload(t, a); !audit(t, a) || archivetest.Read(t, store, n) != n.Last() {
				t.Error("it is not complete again")
			}
			if b, err := store.Get(t.Context(), archivetest.ID+"/BACKUP", 0, 1000); err != nil || bytes.Contains(b, []byte("erased")) {
				t.Errorf("BACKUP is %s, %v", b, err)
			}
		})
	}
}

// An audit does not restore payloads that another node erased from the archive, even if this node still has them.
func TestArchiver_AuditKeepsErasures(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	n.Add(100, 1, "a")
	a := newArchiver(n, store)
	a.Removed = func(p uint64) bool { return p == 2 }
	upload(t, a)
	audit(t, a)
	if wipeStored(t, store, 2); !audit(t, a) {
		t.Error("the erased payload counts as lost")
	}
}

// A restore from an older backup undoes a deletion. The new log may borrow only those segments of the ancestor log that precede
// the wiped payloads.
func TestArchiver_BorrowsNoWipedFiles(t *testing.T) {
	store, earlier, own := newRemote(t), archivetest.New(t), archivetest.New(t)
	earlier.Add(110, 1, "a")
	upload(t, newArchiver(earlier, store))
	wipeStored(t, store, 50)
	own.ID, own.Continues = restoredID, []event.Ancestor{{Log: archivetest.ID, Position: 100}}
	own.Add(100, 1, "a")
	own.Add(1, 1, "new")
	a := newArchiver(own, store)
	upload(t, a)
	var backlog archive.Backlog
	for !backlog.Restorable {
		var err error
		backlog, err = a.StoreOld(t.Context(), time.Time{})
		must(t, err)
	}
	if backlog.Done || archivetest.ReadDir(t, store, restoredID, own) != own.Last() {
		t.Errorf("nothing is borrowed, or the archive is too short: %+v", backlog)
	}
}

// A late upload brings back the very files that an audit has accepted before an erasure. The next audit replaces them, and
// retries until their old versions are gone too.
func TestArchiver_AuditRemovesErasedPayloads(t *testing.T) {
	n, store := archivetest.New(t), &locking{remote: newRemote(t)}
	n.Add(1, 1, "secret")
	n.Add(99, 1, "a")
	n.Add(1, 1, "secret")
	a := newArchiver(n, store)
	swept := uint64(0)
	a.Swept = func() uint64 { return swept }
	a.Erased = func(through uint64) []uint64 { return map[uint64][]uint64{102: {1, 101}}[through] }
	a.Removed = func(position uint64) bool { return position == 1 || position == 101 }
	upload(t, a)
	later := time.Now().Add(time.Hour)
	must(t, a.Audit(t.Context(), later))
	early := contents(t, store.remote)

	remove(t, n, 1, 101)
	for _, node := range []*archive.Archiver{newArchiver(n, store), a} { // another node replaces the files first
		must(t, node.Remove(t.Context(), archivetest.Erasure([]uint64{1, 101}, 102)))
	}
	upload(t, a)
	swept = 102
	for name, data := range early {
		must(t, store.Put(t.Context(), name, strings.NewReader(data), false))
	}
	if !hasText(t, store.remote, "secret") {
		t.Fatal("the payloads have not returned")
	}

	store.locked = true
	for range 2 {
		if err := a.Audit(t.Context(), later); !errors.Is(err, archive.ErrUnerased) || hasText(t, store.remote, "secret") {
			t.Fatalf("the audit returned %v, want it to replace the files and report their old versions", err)
		}
	}
	store.locked = false
	if must(t, a.Audit(t.Context(), later)); !audit(t, a) {
		t.Error("the archive is not complete afterwards")
	}
}

// locking is a store that may keep old versions of files. Like a bucket, it identifies a file by its contents.
type locking struct {
	*remote
	locked bool
}

func (s *locking) List(ctx context.Context, dir string) ([]archive.File, error) {
	files, err := s.remote.List(ctx, dir)
	for i, f := range files {
		if b, err := s.Get(ctx, f.Name, 0, f.Size); err == nil {
			files[i] = archive.File{Name: f.Name, Size: f.Size, MD5: fmt.Sprintf("%x", md5.Sum(b))}
		}
	}
	return files, err
}

func (s *locking) GetSame(ctx context.Context, f archive.File, offset, size int64) ([]byte, error) {
	return s.Get(ctx, f.Name, offset, size)
}

func (s *locking) Purge(context.Context, string, func(string) bool) error {
	if s.locked {
		return &archive.LockedError{}
	}
	return nil
}
