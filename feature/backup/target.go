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
	if err := t.checkIncoming(); err != nil {
		return err
	}
	if info, err := t.fs.Stat(t.path(manifestName)); err == nil && info.IsDir() {
		return t.foreign(manifestName)
	}

	// An existing backup may share its directory with an archive; a restore considers both.
	_, err := Read(t.fs, t.dir)
	if errors.As(err, new(*eventlog.CorruptError)) {
		begun, err := t.hasSegment()
		if err == nil && !begun {
			return t.foreign(manifestName)
		}
		return err
	}
	if errors.Is(err, ErrNone) {
		return t.checkFirst()
	}
	return err
}

// checkIncoming accepts only partial downloads in incoming/, because Run deletes that directory.
func (t target) checkIncoming() error {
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

// checkFirst checks a directory without a manifest. The names of a backup must be free, or left by an earlier run.
func (t target) checkFirst() error {
	names, _ := t.fs.List(t.dir) // the directory may not exist yet
	for _, name := range names {
		if uuid.Validate(name) != nil {
			continue
		}
		if _, err := Read(t.fs, t.path(name)); errors.Is(err, errArchive) {
			return fmt.Errorf("%s %w", t.dir, errArchive)
		}
	}

	if info, err := t.fs.Stat(t.path(lockName)); err == nil && (info.IsDir() || info.Size() > 0) { // locking truncates the file
		return t.foreign(lockName)
	}
	if err := t.checkHead(); err != nil {
		return err
	}

	// A run writes all other files only after it has put a segment in place.
	if begun, err := t.hasSegment(); begun || err != nil {
		return err
	}
	for _, name := range []string{manifestName + tempSuffix, archive.HeadFile + tempSuffix} {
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

// headPrefix is the beginning of every signed tree head.
const headPrefix = "cairn/"

// checkHead rejects a file that has the name of the signed tree head, but other contents.
func (t target) checkHead() error {
	f, err := t.fs.Open(t.path(archive.HeadFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return t.foreign(archive.HeadFile)
	}
	start, err := io.ReadAll(io.LimitReader(f, int64(len(headPrefix))))
	if err == nil && string(start) != headPrefix {
		return t.foreign(archive.HeadFile)
	}
	return err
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
