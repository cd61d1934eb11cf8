package archive_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/internal/positions"
	"cairn/snapshot"
)

// stateOf returns a state with one file for each text. Texts that start with "row" are marked as containing rows.
func stateOf(t *testing.T, reach, wiped uint64, texts ...string) (*archive.State, func(string) (vfs.File, error)) {
	s, mem := &archive.State{Log: archivetest.ID, Position: reach, Reach: reach, Wiped: wiped}, vfs.NewMem()
	for i, text := range texts {
		file := snapshot.File{Name: fmt.Sprintf("%d.sst", i), Size: int64(len(text)), Hash: fmt.Sprintf("%x", sha256.Sum256([]byte(text)))}
		must(t, snapshot.ReplaceFile(mem, "/"+file.Name, []byte(text)))
		s.Files = append(s.Files, archive.StateFile{File: file, Rows: strings.HasPrefix(text, "row")})
	}
	return s, func(name string) (vfs.File, error) { return mem.Open("/" + name) }
}

func storeState(t *testing.T, a *archive.Archiver, wiped uint64, texts ...string) {
	t.Helper()
	s, open := stateOf(t, 10, wiped, texts...)
	if done, err := a.StoreState(t.Context(), s, open, time.Now().Add(time.Hour)); !done || err != nil {
		t.Fatalf("done is %t, %v", done, err)
	}
}

// stateTexts returns the contents of all files of states, sorted.
func stateTexts(t *testing.T, store archive.Store) (texts []string) {
	files, err := store.List(t.Context(), archivetest.ID+"/state/")
	must(t, err)
	for _, f := range files {
		b, err := store.Get(t.Context(), f.Name, 0, 1<<20)
		must(t, err)
		if len(b) > 0 && strings.HasSuffix(f.Name, ".sst") {
			texts = append(texts, string(b))
		}
	}
	slices.Sort(texts)
	return texts
}

func readState(t *testing.T, store archive.Store) (texts []string, err error) {
	d, err := archive.Open(t.Context(), store, archivetest.ID)
	must(t, err)
	s, err := d.State()
	if s == nil {
		return nil, err
	}
	for _, f := range s.Files {
		b, err := io.ReadAll(d.ReadState(f))
		must(t, err)
		texts = append(texts, string(b))
	}
	return texts, nil
}

// A state replaces the previous one only after all its files and events are archived. Files that both share are not uploaded
// again.
func TestArchiver_StoreState(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	n.Add(10, 1, "a")
	upload(t, a)
	first, second := []string{"index 1", "index 2", "row 1", ""}, []string{"index 1", "index 3", "row 1", "row 2"}
	storeState(t, a, 0, first...)
	n.Add(1, 1, "a")
	store.puts()
	s, open := stateOf(t, 11, 0, second...)
	for i, want := range []int{1, 1, 0} {
		done, err := a.StoreState(t.Context(), s, open, time.Time{})
		got, rerr := readState(t, store)
		if stored := store.puts(); done || err != nil || rerr != nil || len(stored) != want || !slices.Equal(got, first) {
			t.Fatalf("step %d: done is %t, it stored %q, and the state is %q: %v, %v", i, done, stored, got, err, rerr)
		}
	}
	upload(t, a)
	done, err := a.StoreState(t.Context(), s, open, time.Time{})
	if got, rerr := readState(t, store); !done || err != nil || rerr != nil || !slices.Equal(got, second) || !slices.Equal(stateTexts(t, store), second) {
		t.Errorf("done is %t, and the state is %q of %q: %v, %v", done, got, stateTexts(t, store), err, rerr)
	}
	s, open = stateOf(t, 11, 0, "index 4")
	s.Files[0].Hash = strings.Repeat("0", 64)
	if _, err := a.StoreState(t.Context(), s, open, time.Time{}); err == nil || !slices.Equal(stateTexts(t, store), second) {
		t.Errorf("a damaged file: %v, and there are %q", err, stateTexts(t, store))
	}
}

