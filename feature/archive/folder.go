package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/snapshot"
)

const (
	// tempSuffix marks files that are still being written.
	tempSuffix = ".tmp"
	// folderSync is the number of bytes written between incremental syncs. The archive may share a disk with a node,
	// whose appends would stall behind a larger flush.
	folderSync = 512 << 10
	// leftAfter is how long a temporary file must be unmodified before it is considered abandoned.
	leftAfter = 15 * time.Minute
)

// Folder is a Store backed by a directory. The directory must exist and its disk must be mounted, because files would
// otherwise be written to the node's own disk.
type Folder struct {
	fs     vfs.FS
	path   string
	mounts mountTables // zero for a virtual file system, which disables mount checks
}

// NewFolder returns a store in the directory path of fs. A nil fs means the operating system's file system.
func NewFolder(fs vfs.FS, path string) *Folder {
	if fs == nil {
		return &Folder{fs: vfs.Default, path: path, mounts: machineMounts}
	}
	return &Folder{fs: fs, path: path}
}

// String implements Store.
func (f *Folder) String(name string) string {
	return f.fs.PathJoin(append([]string{f.path}, strings.Split(name, "/")...)...)
}

// Put implements Store.
func (f *Folder) Put(ctx context.Context, name string, data Contents, fresh bool) error {
	return explainFolder(f.put(ctx, name, data, fresh))
}

// explainFolder attributes a write error to the archive, so that it is not mistaken for a failure of the node's own
// disk.
func explainFolder(err error) error {
	for _, known := range []struct {
		err  error
		says string
	}{
		{syscall.ENOSPC, "the disk of the archive is full"},
		{syscall.EDQUOT, "the disk quota of the archive is used up"},
		{syscall.EROFS, "the disk of the archive is read-only, or the service may not write there: see ReadWritePaths"},
		{fs.ErrPermission, "the node may not write into the archive"},
	} {
		if errors.Is(err, known.err) {
			return fmt.Errorf("%s: %w", known.says, err)
		}
	}
	return err
}

// present returns an error if the directory is missing or its disk is not mounted. That can happen at any time, so
// callers treat a missing file as deleted only if present succeeds afterwards.
func (f *Folder) present() error {
	if err := f.mounts.check(f.path); err != nil {
		return err
	}
	_, err := f.fs.Stat(f.path)
	return err
}

// put writes a temporary file and renames it, so that readers never see a partial file. If fresh is true, it returns
// fs.ErrExist when it finds that the file exists.
func (f *Folder) put(ctx context.Context, name string, data Contents, fresh bool) error {
	if err := f.present(); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the archive's directory must exist: %w", err)
	} else if err != nil {
		return err
	}
	path := f.String(name)
	log, _, _ := strings.Cut(name, "/")
	f.removeLeftovers(f.String(log)) // also clean the log's top directory, whose files (BACKUP, the tree head) are rarely written
	f.removeLeftovers(f.fs.PathDir(path))
	if _, err := f.fs.Stat(path); fresh && err == nil {
		return fmt.Errorf("%s: %w", path, fs.ErrExist)
	}
	if err := f.makeDirs(name); err != nil {
		return err
	}
	temp := path + "." + uuid.NewString() + tempSuffix // several nodes may write the same file
	file, err := f.fs.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: folderSync})
	if _, err = data.WriteTo(newPacedWriter(ctx, &copyingWriter{file: file})); err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = f.fs.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, f.fs.Remove(temp))
	}
	return snapshot.SyncDir(f.fs, f.fs.PathDir(path))
}

// makeDirs durably creates the parent directories of name. It creates them one at a time, so that it never recreates
// the archive's root if that has disappeared.
func (f *Folder) makeDirs(name string) error {
	parent := f.path
	parts := strings.Split(name, "/")
	for _, part := range parts[:len(parts)-1] {
		dir := f.fs.PathJoin(parent, part)
		_, err := f.fs.Stat(dir)
		if errors.Is(err, fs.ErrNotExist) {
			if err = f.makeDir(parent, part); err == nil || errors.Is(err, fs.ErrExist) { // another node may have created it concurrently
				err = snapshot.SyncDir(f.fs, parent)
			}
		}
		if err != nil {
			return fmt.Errorf("make %s: %w", dir, err)
		}
		parent = dir
	}
	return nil
}

// makeDir creates the directory name in parent. It opens parent before checking the mounts, so that a concurrent
// unmount cannot cause the directory to be created in the bare mount point.
func (f *Folder) makeDir(parent, name string) error {
	if f.mounts == (mountTables{}) {
		return f.fs.MkdirAll(f.fs.PathJoin(parent, name), 0o700)
	}
	opened, err := os.OpenRoot(parent)
	if err != nil {
		return err
	}
	defer opened.Close()
	if err := f.mounts.check(f.path); err != nil {
		return err
	}
	return opened.Mkdir(name, 0o700)
}

