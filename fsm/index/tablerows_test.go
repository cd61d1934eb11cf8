package index

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestMayHaveRows(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	row, other := rowKey(nil, []byte("a name")), []byte{prefixRow + 1}
	for name, c := range map[string]struct {
		write func(*pebble.DB) error
		want  bool
	}{
		"no row":        {func(db *pebble.DB) error { return db.Set(other, nil, nil) }, false},
		"a row":         {func(db *pebble.DB) error { return db.Set(row, nil, nil) }, true},
		"a deleted row": {func(db *pebble.DB) error { return db.Delete(row, nil) }, true},
		"deleted rows":  {func(db *pebble.DB) error { return db.DeleteRange(row, other, nil) }, true},
	} {
		fs := vfs.NewMem()
		db, err := pebble.Open("/state", &pebble.Options{FS: fs, FormatMajorVersion: formatMajorVersion, Merger: headMerger})
		must(err)
		must(db.Set([]byte{prefixHead}, nil, nil))
		must(c.write(db))
		must(db.Flush())
		must(db.Close())
		files, err := fs.List("/state")
		must(err)
		tables := 0
		for _, file := range files {
			f, err := fs.Open("/state/" + file)
			must(err)
			if got, err := MayHaveRows(file, f); err != nil || got != (c.want || !IsTable(file)) {
				t.Errorf("%s: %s: got %t, %v", name, file, got, err)
			}
			if IsTable(file) {
				tables++
			}
		}
		if tables != 1 {
			t.Errorf("%s: the files are %q", name, files)
		}
	}
}
