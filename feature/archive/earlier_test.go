package archive_test

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// An erasure cleans the archive of an ancestor log, but only the events that both logs share. It does not modify a log that
// another cluster still uses.
func TestArchiver_EraseEarlier(t *testing.T) {
	for name, inUse := range map[string]bool{"a lost cluster": false, "a cluster that goes on": true} {
		t.Run(name, func(t *testing.T) {
			store := newRemote(t)
			old, own := archivetest.New(t), archivetest.New(t)
			own.ID, own.Continues = "0190a5b6-7c00-7000-8000-0000000000b2", []event.Ancestor{{Log: old.LogID(), Position: 80}}
			for _, n := range []*archivetest.Log{old, own} {
				n.Add(80, 1, "confidential")
			}
			for range 9 { // also creates recent files
				old.Add(1, 1, "later")
				_, err := newArchiver(old, store).Upload(t.Context())
				must(t, err)
			}
			own.Time = old.Time
			own.Add(20, 1, "own")
			a := newArchiver(own, store)
			_, err := a.Upload(t.Context())
			must(t, err)
			before := contents(t, store) // of the old log

			var erased []uint64
			for p := range uint64(85) {
				erased = append(erased, p+1)
			}
			own.Hide(func(p uint64) bool { return p <= 85 })
			must(t, errors.Join(own.Sync(own.Last()), own.Wipe(erased)))
			born := time.Unix(0, old.Time)
			if inUse {
				born = born.Add(-1)
			}
			store.calls = nil
			found, err := a.EraseEarlier(t.Context(), archivetest.Erasure(erased, 100), born)
			if must(t, err); len(found) != 1 || !errors.Is(found[0].Err, archive.ErrNotAdopted) || !maps.Equal(before, contents(t, store)) {
				t.Fatalf("before the adoption: got %+v after %q", found, store.calls)
			}
			archivetest.Adopt(t, store, own.ID)
			for try := range 2 {
				store.calls = nil
				found, err := a.EraseEarlier(t.Context(), archivetest.Erasure(erased, 100), born)
				must(t, err)
				if len(found) != 1 || found[0].Log != old.LogID() || found[0].Common != 80 || found[0].Last != old.Last() || errors.Is(found[0].Err, archive.ErrInUse) != inUse || !inUse && found[0].Err != nil {
					t.Fatalf("got %+v", found)
				}
				if stored := slices.ContainsFunc(store.calls, func(call string) bool { return strings.HasPrefix(call, "put ") }); stored == (inUse || try > 0) {
					t.Errorf("try %d: %q", try, store.calls)
				}
			}
			changed := false
			for name, is := range contents(t, store) {
				changed = changed || is != before[name]
				if !inUse && strings.Contains(is, "confidential") {
					t.Errorf("%s still has it", name)
				}
			}
			if changed == inUse {
				t.Errorf("the old archive was changed: %t", changed)
			}
			old.Hide(func(p uint64) bool { return p <= 80 && !inUse })
			if last := archivetest.Read(t, store, old); last != old.Last() {
				t.Errorf("the old archive ends at %d, want %d", last, old.Last())
			}
		})
	}
}

// The rewrite of an earlier log's file counts as an upload: the archiver records it if its outcome is unknown, and does not begin
// it after StopUploads.
func TestArchiver_EraseEarlierRecordsUploads(t *testing.T) {
	store, old, own := &delaying{remote: newRemote(t), purging: func() {}}, archivetest.New(t), archivetest.New(t)
	own.ID, own.Continues = restoredID, []event.Ancestor{{Log: old.LogID(), Position: 80}}
	for _, n := range []*archivetest.Log{old, own} {
		n.Add(80, 1, "confidential")
	}
	a := newArchiver(own, store)
	upload(t, newArchiver(old, store))
	upload(t, a)
	archivetest.Adopt(t, store, own.ID)
	remove(t, own, 5)
	store.hold = old.LogID() + "/"
	erase := func() error {
		found, err := a.EraseEarlier(t.Context(), archivetest.Erasure([]uint64{5}, 100), time.Unix(0, old.Time))
		if must(t, err); len(found) != 1 {
			t.Fatalf("got %+v, want one earlier log", found)
		}
		return found[0].Err
	}

	if err := erase(); !errors.Is(err, archive.ErrUnknown) {
		t.Fatalf("got %v, want an upload with an unknown outcome", err)
	}
	if a.LastCutOff().IsZero() {
		t.Error("the upload with an unknown outcome was not recorded")
	}

	clear(store.late)
	a.StopUploads()
	if err := erase(); err == nil || len(store.late) > 0 {
		t.Errorf("after StopUploads, got %d uploads and the error %v, want an error and no upload", len(store.late), err)
	}
}

