package archive_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

const restoredID = "0190a5b6-7c00-7000-8000-0000000000b2"

// puts returns the files that were stored since the last call.
func (r *remote) puts() (names []string) {
	for _, call := range r.calls {
		if name, ok := strings.CutPrefix(call, "put "); ok {
			names = append(names, name)
		}
	}
	r.calls = nil
	return names
}

// After a restore, new events are uploaded first. The log is readable immediately if the ancestor log's directory has the old
// events, and otherwise once all old segments are uploaded.
func TestArchiver_NewEventsFirst(t *testing.T) {
	for name, c := range map[string]struct {
		earlier func(*archivetest.Log) // nil if the ancestor log is not in this archive
		borrows bool
	}{
		"the same events": {func(n *archivetest.Log) { n.Add(100, 1, "a") }, true},
		"another history": {func(n *archivetest.Log) { n.Add(100, 1, "b") }, false},
		"another place":   {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			store, own := newRemote(t), archivetest.New(t)
			if c.earlier != nil {
				earlier := archivetest.New(t)
				c.earlier(earlier)
				upload(t, newArchiver(earlier, store))
			}
			own.ID, own.Continues = restoredID, []event.Ancestor{{Log: archivetest.ID, Position: 100}}
			own.Add(100, 1, "a")
			old, _, err := own.Sealed()
			must(t, err)
			a := newArchiver(own, store)
			store.puts()
			for round := 1; ; round++ {
				own.Add(1, 1, "new")
				upload(t, a)
				stored := store.puts()
				if len(stored) == 0 || slices.ContainsFunc(stored, func(name string) bool {
					return name <= restoredID+"/log/"+old[len(old)-1].Name && strings.Contains(name, "/log/")
				}) {
					t.Fatalf("round %d: the upload of a new event stored %q", round, stored)
				}
				if c.borrows && archivetest.ReadDir(t, store, restoredID, own) != own.Last() {
					t.Fatalf("round %d: the archive can't be read right after the upload", round)
				}
				backlog, err := a.StoreOld(t.Context(), time.Time{})
				must(t, err)
				store.puts()
				if backlog.Restorable != (c.borrows || backlog.Done) || backlog.Done != (round == len(old)) {
					t.Fatalf("round %d of %d: %+v", round, len(old), backlog)
				}
				if backlog.Restorable {
					if last := archivetest.ReadDir(t, store, restoredID, own); last != own.Last() {
						t.Fatalf("round %d: the archive ends at %d, want %d", round, last, own.Last())
					}
				}
				if backlog.Done {
					break
				}
			}
			must(t, store.mem.RemoveAll("/mnt/"+archivetest.ID))
			if last := archivetest.ReadDir(t, store, restoredID, own); last != own.Last() {
				t.Errorf("without the earlier log the archive ends at %d, want %d", last, own.Last())
			}
			for _, who := range []string{"this node", "the next one, if this one ends just before"} {
				if _, err := store.Get(t.Context(), restoredID+"/borrowed", 0, 100); err == nil {
					t.Errorf("%s: it still borrows segments", who)
				}
				must(t, store.Put(t.Context(), restoredID+"/borrowed", strings.NewReader("{}"), false))
				a = newArchiver(own, store)
				upload(t, a)
				_, err := a.StoreOld(t.Context(), time.Time{})
				must(t, err)
			}
			if _, err := newArchiver(own, store).StoreOld(t.Context(), time.Time{}); !errors.Is(err, archive.ErrNotRead) {
				t.Errorf("before an upload: %v", err)
			}
		})
	}
}

// slowFirst is a store that blocks the upload of the first segment until arrive is closed.
type slowFirst struct {
	archive.Store
	sent, arrive chan struct{}
	begun        atomic.Bool
}

func (s *slowFirst) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if !strings.HasSuffix(name, "/log/00000000000000000001.seg") || s.begun.Swap(true) {
		return s.Store.Put(ctx, name, data, fresh)
	}
	var b bytes.Buffer
	_, err := data.WriteTo(&b)
	close(s.sent)
	<-s.arrive
	return errors.Join(err, s.Store.Put(ctx, name, bytes.NewReader(b.Bytes()), fresh))
}

// storingOld returns an archiver whose upload of the first old segment is blocked. arrive unblocks it and returns the result of
// StoreOld.
func storingOld(t *testing.T, store *remote) (n *archivetest.Log, a *archive.Archiver, arrive func() (archive.Backlog, error)) {
	n = archivetest.New(t)
	n.Continues = []event.Ancestor{{Log: restoredID, Position: 100}}
	n.Add(1, 1, "secret")
	n.Add(100, 1, "a")
	slow := &slowFirst{Store: store.Folder, sent: make(chan struct{}), arrive: make(chan struct{})}
	a = newArchiver(n, slow)
	upload(t, a)
	var backlog archive.Backlog
	ended := make(chan error, 1)
	go func() {
		var err error
		backlog, err = a.StoreOld(t.Context(), time.Now().Add(time.Hour))
		ended <- err
	}()
	<-slow.sent
	return n, a, func() (archive.Backlog, error) {
		close(slow.arrive)
		err := <-ended
		return backlog, err
	}
}

// New events do not wait for an in-flight upload of an old segment. An erasure does, because the segment may contain its
// payloads.
func TestArchiver_ErasureWaitsForOld(t *testing.T) {
	store := newRemote(t)
	n, a, arrive := storingOld(t, store)
	remove(t, n, 1)
	erased := make(chan error, 1)
	go func() { erased <- a.Remove(t.Context(), archivetest.Erasure([]uint64{1}, 200)) }()
	for range 20 {
		n.Add(1, 1, "new")
		upload(t, a)
	}
	if len(erased) > 0 || a.Restorable() {
		t.Error("the erasure is done, or the log counts as restorable, before the segment has arrived")
	}
	_, err := arrive()
	must(t, errors.Join(err, <-erased))
	if last := archivetest.Read(t, store, n); last != n.Last() || hasText(t, store, "secret") || !a.Restorable() {
		t.Errorf("the archive ends at %d of %d, or has the erased text, or does not count as restorable", last, n.Last())
	}
}

// If Upload finds the archive deleted while an old segment is in flight, StoreOld fails instead of using its stale listing.
func TestArchiver_DeletedDuringStoreOld(t *testing.T) {
	store := newRemote(t)
	n, a, arrive := storingOld(t, store)
	must(t, store.mem.RemoveAll("/mnt/"+archivetest.ID))
	upload(t, a)
	if backlog, err := arrive(); !errors.Is(err, archive.ErrNotRead) || backlog.Restorable {
		t.Fatalf("%+v, %v", backlog, err)
	}
	backlog, err := a.StoreOld(t.Context(), time.Now().Add(time.Hour))
	if must(t, err); !backlog.Done || archivetest.Read(t, store, n) != n.Last() {
		t.Errorf("the next call: %+v", backlog)
	}
}