// With an invalid manifest, readers get ErrState and the archiver treats the state as missing.
func TestState_BadManifest(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	n.Add(10, 1, "a")
	upload(t, a)
	storeState(t, a, 0, "index")
	name := archivetest.ID + "/state/MANIFEST"
	changed := func(change func(*archive.State)) string {
		s, err := a.StoredState(t.Context())
		must(t, err)
		change(s)
		b, err := s.Encode()
		must(t, err)
		return string(b)
	}
	for what, manifest := range map[string]string{
		"a changed byte": strings.Replace(changed(func(*archive.State) {}), "0.sst", "1.sst", 1),
		"empty":          "",
		"a later format": changed(func(s *archive.State) { s.Format++ }),
		"a path":         changed(func(s *archive.State) { s.Files[0].Name = "../0.sst" }),
		"another size":   changed(func(s *archive.State) { s.Files[0].Size++ }),
	} {
		must(t, store.Put(t.Context(), name, strings.NewReader(manifest), false))
		if _, err := readState(t, store); !errors.Is(err, archive.ErrState) {
			t.Errorf("%s: %v", what, err)
		}
		if s, err := a.StoredState(t.Context()); s != nil || err != nil {
			t.Errorf("%s: a node finds %+v, %v", what, s, err)
		}
	}
}

// undeletable is a store that allows no deletion.
type undeletable struct{ archive.Store }

func (undeletable) Delete(context.Context, string) error { return archive.ErrReadOnly }

// Erasures and deletions remove the row files of earlier states, whichever node uploaded them. Index files and later states
// remain.
func TestArchiver_RemovesRows(t *testing.T) {
	for name, remove := range map[string]func(*testing.T, *archivetest.Log, archive.Store) error{
		"an erasure": func(t *testing.T, n *archivetest.Log, store archive.Store) error {
			return newArchiver(n, store).Remove(t.Context(), archivetest.Erasure([]uint64{3}, 8))
		},
		"an erasure, and files can't be deleted": func(t *testing.T, n *archivetest.Log, store archive.Store) error {
			return newArchiver(n, undeletable{store}).Remove(t.Context(), archivetest.Erasure([]uint64{3}, 8))
		},
		"a deletion": func(t *testing.T, n *archivetest.Log, store archive.Store) error {
			a := newArchiver(n, store)
			upload(t, a)
			return a.Remove(t.Context(), archive.Removal{Events: (*positions.Set)(nil).With([]uint64{3}), Through: 8})
		},
		"an erasure in a later log": func(t *testing.T, _ *archivetest.Log, store archive.Store) error {
			own := archivetest.New(t)
			own.ID, own.Continues = restoredID, []event.Ancestor{{Log: archivetest.ID, Position: 10}}
			own.Add(10, 1, "a")
			archivetest.Adopt(t, store, own.ID)
			found, err := newArchiver(own, store).EraseEarlier(t.Context(), archivetest.Erasure([]uint64{3}, 5), time.Now())
			must(t, err)
			return found[0].Err
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, store := archivetest.New(t), newRemote(t)
			a := newArchiver(n, store)
			n.Add(10, 1, "a")
			upload(t, a)
			storeState(t, a, 7, "index", "row with a secret")
			must(t, remove(t, n, store))
			if _, err := readState(t, store); !errors.Is(err, archive.ErrState) || !slices.Equal(stateTexts(t, store), []string{"index"}) {
				t.Errorf("there are %q: %v", stateTexts(t, store), err)
			}
			store.puts()
			storeState(t, a, 8, "index", "row without it")
			if stored := store.puts(); len(stored) != 2 {
				t.Errorf("want only the row and the manifest, but it stored %q", stored)
			}
			must(t, remove(t, n, store))
			if got, err := readState(t, store); len(got) != 2 {
				t.Errorf("a state from afterwards is %q: %v", got, err)
			}
		})
	}
}

