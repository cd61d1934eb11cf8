package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/feature/archive"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// ErrForeign means that Run changed nothing, because other files occupy a name that a backup uses.
var ErrForeign = errors.New("has files that do not belong to a backup")

// target is the directory of a backup, which may also contain unrelated files under other names.
type target struct {
	fs  vfs.FS
	dir string
}

// check rejects a directory that is unsafe as a backup target: a node's own log, an archive location, or one in which Run
// would change files that Cairn did not create. It only reads.
func (t target) check() error {
	if isImage(t.fs, t.dir) {
		return fmt.Errorf("%s has the log of a node, which a backup would overwrite: use a directory outside of the data directory", t.dir)
	}
	if info, err := t.fs.Stat(t.path(manifestName)); err == nil && info.IsDir() {
		return t.foreign(manifestName)
	}
	_, err := Read(t.fs, t.dir)
	isCorrupt := errors.As(err, new(*eventlog.CorruptError))
	switch {
	case err == nil: // an existing backup may share its directory with an archive; a restore considers both
		return t.checkIncoming(true)
	case !isCorrupt && !errors.Is(err, ErrNone):
		return err
	}
	if !isCorrupt && t.hasArchive() {
		return fmt.Errorf("%s %w", t.dir, errArchive)
	}

	isOwn, err := t.hasOwnFile()
	switch {
	case err != nil:
		return err
	case isOwn:
		return t.checkIncoming(true)
	case isCorrupt:
		return t.foreign(manifestName)
	}
	return t.checkFirst()
}

// checkIncoming accepts only a directory per log in incoming/, because Run deletes it. Unless the backup is known to be Cairn's
// own, those directories may contain only partial downloads. In Cairn's own, the file system may have added files.
func (t target) checkIncoming(isOwn bool) error {
	logs, err := t.list(incomingName)
	if err != nil {
		return err
	}
	for _, log := range logs {
		if _, ok := cutSegmentName(log); ok { // early versions had no directory per log
			continue
		}
		dir := t.fs.PathJoin(incomingName, log)
		if uuid.Validate(log) != nil {
			return t.foreign(dir)
		}
		if isOwn {
			continue
		}
		names, err := t.list(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			if _, ok := cutSegmentName(name); !ok {
				return t.foreign(t.fs.PathJoin(dir, name))
			}
		}
	}
	return nil
}

// hasArchive reports whether nodes archive a log to the directory.
func (t target) hasArchive() bool {
	names, _ := t.fs.List(t.dir) // the directory may not exist yet
	return slices.ContainsFunc(names, func(name string) bool {
		if uuid.Validate(name) != nil {
			return false
		}
		_, err := Read(t.fs, t.path(name))
		return errors.Is(err, errArchive)
	})
}

// checkFirst checks that the names of a backup are free. An interrupted run may have left only its lock and partial downloads,
// because it writes all other files after it has put a segment in place.
func (t target) checkFirst() error {
	if err := t.checkIncoming(false); err != nil {
		return err
	}
	if info, err := t.fs.Stat(t.path(lockName)); err == nil && (info.IsDir() || info.Size() > 0) { // locking truncates the file
		return t.foreign(lockName)
	}
	for _, name := range []string{manifestName + tempSuffix, archive.HeadFile, archive.HeadFile + tempSuffix} {
		if _, err := t.fs.Stat(t.path(name)); err == nil {
			return t.foreign(name)
		}
	}
	names, err := t.list(logName)
	for _, name := range names {
		if name != "lost+found" { // log/ may be a mount point
			return t.foreign(t.fs.PathJoin(logName, name))
		}
	}
	return err
}

// hasOwnFile reports whether a directory without a readable manifest has another file that only a backup writes.
func (t target) hasOwnFile() (bool, error) {
	if found, err := t.hasHead(); found || err != nil {
		return found, err
	}
	return t.hasSegment()
}

// headPrefix is the beginning of every signed tree head.
const headPrefix = "cairn/"

// hasHead reports whether the directory has a signed tree head, as opposed to another file of that name.
func (t target) hasHead() (bool, error) {
	f, err := t.fs.Open(t.path(archive.HeadFile))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.IsDir() {
		return false, err
	}
	start, err := io.ReadAll(io.LimitReader(f, int64(len(headPrefix))))
	return string(start) == headPrefix, err
}

// hasSegment reports whether log/ contains a segment with a valid header. Other programs use similar file names.
func (t target) hasSegment() (bool, error) {
	names, err := t.list(logName)
	for _, name := range names {
		if suffix, ok := cutSegmentName(name); !ok || suffix != "" {
			continue
		}
		_, err := eventlog.LogOf(t.fs, t.path(t.fs.PathJoin(logName, name)))
		if !errors.As(err, new(*eventlog.CorruptError)) {
			return err == nil, err
		}
	}
	return false, err
}

// list returns the sorted entries of a subdirectory, which may be missing, except those that macOS and NFS add.
func (t target) list(name string) ([]string, error) {
	if info, err := t.fs.Stat(t.path(name)); err == nil && !info.IsDir() {
		return nil, t.foreign(name)
	}
	names, err := t.fs.List(t.path(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		return strings.HasPrefix(name, "._") || name == ".DS_Store" || strings.HasPrefix(name, ".nfs")
	}), err
}

func (t target) path(name string) string { return t.fs.PathJoin(t.dir, name) }

func (t target) foreign(name string) error {
	return fmt.Errorf("%s %w, such as %s: use another directory", t.dir, ErrForeign, name)
}

// cutSegmentName reports whether name begins with the file name of a segment, and returns the rest.
func cutSegmentName(name string) (suffix string, ok bool) {
	digits, _, _ := strings.Cut(name, ".")
	base, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return "", false
	}
	return strings.CutPrefix(name, eventlog.SegmentName(base))
}

// isImage reports whether a directory has the log and the state of a node. Its segments have the same paths as those of a backup.
func isImage(fs vfs.FS, dir string) bool {
	if _, err := fs.Stat(fs.PathJoin(dir, "state")); err != nil {
		return false
	}
	dir, err := datadir.Canonical(fs, dir)
	if err != nil {
		return false
	}
	_, err = fs.Stat(fs.PathJoin(fs.PathDir(dir), "CURRENT")) // CURRENT points to a node's active log and state directory
	return err == nil
}
