package datadir

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/snapshot"
)

// DivergedSuffix marks the directory to which a node moves its data before it rejoins. It is either appended to the
// data directory's path or used as a subdirectory name.
const DivergedSuffix = ".diverged"

// RejoinSuffixes returns the suffixes for successive rejoins after damage. They are few, so that a failing disk does not fill up
// with copies.
func RejoinSuffixes() []string {
	return []string{DivergedSuffix, DivergedSuffix + ".2", DivergedSuffix + ".3"}
}

// asideSuffix matches DivergedSuffix, and the names that the procedures in docs/recovery.md use in the same two ways.
var asideSuffix = regexp.MustCompile(`^\.(diverged|old\b|\d\d\d\d-\d\d-\d\d)`)

// MoveAside tells an operator how to empty a data directory so that MovedAside finds the data. It also works for a mount
// point or a symbolic link. The container image has no shell, so a pod gets a new volume instead.
const MoveAside = "move the contents of the data directory into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-a-volume instead)"

// MovedAside returns the directories with earlier data of this node. An unreadable directory counts, but an empty one
// does not.
func (d *Dir) MovedAside() []string {
	found, paths := d.findAside()
	if len(found) > 0 {
		d.unsynced.Store(nil)
	} else if d.unsynced.Load() == nil { // the operator's deletion must survive a power failure
		parents := append(paths, d.path, d.fs.PathDir(d.path), d.fs.PathDir(d.given))
		unsynced := slices.DeleteFunc(parents, func(dir string) bool {
			err := snapshot.SyncDir(d.fs, dir)
			return err == nil || errors.Is(err, os.ErrNotExist)
		})
		d.unsynced.Store(&unsynced)
	}
	return found
}

// MovedAsideOf is like Dir.MovedAside for a data directory that is not open, and may be missing. It changes nothing.
func MovedAsideOf(fs vfs.FS, path string) []string {
	d := &Dir{fs: fs, path: path, given: path}
	if canonical, err := Canonical(fs, path); err == nil { // opening the directory reports an error
		d.path = canonical
	}
	found, _ := d.findAside()
	return found
}

// findAside returns the directories with earlier data, and all candidates for them.
func (d *Dir) findAside() (found, paths []string) {
	paths, _ = d.searchAside()
	for i, path := range paths {
		// Release 0.6 renames a symbolic link instead of its target. Deleting that link would leave the data.
		if target, err := Canonical(d.fs, path); err == nil {
			paths[i] = target
		}
	}

	slices.Sort(paths)
	found = slices.DeleteFunc(slices.Compact(slices.Clone(paths)), func(path string) bool {
		return path == d.path || holdsNothing(d.fs, path)
	})
	return found, paths
}

// holdsNothing reports whether path is missing, is not a directory, or is an empty one.
func holdsNothing(fs vfs.FS, path string) bool {
	names, err := fs.List(path)
	empty := err == nil && !slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" })
	return empty || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// Unsearched returns the directories that MovedAside cannot sync or list. It finds only RejoinSuffixes in the latter.
func (d *Dir) Unsearched() []string {
	_, unlisted := d.searchAside()
	if unsynced := d.unsynced.Load(); unsynced != nil {
		unlisted = append(unlisted, *unsynced...)
	}
	slices.Sort(unlisted)
	return slices.Compact(unlisted)
}

// searchAside returns the candidates for MovedAside within the data directory, beside it, and beside a link to it.
func (d *Dir) searchAside() (paths, unlisted []string) {
	search := func(dir, prefix string) {
		names, err := d.fs.List(dir)
		if err != nil {
			unlisted = append(unlisted, dir)
			for _, suffix := range RejoinSuffixes() {
				names = append(names, prefix+suffix)
			}
		}
		for _, name := range names {
			if suffix, ok := strings.CutPrefix(name, prefix); ok && asideSuffix.MatchString(suffix) {
				paths = append(paths, d.fs.PathJoin(dir, name))
			}
		}
	}
	search(d.path, "")
	for _, path := range slices.Compact([]string{d.path, d.given}) {
		search(d.fs.PathDir(path), d.fs.PathBase(path))
	}
	return paths, unlisted
}

// IsCopyOf reports whether path is another data directory of the same server.
func (d *Dir) IsCopyOf(path string) bool {
	other, err := readNode(d.fs, path, d.version)
	resolved, _ := Canonical(d.fs, path) // a moved directory may have left a symbolic link
	return err == nil && resolved != d.path && other.NodeID == d.Server()
}