// An erasure keeps the row files that the uploader still has after its own wipe. Another node keeps them too, but only if the
// uploader's list is intact and covers the erasure.
func TestArchiver_KeepsCleanRows(t *testing.T) {
	for name, test := range map[string]struct {
		cleanThrough, otherThrough uint64
		damagesList, keeps         bool
	}{
		"the same erasure":                {cleanThrough: 8, otherThrough: 8, keeps: true},
		"an earlier erasure":              {cleanThrough: 8, otherThrough: 6, keeps: true},
		"a later erasure":                 {cleanThrough: 8, otherThrough: 9},
		"a snapshot from before the wipe": {cleanThrough: 7, otherThrough: 8},
		"a damaged list":                  {cleanThrough: 8, otherThrough: 8, damagesList: true},
	} {
		t.Run(name, func(t *testing.T) {
			n, store := archivetest.New(t), newRemote(t)
			a, other := newArchiver(n, store), newArchiver(n, store)
			n.Add(10, 1, "a")
			upload(t, a)
			storeState(t, a, 5, "index", "row of others", "row with a secret")
			expectWait := func(want bool) {
				t.Helper()
				if got, err := other.LacksCleanList(t.Context(), 8); got != want || err != nil {
					t.Errorf("LacksCleanList = %t, %v, want %t", got, err, want)
				}
			}
			expectWait(true)
			purged := []string{"index", "row of others", "row without it"}
			erasure := archivetest.Erasure([]uint64{3}, 8)
			erasure.Clean, _ = stateOf(t, 10, test.cleanThrough, purged...)
			must(t, a.Remove(t.Context(), erasure))
			expectWait(false)
			if test.damagesList {
				must(t, store.Put(t.Context(), archivetest.ID+"/state/CLEAN", strings.NewReader("{"), false))
			}
			must(t, other.Remove(t.Context(), archivetest.Erasure([]uint64{3}, test.otherThrough)))

			kept := purged[:1]
			if test.keeps {
				kept = purged[:2]
			}
			if got := stateTexts(t, store); !slices.Equal(got, kept) {
				t.Errorf("the archive has %q, want %q", got, kept)
			}
			store.puts()
			storeState(t, a, 9, purged...)
			if stored := store.puts(); len(stored) != len(purged)-len(kept)+1 {
				t.Errorf("uploaded %q, want only the missing files and the manifest", stored)
			}
			must(t, other.Remove(t.Context(), archivetest.Erasure([]uint64{3}, 9)))
			if got, err := readState(t, store); !slices.Equal(got, purged) {
				t.Errorf("the next state is %q, %v, want %q", got, err, purged)
			}
		})
	}
}

// An erasure may list files as clean that still have the rows of an earlier deletion.
func TestArchiver_DeletionIgnoresCleanList(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	n.Add(10, 1, "a")
	upload(t, a)
	storeState(t, a, 5, "index", "row of others", "row of a deleted stream")
	removal := archivetest.Erasure([]uint64{3}, 8)
	removal.Clean, _ = stateOf(t, 10, 8, "index", "row of others", "row of a deleted stream")
	must(t, a.Remove(t.Context(), removal))

	want := []string{"index", "row of others"}
	removal.Erased = false
	removal.Clean, _ = stateOf(t, 10, 8, want...)
	must(t, a.Remove(t.Context(), removal))
	if got := stateTexts(t, store); !slices.Equal(got, want) {
		t.Errorf("the archive has %q, want %q", got, want)
	}
}

// An upload continues with the files of an abandoned one, and deletes those that neither it nor the archived state needs.
func TestArchiver_PrepareState(t *testing.T) {
	n, store := archivetest.New(t), newRemote(t)
	a := newArchiver(n, store)
	n.Add(10, 1, "a")
	upload(t, a)
	storeState(t, a, 1, "row archived")
	abandoned, open := stateOf(t, 11, 2, "index changed", "row changed", "row unchanged")
	if done, err := a.StoreState(t.Context(), abandoned, open, time.Now().Add(time.Hour)); done || err != nil {
		t.Fatalf("done = %t, %v, want an unfinished upload", done, err)
	}
	next, _ := stateOf(t, 11, 3, "row new", "row unchanged")
	if missing, err := a.PrepareState(t.Context(), next); missing != int64(len("row new")) || err != nil {
		t.Errorf("%d bytes are missing, %v, want only those of the new file", missing, err)
	}
	if got, want := stateTexts(t, store), []string{"row archived", "row unchanged"}; !slices.Equal(got, want) {
		t.Errorf("the archive has %q, want %q", got, want)
	}
}
