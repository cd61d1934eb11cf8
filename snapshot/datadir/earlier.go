package datadir

import (
	"errors"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/snapshot"
)

// LogDirs returns the directories with segments in a data directory, oldest image first. It needs no other file to be intact.
func LogDirs(fs vfs.FS, dir string) []string {
	return inEach(fs, fs.PathJoin(dir, "logs", "main"), "gen-", "log")
}

// inEach returns the path of sub in each entry of dir that has a prefix. A directory that cannot be listed has no entries.
func inEach(fs vfs.FS, dir, prefix, sub string) (paths []string) {
	names, _ := fs.List(dir)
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

// MakeRoom frees the space that a rejoining node needs for its new state. If the disk cannot hold spare bytes and another state,
// it deletes the ballast and the state from the data that the node has moved aside. Every event can still be exported from there,
// because the state is derived from the segments.
func (d *Dir) MakeRoom(spare int64) (err error) {
	fs := d.fs
	var derived []string
	for _, dir := range rejoinDirs(fs, d.path) {
		if target, err := Canonical(fs, dir); err != nil || target == d.path { // release 0.6 may have left a symbolic link
			continue
		}
		derived = append(derived, fs.PathJoin(dir, "ballast"))
		derived = append(derived, inEach(fs, fs.PathJoin(dir, "logs", "main"), "gen-", "state")...)
		derived = append(derived, inEach(fs, fs.PathJoin(dir, "raft", "snapshots"), "", "state")...)
	}
	needed := spare
	for _, dir := range derived {
		for _, path := range inEach(fs, dir, "", "") {
			if info, err := fs.Stat(path); err == nil {
				needed += info.Size()
			}
		}
	}
	if snapshot.CheckSpace(fs, d.path, needed) == nil {
		return nil
	}
	for _, dir := range derived {
		err = errors.Join(err, fs.RemoveAll(dir))
	}
	return err
}
