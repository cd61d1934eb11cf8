package datadir

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/snapshot"
)

// LogDirs returns the directories with segments in a data directory, oldest image first. It needs no other file to be intact.
func LogDirs(fs vfs.FS, dir string) []string {
	logDirs, _ := ListLogDirs(fs, dir)
	return logDirs
}

// ListLogDirs is like LogDirs, but returns an error if the directories exist and cannot be listed.
func ListLogDirs(fs vfs.FS, dir string) (logDirs []string, err error) {
	images := fs.PathJoin(dir, "logs", "main")
	names, err := fs.List(images)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return pathsIn(fs, images, names, "gen-", "log"), err
}

// inEach returns the path of sub in each entry of dir that has a prefix. A directory that cannot be listed has no entries.
func inEach(fs vfs.FS, dir, prefix, sub string) []string {
	names, _ := fs.List(dir)
	return pathsIn(fs, dir, names, prefix, sub)
}

// pathsIn is inEach for the given entries of dir.
func pathsIn(fs vfs.FS, dir string, names []string, prefix, sub string) (paths []string) {
	slices.Sort(names)
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			paths = append(paths, fs.PathJoin(dir, name, sub))
		}
	}
	return paths
}

// EarlierLogDirs returns the LogDirs of the data that a node has moved aside, or that an operator has moved as MoveAside advises.
// It omits other copies, because the caller may link their segments, and erasures would then modify them.
func EarlierLogDirs(fs vfs.FS, dir string) (logs []string) {
	for _, earlier := range append(rejoinDirs(fs, dir), inEach(fs, dir, ".old-", "")...) {
		logs = append(logs, LogDirs(fs, earlier)...)
	}
	return logs
}

// rejoinDirs returns the existing directories to which the node itself has moved its data, highest number first.
func rejoinDirs(fs vfs.FS, dir string) (found []string) {
	for _, suffix := range slices.Backward(RejoinSuffixes()) {
		for _, path := range []string{fs.PathJoin(dir) + suffix, fs.PathJoin(dir, suffix)} {
			if _, err := fs.Stat(path); err == nil {
				found = append(found, path)
			}
		}
	}
	return found
}

// RejoinNote is the file in raft/ in which a node names its log before it moves damaged data aside. It shows that the data has not
// diverged, so that log has removed every payload that is wiped there. It exists only until the node has rejoined.
const RejoinNote = "REJOINS"

// SharesHistory reports whether a segment is in moved data whose RejoinNote names a log.
func (d *Dir) SharesHistory(segment, log string) bool {
	note := d.fs.PathJoin(d.fs.PathDir(segment), "../../../..", "raft", RejoinNote) // see LogDirs
	return d.namesLog(note, log)
}

// namesLog reports whether the file at path is readable, and contains the ID of a log.
func (d *Dir) namesLog(path, log string) bool {
	named, err := readFile(d.fs, path, maxLogID)
	return err == nil && log != "" && string(named) == log
}

// rejoinedMark takes over the log ID of a RejoinNote in data that the node itself has moved aside, once the node has a log again.
// Data that has diverged, or that an operator has moved, never gets the mark. Release 0.9 deletes data that has a file REJOINED
// without comparing log IDs, so the mark has another name.
const rejoinedMark = "REJOINED.log-id"

// EndRejoin removes every RejoinNote, because the cluster may have another history by the next rejoin. It first marks the
// data for IsReplacedBy.
func (d *Dir) EndRejoin() (err error) {
	rejoined := d.rejoined()
	for _, dir := range slices.Concat(rejoined, inEach(d.fs, d.path, ".old-", ""), []string{d.path}) {
		path := d.fs.PathJoin(dir, "raft", RejoinNote)
		if _, missing := d.fs.Stat(path); missing != nil {
			continue
		}
		if log, unreadable := readFile(d.fs, path, maxLogID); unreadable == nil && slices.Contains(rejoined, dir) {
			_ = snapshot.ReplaceFile(d.fs, d.fs.PathJoin(dir, rejoinedMark), log) // without the mark, the status asks an operator to delete the data
		}
		err = errors.Join(err, snapshot.RemoveDurably(d.fs, path))
	}
	return err
}

// OldData returns the directories to which the node itself has moved its data, unless they are empty.
func (d *Dir) OldData() []string {
	return slices.DeleteFunc(d.rejoined(), func(dir string) bool { return holdsNothing(d.fs, dir) })
}