// The rewrite of an earlier log's file for one erasure arrives late, and brings back the payload of the next erasure.
func TestArchiver_EraseEarlierAwaitsOwnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, old, own := &delaying{remote: newRemote(t), purging: func() {}}, archivetest.New(t), archivetest.New(t)
		own.ID, own.Continues = restoredID, []event.Ancestor{{Log: old.LogID(), Position: 6}}
		for _, n := range []*archivetest.Log{old, own} {
			n.Add(5, 1, "first")
			n.Add(1, 1, "second")
		}
		a := newArchiver(own, store)
		upload(t, newArchiver(old, store))
		upload(t, a)
		archivetest.Adopt(t, store, own.ID)
		erase := func(through uint64, positions ...uint64) error {
			remove(t, own, positions...)
			found, err := a.EraseEarlier(t.Context(), archivetest.Erasure(positions, through), time.Unix(0, old.Time))
			if must(t, err); len(found) != 1 {
				t.Fatalf("got %+v, want one earlier log", found)
			}
			return found[0].Err
		}

		store.hold = old.LogID() + "/"
		if err := erase(100, 5); !errors.Is(err, archive.ErrUnknown) {
			t.Fatalf("got %v, want an upload with an unknown outcome", err)
		}
		store.hold = ""
		if err := erase(101, 5, 6); !errors.As(err, new(*archive.LateError)) {
			t.Fatalf("while that upload may still arrive: got %v, want a *LateError", err)
		}
		for name, late := range store.late {
			must(t, store.Put(t.Context(), name, bytes.NewReader(late), false))
		}
		time.Sleep(16 * time.Minute)
		must(t, erase(101, 5, 6))
		for name, content := range contents(t, store.remote) {
			if strings.HasPrefix(name, old.LogID()) && strings.Contains(content, "second") {
				t.Errorf("%s has the erased payload after the erasure has completed", name)
			}
		}
	})
}

// The archived state of a log that is still in use may contain rows derived from wiped payloads. The erasure removes those rows
// before it completes.
func TestArchiver_EraseEarlierRowsInUse(t *testing.T) {
	store, old, own := newRemote(t), archivetest.New(t), archivetest.New(t)
	own.ID, own.Continues = restoredID, []event.Ancestor{{Log: old.LogID(), Position: 80}}
	for _, n := range []*archivetest.Log{old, own} {
		n.Add(100, 1, "a")
		n.Hide(func(p uint64) bool { return p == 5 })
		must(t, errors.Join(n.Sync(n.Last()), n.Wipe([]uint64{5})))
	}
	other, a := newArchiver(old, store), newArchiver(own, store)
	upload(t, other)
	storeState(t, other, 0, "index", "row")
	found, err := a.EraseEarlier(t.Context(), archivetest.Erasure([]uint64{5}, 200), time.Time{})
	if must(t, err); !errors.Is(found[0].Err, archive.ErrNotAdopted) || len(stateTexts(t, store)) != 2 {
		t.Fatalf("before the adoption: got %+v and %q", found, stateTexts(t, store))
	}
	archivetest.Adopt(t, store, own.ID)
	for _, c := range []struct {
		erased uint64
		want   []string
	}{{101, []string{"index", "row"}}, {6, []string{"index", "row"}}, {5, []string{"index"}}} {
		found, err := a.EraseEarlier(t.Context(), archivetest.Erasure([]uint64{c.erased}, 200), time.Time{})
		must(t, err)
		if got := stateTexts(t, store); len(found) != 1 || (found[0].Err != nil) != (c.erased == 6) || !slices.Equal(got, c.want) {
			t.Errorf("position %d: got %+v and %q, want %q", c.erased, found, got, c.want)
		}
	}
}

// An erasure reports payloads in the directory of a restored copy, but does not modify that directory.
func TestArchiver_EraseFindsALaterLog(t *testing.T) {
	store, own, later := newRemote(t), archivetest.New(t), archivetest.New(t)
	later.ID, later.Continues = restoredID, []event.Ancestor{{Log: own.LogID(), Position: 80}}
	for _, n := range []*archivetest.Log{own, later} {
		n.Add(100, 1, "a")
	}
	a, other := newArchiver(own, store), newArchiver(later, store)
	upload(t, a)
	upload(t, other)
	remove(t, own, 90)
	search := func(erasure archive.Removal) []archive.Earlier {
		found, err := a.EraseEarlier(t.Context(), erasure, time.Time{})
		must(t, err)
		return found
	}
	if found := search(archivetest.Erasure([]uint64{79}, 80)); len(found) > 0 {
		t.Errorf("the later log has that erasure itself, but got %+v", found)
	}
	store.calls = nil
	if found := search(archivetest.Erasure([]uint64{90}, 100)); len(found) != 1 || found[0].Place != other.Place() || !errors.Is(found[0].Err, archive.ErrInUse) {
		t.Errorf("got %+v", found)
	}
	if slices.ContainsFunc(store.calls, func(call string) bool { return strings.HasPrefix(call, "put ") }) {
		t.Errorf("files were changed: %q", store.calls)
	}
	must(t, store.mem.RemoveAll("/mnt/"+restoredID))
	if found := search(archivetest.Erasure([]uint64{90}, 100)); len(found) > 0 {
		t.Errorf("its directory is deleted, but got %+v", found)
	}
}
