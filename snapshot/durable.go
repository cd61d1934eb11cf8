package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file contains the package's helpers for crash-safe file operations. A file's contents are synced before its
// directory entry, which is durable only after the directory is synced.

const (
	writeBuffer = 256 << 10
	// syncEvery is the number of bytes between syncs of a large file, which keeps the final fsync short.
	syncEvery = 8 << 20
	tmpSuffix = ".tmp"
)

// SyncDir makes the entries of dir durable: created, renamed and removed files.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory %s: %w", dir, err)
	}
	if err := d.Sync(); err != nil {
		_ = d.Close()
		return &syncError{fmt.Errorf("sync directory %s: %w", dir, err)}
	}
	if err := d.Close(); err != nil {
		return fmt.Errorf("close directory %s: %w", dir, err)
	}
	return nil
}

// RemoveDurably deletes path and everything below it, so that a power failure cannot bring it back.
func RemoveDurably(fs vfs.FS, path string) error {
	return errors.Join(fs.RemoveAll(path), SyncDir(fs, fs.PathDir(path)))
}

// MakeDir creates dir and its missing parents durably.
func MakeDir(fs vfs.FS, dir string, perm os.FileMode) error {
	var parents []string // parents of the missing directories, deepest first
	for path := dir; ; path = fs.PathDir(path) {
		_, err := fs.Stat(path)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("stat %s: %w", path, err)
		}
		if err == nil || fs.PathDir(path) == path {
			break
		}
		parents = append(parents, fs.PathDir(path))
	}
	if err := fs.MkdirAll(dir, perm); err != nil {
		return fmt.Errorf("make %s: %w", dir, err)
	}
	for _, parent := range parents {
		if err := SyncDir(fs, parent); err != nil {
			return err
		}
	}
	return nil
}

// SyncTree makes dir and everything below it durable. The caller must sync the entry of dir in its
// parent.
func SyncTree(fs vfs.FS, dir string) error {
	names, err := list(fs, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		st, err := fs.Stat(path)
		if err != nil {
			return fmt.Errorf("stat %s: %w", path, err)
		}
		if st.IsDir() {
			err = SyncTree(fs, path)
		} else {
			err = syncFile(fs, path)
		}
		if err != nil {
			return err
		}
	}
	return SyncDir(fs, dir)
}

// ReplaceFile replaces the contents of a file atomically and durably. After an error it may have
// the old or the new contents.
func ReplaceFile(fs vfs.FS, path string, data []byte) error {
	tmp := path + tmpSuffix
	if err := writeFile(fs, tmp, data); err != nil {
		return err
	}
	return renameDurably(fs, tmp, path)
}

// renameDurably gives a complete file or directory its final name. After an error the rename may or
// may not have happened, and a crash may undo it.
func renameDurably(fs vfs.FS, from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return &syncError{fmt.Errorf("rename %s: %w", from, err)}
	}
	if err := SyncDir(fs, fs.PathDir(to)); err != nil {
		return &syncError{err}
	}
	return nil
}

// createFile writes the contents of r to a new file. It syncs the file but not its directory.
func createFile(fs vfs.FS, path string, r io.Reader) (size int64, err error) {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, fmt.Errorf("create %s: %w", path, err)
	}
	w := &fileWriter{f: f, path: path}
	if err := w.copy(r, func(int64) {}); err != nil {
		_ = f.Close() // the close error is irrelevant, because the incomplete file will be removed
		return 0, err
	}
	return w.offset, w.close()
}

func writeFile(fs vfs.FS, path string, data []byte) error {
	_, err := createFile(fs, path, bytes.NewReader(data))
	return err
}

func syncFile(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return &syncError{fmt.Errorf("sync %s: %w", path, err)}
	}
	return nil
}

// copyFile copies a whole file and syncs the copy, not its directory.
func copyFile(fs vfs.FS, from, to string) error {
	return CopyPrefix(fs, from, to, math.MaxInt64)
}

// LinkOrCopy hard-links an immutable file, or copies it if the file system does not support links. FAT and many network
// shares report that with various errors, including permission errors. A copy is synced, but its directory is not.
func LinkOrCopy(fs vfs.FS, from, to string) error {
	err := fs.Link(from, to)
	if err == nil || errors.Is(err, os.ErrExist) || errors.Is(err, os.ErrNotExist) {
		return err
	}
	return copyFile(fs, from, to)
}