// IsReplacedBy reports whether a directory of OldData has damaged data of the given log, which a rejoin has replaced. That is false
// after a recovery or restore, which changes the log ID, and if an operator has turned the directory into a symbolic link.
func (d *Dir) IsReplacedBy(dir, log string) bool {
	target, err := Canonical(d.fs, dir)
	return err == nil && target == dir && d.namesLog(d.fs.PathJoin(dir, rejoinedMark), log)
}

// DeleteReplaced durably deletes the node's files in a directory for which IsReplacedBy is true, and the directory if it has no
// others. Those may be data that was moved aside earlier, such as .old-1. It removes the mark last, so that it can be repeated
// after an interruption.
func (d *Dir) DeleteReplaced(dir string) error {
	names, err := d.fs.List(dir)
	hasOthers := false
	slices.Sort(names)
	for _, name := range slices.Backward(names) { // raft precedes logs, whose savepoint the proof for its entries needs
		if ofNode(name) {
			err = errors.Join(err, d.fs.RemoveAll(d.fs.PathJoin(dir, name)))
		} else if name != rejoinedMark {
			hasOthers = true
		}
	}
	if err == nil {
		err = snapshot.SyncDir(d.fs, dir)
	}
	if err == nil {
		err = snapshot.RemoveDurably(d.fs, d.fs.PathJoin(dir, rejoinedMark))
	}
	if err != nil || hasOthers {
		return err
	}
	return snapshot.RemoveDurably(d.fs, dir)
}

// rejoined returns the rejoinDirs, except for a symbolic link to the data directory, which release 0.6 may have left.
func (d *Dir) rejoined() []string {
	return slices.DeleteFunc(rejoinDirs(d.fs, d.path), func(dir string) bool {
		target, err := Canonical(d.fs, dir)
		return err != nil || target == d.path
	})
}

// ReleaseEarlierSpace releases the ballast and the preallocated space in the data that the node has moved aside.
// It must precede Open, which needs space to create Raft's log.
func ReleaseEarlierSpace(fs vfs.FS, path string) (err error) {
	d := &Dir{fs: fs, path: path}
	if canonical, err := Canonical(fs, path); err == nil { // Open reports an error
		d.path = canonical
	}
	for _, dir := range d.rejoined() {
		err = errors.Join(err, d.fs.RemoveAll(d.fs.PathJoin(dir, "ballast")), trimRaftLog(fs, dir))
	}
	return err
}

// ReleasePreallocatedSpace releases the unused end of the node's own Raft log, for a start on a disk that is completely full. It
// must precede Open.
func ReleasePreallocatedSpace(fs vfs.FS, path string) error { return trimRaftLog(fs, path) }

// trimRaftLog deallocates the unused end of a data directory's Raft log. It keeps all entries, which may be the last copy of
// events. It skips a directory that it cannot lock, because another process may be writing to it.
func trimRaftLog(fs vfs.FS, dir string) error {
	files := slices.DeleteFunc(inEach(fs, fs.PathJoin(dir, "raft", "wal"), "", ""), func(path string) bool {
		return !strings.HasSuffix(path, ".wal")
	})
	if len(files) == 0 || vfs.Root(fs) != vfs.Default {
		return nil
	}
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil //nolint:nilerr // the next start tries again
	}
	for _, path := range files {
		err = errors.Join(err, deallocateZeros(path))
	}
	return errors.Join(err, lock.Close())
}

// MakeRoom deletes states from the data that the node has moved aside, oldest first, until needed bytes are free. Events can be
// exported without a state. It keeps the checkpoint of deletions, which may be the only trace of a deletion in a damaged segment.
func (d *Dir) MakeRoom(needed int64) (err error) {
	fs := d.fs
	for _, dir := range slices.Backward(d.rejoined()) {
		snapshots := inEach(fs, fs.PathJoin(dir, "raft", "snapshots"), "", "state")
		images := inEach(fs, fs.PathJoin(dir, "logs", "main"), "gen-", "state")
		for _, state := range slices.Concat(snapshots, images) {
			if snapshot.CheckSpace(fs, d.path, needed) == nil {
				return err
			}
			for _, path := range inEach(fs, state, "", "") {
				if fs.PathBase(path) != "DELETIONS" {
					err = errors.Join(err, fs.RemoveAll(path))
				}
			}
		}
	}
	return err
}
