package datadir

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// DivergedSuffix marks the directory to which a node moves its data before it rejoins. It is either appended to the
// data directory's path or used as a subdirectory name.
const DivergedSuffix = ".diverged"

// asideSuffix matches DivergedSuffix, and the names that the procedures in docs/recovery.md use in the same two ways.
var asideSuffix = regexp.MustCompile(`^\.(diverged|old\b|\d\d\d\d-\d\d-\d\d)`)

// MovedAside returns the directories with earlier data of this node. An unreadable directory counts, but an empty one
// does not.
func (d *Dir) MovedAside() []string {
	paths := []string{d.path + DivergedSuffix, d.fs.PathJoin(d.path, DivergedSuffix)} // the node may not be allowed to list the parent
	for dir, prefix := range map[string]string{d.path: "", d.fs.PathDir(d.path): d.fs.PathBase(d.path)} {
		names, _ := d.fs.List(dir)
		for _, name := range names {
			if suffix, ok := strings.CutPrefix(name, prefix); ok && suffix != DivergedSuffix && asideSuffix.MatchString(suffix) {
				paths = append(paths, d.fs.PathJoin(dir, name))
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(paths, func(path string) bool {
		names, err := d.fs.List(path)
		return err == nil && len(names) == 0 || errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	})
}

// IsCopyOf reports whether path is another data directory of the same server.
func (d *Dir) IsCopyOf(path string) bool {
	other, err := readNode(d.fs, path, d.version)
	resolved, _ := Canonical(d.fs, path) // a moved directory may have left a symbolic link
	return err == nil && resolved != d.path && other.NodeID == d.Server()
}
