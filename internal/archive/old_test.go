package archive_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/internal/archive"
	"cairn/internal/archive/archivetest"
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

// After a restore new events are stored first. The log can be read at once if the earlier log's directory has its events. Otherwise it can
// when all old segments are there.
func TestArchiver_NewEventsFirst(t *testing.T) {
	for name, c := range map[string]struct {
		earlier func(*archivetest.Log) // nil = it has no archive here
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
