package archive_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// cooling is a store with files in cold storage.
type cooling struct {
	*remote
	cold map[string]bool
}

func (c cooling) List(ctx context.Context, dir string) ([]archive.File, error) {
	files, err := c.remote.List(ctx, dir)
	for i := range files {
		files[i].Cold = c.cold[files[i].Name]
	}
	return files, err
}

func (c cooling) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	delete(c.cold, name)
	return c.remote.Put(ctx, name, data, fresh)
}

func (c cooling) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	return c.GetSame(ctx, archive.File{Name: name, Size: -1}, offset, size)
}

func (c cooling) GetSame(ctx context.Context, f archive.File, offset, size int64) ([]byte, error) {
	if c.cold[f.Name] {
		return nil, archive.ErrCold
	}
	return c.remote.GetSame(ctx, f, offset, size)
}

// A node that starts with all files in cold storage uploads new events and does not replace the cold segments.
func TestArchiver_ColdStorage(t *testing.T) {
	n, store := archivetest.New(t), cooling{newRemote(t), map[string]bool{}}
	n.Add(100, 1, "a")
	upload(t, newArchiver(n, store))
	old := store.puts()
	for _, name := range old {
		store.cold[name] = true
	}
	n.Add(40, 1, "new")
	a := newArchiver(n, store)
	upload(t, a)
	if complete, err := a.Complete(t.Context()); !complete || err != nil || a.Cold() == 0 {
		t.Errorf("complete is %t, %v, %d files count as cold", complete, err, a.Cold())
	}
	for _, name := range store.puts() {
		if strings.HasSuffix(name, ".seg") && slices.Contains(old, name) {
			t.Errorf("%s was replaced", name)
		}
	}
	if last := archivetest.Read(t, store.remote, n); last != n.Last() {
		t.Errorf("the archive ends at %d, want %d", last, n.Last())
	}
}
