package eventlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// directory creates, renames and removes the log's files. These changes are not durable until sync is called.
type directory struct {
	fs   vfs.FS
	path string
}

// openDirectory creates the directory durably if it does not exist.
func openDirectory(fsys vfs.FS, path string) (directory, error) {
	d := directory{fs: fsys, path: path}
	return d, d.make(path)
}

func (d directory) make(path string) error {
	_, err := d.fs.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := d.fs.PathDir(path)
	if parent == path {
		return err
	}
	if err := d.make(parent); err != nil {
		return err
	}
	if err := d.fs.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return directory{d.fs, parent}.sync()
}

func (d directory) join(name string) string { return d.fs.PathJoin(d.path, name) }

// oldCatalogue is an obsolete segment list written by releases up to commit 502c442. It is safe to delete, because
// those releases also run without it.
const oldCatalogue = "CATALOGUE"

// list returns the first position of each segment in ascending order, and the names of files that can be deleted:
// oldCatalogue and temporary files left by an interrupted replace.
func (d directory) list() (bases []uint64, obsolete []string, err error) {
	names, err := d.fs.List(d.path)
	if err != nil {
		return nil, nil, fmt.Errorf("list %s: %w", d.path, err)
	}
	for _, name := range names {
		if base, ok := parseSegmentName(name); ok {
			bases = append(bases, base)
		} else if strings.HasSuffix(name, tempSuffix) || name == oldCatalogue {
			obsolete = append(obsolete, name)
		}
	}
	slices.Sort(bases)
	slices.Sort(obsolete)
	return bases, obsolete, nil
}

// create creates a file for writing at any offset. It fails if the file exists, because the old
// contents would remain between the new ones.
func (d directory) create(name string) (vfs.File, error) {
	path := d.join(name)
	switch _, err := d.fs.Stat(path); {
	case err == nil:
		return nil, fmt.Errorf("create %s: %w", path, fs.ErrExist)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	return d.open(name)
}

// open opens a file for reading and writing.
func (d directory) open(name string) (vfs.File, error) {
	f, err := d.fs.OpenReadWrite(d.join(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", d.join(name), err)
	}
	return f, nil
}

// replace writes a new file and renames it to name. A crash leaves the old file or the new one.
func (d directory) replace(name string, write func(vfs.File) error) error {
	temp := d.join(name + tempSuffix)
	f, err := d.fs.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	err = cmp.Or(err, f.Close())
	if err != nil {
		return fmt.Errorf("write %s: %w", temp, err)
	}
	return d.fs.Rename(temp, d.join(name))
}

func (d directory) remove(name string) error { return d.fs.Remove(d.join(name)) }

// sync fsyncs the directory, which makes file creations, renames and removals durable.
func (d directory) sync() error {
	f, err := d.fs.OpenDir(d.path)
	if err != nil {
		return fmt.Errorf("sync %s: %w", d.path, err)
	}
	err = f.Sync()
	err = cmp.Or(err, f.Close())
	if err != nil {
		return fmt.Errorf("sync %s: %w", d.path, err)
	}
	return nil
}