// removeLeftovers removes temporary files that crashed nodes left in dir. If clock skew makes another node's active
// file look old, that node's rename fails and it retries the upload.
func (f *Folder) removeLeftovers(dir string) {
	names, _ := f.fs.List(dir) // leftovers are harmless, and the next call retries
	for _, name := range names {
		if !isTemporary(name) {
			continue
		}
		path := f.fs.PathJoin(dir, name)
		if info, err := f.fs.Stat(path); err == nil && time.Since(info.ModTime()) > leftAfter {
			_ = f.fs.Remove(path)
		}
	}
}

// isTemporary reports whether name has the form that put gives to a file while writing it: NAME.UUID.tmp.
func isTemporary(name string) bool {
	rest, ok := strings.CutSuffix(name, tempSuffix)
	dot := strings.LastIndexByte(rest, '.')
	return ok && dot > 0 && uuid.Validate(rest[dot+1:]) == nil
}

// copyingWriter copies each buffer before writing it. Unlike an io.Writer, a vfs.File may modify its argument, and the
// caller still needs the bytes to verify the segment.
type copyingWriter struct {
	file vfs.File
	copy []byte
}

func (w *copyingWriter) Write(p []byte) (int, error) {
	w.copy = append(w.copy[:0], p...)
	return w.file.Write(w.copy)
}

// Get implements Store.
func (f *Folder) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	return f.GetSame(ctx, File{Name: name, Size: -1}, offset, size)
}

// GetSame implements Store. Comparing sizes is sufficient, because a replacement of the same size has the same events.
func (f *Folder) GetSame(_ context.Context, listed File, offset, size int64) ([]byte, error) {
	file, err := f.fs.Open(f.String(listed.Name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if listed.Size >= 0 && info.Size() != listed.Size {
		return nil, ErrReplaced
	}
	b := make([]byte, max(0, min(size, info.Size()-offset)))
	n, err := file.ReadAt(b, offset)
	if n == len(b) || errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

// List implements Store.
func (f *Folder) List(_ context.Context, dir string) ([]File, error) {
	if err := f.present(); err != nil {
		return nil, err
	}
	names, err := f.names(dir)
	var files []File
	for _, name := range names {
		info, statErr := f.fs.Stat(f.String(dir + name))
		switch {
		case errors.Is(statErr, fs.ErrNotExist) && dir == "" && f.isDangling(name):
			return nil, fmt.Errorf("%s is a dangling symlink: mount its disk, or remove the link", f.String(name))
		case errors.Is(statErr, fs.ErrNotExist): // another node has removed it
		case statErr != nil:
			return nil, statErr
		case strings.HasSuffix(name, tempSuffix): // another node is writing it, or was killed
		case strings.HasPrefix(name, ".") && !info.IsDir(): // such as the ._NAME files of macOS
		case info.IsDir():
			files = append(files, File{Name: dir + name + "/"})
		default:
			files = append(files, File{Name: dir + name, Size: info.Size(), Modified: info.ModTime().UnixNano()})
		}
	}
	return files, cmp.Or(err, f.present())
}

// isDangling reports whether name, which Stat did not find, is a log directory that is still listed, and hence a
// dangling symlink.
func (f *Folder) isDangling(name string) bool {
	names, _ := f.names("") // report false if the listing fails
	return uuid.Validate(name) == nil && slices.Contains(names, name)
}

// names returns the sorted entries of a directory, or none if it does not exist.
func (f *Folder) names(dir string) ([]string, error) {
	names, err := f.fs.List(f.String(strings.TrimSuffix(dir, "/")))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	slices.Sort(names)
	return names, err
}

// Delete implements Store.
func (f *Folder) Delete(_ context.Context, name string) error {
	err := f.fs.Remove(f.String(name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f.present()
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	return err
}

// Purge implements Store. A directory keeps no old versions, so Purge deletes only temporary files. It also makes earlier
// deletions durable.
func (f *Folder) Purge(ctx context.Context, dir string, wanted func(name string) bool) error {
	names, err := f.names(dir)
	for _, name := range names {
		whole, _, _ := strings.Cut(name, suffix+".")
		if isTemporary(name) && wanted(dir+whole+suffix) {
			err = errors.Join(err, f.Delete(ctx, dir+name))
		}
	}
	if syncErr := snapshot.SyncDir(f.fs, f.String(strings.TrimSuffix(dir, "/"))); !errors.Is(syncErr, fs.ErrNotExist) {
		err = errors.Join(err, syncErr)
	}
	return cmp.Or(err, f.present())
}