// CopyPrefix copies up to the first size bytes of a file. It syncs the copy but not its directory.
func CopyPrefix(fs vfs.FS, from, to string, size int64) error { return CopyIn(fs, from, fs, to, size) }

// CopyIn is like CopyPrefix but reads from a different file system, source.
func CopyIn(source vfs.FS, from string, fs vfs.FS, to string, size int64) error {
	f, err := source.Open(from, vfs.SequentialReadsOption)
	if err != nil {
		return fmt.Errorf("open %s: %w", from, err)
	}
	defer f.Close()
	if _, err := createFile(fs, to, io.LimitReader(f, size)); err != nil {
		return fmt.Errorf("copy %s: %w", from, err)
	}
	return nil
}

// hashPrefix returns the hex SHA-256 of the first size bytes of a file; with
// sync it also makes the file durable. A shorter file is an error.
func hashPrefix(fs vfs.FS, path string, size int64, sync bool) (string, error) {
	f, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return "", fmt.Errorf("open %s: %w", path, err)
	}
	defer f.Close()
	sum := sha256.New()
	n, err := io.CopyBuffer(sum, io.LimitReader(f, size), make([]byte, 64<<10))
	if err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	if n < size {
		return "", &CorruptError{path, fmt.Sprintf("it is truncated at %d of %d bytes", n, size)}
	}
	if sync {
		if err := f.Sync(); err != nil {
			return "", &syncError{fmt.Errorf("sync %s: %w", path, err)}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// list returns the sorted names in dir. It omits hidden files, such as those that macOS adds to a copy.
func list(fs vfs.FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, ".") })
	slices.Sort(names)
	return names, nil
}

// listIfAny is like list but returns no names and no error if dir does not exist.
func listIfAny(fs vfs.FS, dir string) ([]string, error) {
	names, err := list(fs, dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// readFile returns the contents of a file, or a *CorruptError if it is larger than limit bytes.
func readFile(fs vfs.FS, path string, limit int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if int64(len(b)) > limit {
		return nil, &CorruptError{path, fmt.Sprintf("it is larger than %d bytes", limit)}
	}
	return b, nil
}

// fileWriter writes a file sequentially and syncs it periodically. It is not safe for concurrent use.
type fileWriter struct {
	f        vfs.File
	path     string
	offset   int64 // file offset of the next write
	unsynced int64 // bytes written since the last sync
}

// openPart opens a partial download for appending. If the file is longer than the expected size, it starts again from
// an empty file.
func openPart(fs vfs.FS, path string, size int64) (*fileWriter, error) {
	if st, err := fs.Stat(path); err == nil && st.Size() > size {
		if err := fs.Remove(path); err != nil {
			return nil, fmt.Errorf("remove %s: %w", path, err)
		}
	}
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	st, err := f.Stat()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("stat %s: %w", path, err), f.Close())
	}
	return &fileWriter{f: f, path: path, offset: st.Size()}, nil
}

// copy writes everything read from r, including the bytes received before a read error. It calls read with the size of
// each read.
func (w *fileWriter) copy(r io.Reader, read func(n int64)) error {
	buf := make([]byte, writeBuffer)
	for filled := 0; ; {
		n, err := r.Read(buf[filled:])
		filled += n
		read(int64(n))
		if filled == len(buf) || err != nil {
			if err := w.write(buf[:filled]); err != nil {
				return err
			}
			filled = 0
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// write appends p to the file. The underlying vfs.File may modify p.
func (w *fileWriter) write(p []byte) error {
	if _, err := w.f.WriteAt(p, w.offset); err != nil {
		return fmt.Errorf("write %s: %w", w.path, err)
	}
	w.offset += int64(len(p))
	w.unsynced += int64(len(p))
	if w.unsynced < syncEvery {
		return nil
	}
	w.unsynced = 0
	if err := w.f.SyncData(); err != nil {
		return &syncError{fmt.Errorf("sync %s: %w", w.path, err)}
	}
	return nil
}

// close syncs and closes the file. The caller must sync the directory.
func (w *fileWriter) close() error {
	err := w.f.Sync()
	if err != nil {
		err = &syncError{fmt.Errorf("sync %s: %w", w.path, err)}
	}
	if cerr := w.f.Close(); err == nil && cerr != nil {
		err = fmt.Errorf("close %s: %w", w.path, cerr)
	}
	return err
}
