package archive_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	eventlog "cairn/log"
)

// keeping is a store that rejects deletions and records which files are read.
type keeping struct {
	*remote
	mu   sync.Mutex
	read []string // under mu
}

func (k *keeping) Delete(context.Context, string) error { return archive.ErrReadOnly }

func (k *keeping) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	k.mu.Lock()
	k.read = append(k.read, strings.TrimPrefix(name, archivetest.ID+"/"))
	k.mu.Unlock()
	return k.remote.Get(ctx, name, offset, size)
}

// readLog records the last position of each excerpt that is read.
type readLog struct {
	*archivetest.Log
	lasts []uint64
}

func (l *readLog) Excerpt(first, last uint64, whole bool) (*eventlog.Excerpt, error) {
	if !whole { // whole segments are requested only for their size
		l.lasts = append(l.lasts, last)
	}
	return l.Log.Excerpt(first, last, whole)
}

// Without permission to delete, recent files accumulate. A node that takes over ignores those covered by sealed segments, and one
// corrupt file does not make it read the intact ones.
func TestArchiver_SmallFilesStay(t *testing.T) {
	n, store := archivetest.New(t), &keeping{remote: newRemote(t)}
	a := newArchiver(n, store)
	var sealed uint64
	for sealed < 100 || n.Last() < sealed+9 {
		n.Add(1, 1, "a")
		_, err := a.Upload(t.Context())
		must(t, err)
		segments, _, err := n.Sealed()
		must(t, err)
		if len(segments) > 0 {
			sealed = segments[len(segments)-1].Last
		}
	}
	small := func(p uint64) string { return fmt.Sprintf("recent/%020d-%020d.seg", p, p) }
	for _, c := range []struct {
		damaged  uint64
		warnings int
	}{{5, 0}, {sealed + 1, 1}} {
		must(t, store.Put(t.Context(), archivetest.ID+"/"+small(c.damaged), strings.NewReader("x"), false))
		var logged bytes.Buffer
		log := &readLog{Log: n}
		next := newArchiver(log, store)
		next.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
		store.read = nil
		_, err := next.Upload(t.Context())
		must(t, err)
		if i := slices.IndexFunc(log.lasts, func(p uint64) bool { return p <= sealed }); i >= 0 {
			t.Errorf("position %d of a finished segment was read", log.lasts[i])
		}
		if got := strings.Count(logged.String(), "\n"); got != c.warnings {
			t.Errorf("%s is damaged: want %d warnings, got\n%s", small(c.damaged), c.warnings, &logged)
		}
		read := slices.DeleteFunc(store.read, func(name string) bool { return !strings.HasPrefix(name, "recent/") })
		if len(read) != 1+c.warnings { // the newest one is always compared
			t.Errorf("%s is damaged: %q were read", small(c.damaged), read)
		}
		if last := archivetest.Read(t, store, n); last != n.Last() {
			t.Errorf("the archive ends at %d, want %d", last, n.Last())
		}
	}
}

// encrypting is a store that keeps old versions, and whose hashes are not the MD5 of the contents.
type encrypting struct{ *keeping }

func (e encrypting) List(ctx context.Context, dir string) ([]archive.File, error) {
	files, err := e.keeping.List(ctx, dir)
	for i, f := range files {
		b, rerr := e.Folder.Get(ctx, f.Name, 0, f.Size)
		if rerr != nil {
			return nil, rerr
		}
		files[i].MD5 = fmt.Sprintf("%x", md5.Sum(append(b, "key"...)))
	}
	return files, err
}

func (e encrypting) Purge(context.Context, string, func(string) bool) error {
	return archive.ErrReadOnly
}

// An erasure is retried while old versions cannot be deleted. Retries read each replaced file once to verify it, and do not
// upload it again.
func TestArchiver_EraseWithoutMD5(t *testing.T) {
	n, store := archivetest.New(t), encrypting{&keeping{remote: newRemote(t)}}
	a := newArchiver(n, store)
	n.Add(60, 1, "secret")
	_, err := a.Upload(t.Context())
	must(t, err)
	n.Hide(func(p uint64) bool { return p == 2 || p == 60 })
	must(t, errors.Join(n.Sync(n.Last()), n.Wipe([]uint64{2, 60})))
	work := func() int {
		store.calls, store.read = nil, nil
		if err := a.Remove(t.Context(), archivetest.Erasure([]uint64{2, 60}, 100)); !errors.Is(err, archive.ErrReadOnly) {
			t.Fatalf("got %v", err)
		}
		store.read = slices.DeleteFunc(store.read, func(name string) bool { return name == "BACKUP" }) // it identifies the writer and contains no events
		return len(store.read) + len(slices.DeleteFunc(store.calls, func(call string) bool { return !strings.HasPrefix(call, "put ") }))
	}
	for _, what := range []string{"replaced", "read again"} {
		if work() == 0 {
			t.Errorf("the files were not %s", what)
		}
	}
	for range 3 {
		if n := work(); n > 0 {
			t.Errorf("%d files are read or sent again: %v %v", n, store.read, store.calls)
		}
	}
}
