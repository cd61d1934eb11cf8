package datadir

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/nodeid"
	"cairn/snapshot"
)

// A new data directory is staged inside its final location, because that may be a mount point or the only path that the
// process can write to. The complete staging directory is atomically renamed to "new". Its contents then move up one
// level, node.json last. DESIGN.md describes crash recovery.
const (
	buildingName  = "building"  // staging directory for a new node
	restoringName = "restoring" // staging directory for a restore
	readyName     = "new"       // a staging directory that is complete
	// copiedName is the subdirectory of restoringName that holds a restore's downloads. The leading dot keeps stateOf
	// from treating it as a foreign file.
	copiedName = ".copied"
)

// state classifies the contents of a data directory.
type state int

const (
	absent    state = iota // the directory is missing or holds no data
	restoring              // an interrupted restore
	ready                  // staging is complete, but its contents must still be moved into place
	begun                  // an existing data directory, possibly with missing parts
)

// stateOf returns the state of a directory without changing it.
func stateOf(fs vfs.FS, dir string) (state, error) {
	st, err := fs.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		return absent, nil
	}
	if err != nil {
		return 0, fmt.Errorf("data directory %s: %w", dir, err)
	}
	if !st.IsDir() {
		return 0, &ForeignError{Dir: dir, Reason: "it is a file"}
	}
	names, err := fs.List(dir)
	if err != nil {
		return 0, fmt.Errorf("data directory %s: %w", dir, err)
	}
	present := map[string]bool{}
	foreign := ""
	foreignLock := false
	for _, name := range names {
		present[name] = true
		switch name {
		case nodeFile, "raft", "logs":
		case lockFile: // Cairn's own is empty, and locking would truncate another program's
			lock, err := fs.Stat(fs.PathJoin(dir, name))
			if err != nil && !errors.Is(err, os.ErrNotExist) { // it may be a symbolic link to a file that locking creates
				return 0, fmt.Errorf("data directory %s: %w", dir, err)
			}
			foreignLock = err == nil && !lock.IsDir() && lock.Size() > 0
		case buildingName, restoringName, readyName: // Cairn eventually deletes these directories, so verify that it created them
			present[name], err = builtHere(fs, fs.PathJoin(dir, name))
			if err != nil {
				return 0, fmt.Errorf("data directory %s: %w", dir, err)
			}
			if !present[name] {
				foreign = name
			}
		default:
			if !fromSystem(name) {
				foreign = name
			}
		}
	}

	switch {
	case present[nodeFile]:
		return begun, nil
	case foreignLock:
		return 0, foreignError(fs, dir, lockFile)
	case present[readyName]:
		return ready, nil
	case present["raft"], present["logs"]:
		return begun, nil
	case present[restoringName]:
		return restoring, nil
	case foreign != "":
		return 0, foreignError(fs, dir, foreign)
	}
	return absent, nil
}

// foreignError returns the error for a directory that has the unrelated entry name, and no node.
func foreignError(fs vfs.FS, dir, name string) error {
	err := &ForeignError{Dir: dir, Reason: fmt.Sprintf("it holds %s, but no %s", name, nodeFile)}
	if node := fs.PathJoin(dir, FirstDevNode); Holds(fs, node) {
		err.DevNode = node
	}
	return err
}

// Holds reports whether dir has a node's data, which may be damaged or partly restored. A single familiar name, such as
// logs, is not enough.
func Holds(fs vfs.FS, dir string) bool {
	st, _ := stateOf(fs, dir) // an unreadable or foreign directory counts as absent
	if st != begun {
		return st != absent
	}
	found := 0
	for _, name := range []string{nodeFile, "raft", "logs"} {
		if _, err := fs.Stat(fs.PathJoin(dir, name)); err == nil {
			found++
		}
	}
	return found > 1
}

// builtHere reports whether dir is a directory that contains only names that Cairn creates.
func builtHere(fs vfs.FS, dir string) (bool, error) {
	st, err := fs.Stat(dir)
	if err != nil || !st.IsDir() {
		return false, err
	}
	names, err := fs.List(dir)
	for _, name := range names {
		switch strings.TrimSuffix(name, ".tmp") {
		case "logs": // many programs use this name
			if st, err := fs.Stat(fs.PathJoin(dir, name)); err != nil || !st.IsDir() {
				return false, err
			}
			logs, err := fs.List(fs.PathJoin(dir, name))
			if err != nil || slices.ContainsFunc(logs, func(log string) bool { return log != "main" && !fromSystem(log) }) {
				return false, err
			}
		case "raft", lockFile, nodeFile, runsFile, metFile, upgradeFile, signerFile, archiveFile, buildingName, restoringName, readyName, copiedName:
		default:
			// Other hidden files may be the user's, and the caller deletes this directory.
			if !strings.HasPrefix(name, "._") && name != ".DS_Store" {
				return false, nil
			}
		}
	}
	return err == nil, err
}

// fromSystem reports whether name can be ignored when deciding if a directory is empty: an entry created by the file
// system or desktop, or a dotfile such as those in a service's home directory.
func fromSystem(name string) bool {
	switch name {
	case "lost+found", "aquota.user", "aquota.group", "System Volume Information", "$RECYCLE.BIN":
		return true
	}
	return strings.HasPrefix(name, ".")
}

// build initializes an empty, locked data directory. It first removes the remains of any earlier attempt.
func build(fs vfs.FS, dir string, o Options) error {
	staged := fs.PathJoin(dir, buildingName)
	if err := fs.RemoveAll(staged); err != nil {
		return err
	}
	if err := fill(fs, staged, o); err != nil {
		return err
	}
	return activate(fs, dir, staged)
}

// fill durably creates all files and subdirectories of a new data directory in dir.
func fill(fs vfs.FS, dir string, o Options) error {
	for _, p := range parts {
		if p.folder {
			if err := fs.MkdirAll(fs.PathJoin(dir, p.path), 0o700); err != nil {
				return err
			}
		}
	}
	if err := snapshot.CreateImages(fs, fs.PathJoin(dir, "logs", "main")); err != nil {
		return err
	}
	if err := o.Build(dir); err != nil {
		return err
	}
	if err := checkParts(fs, dir); err != nil {
		return fmt.Errorf("build: %w", err)
	}
	n := node{Format: nodeFormat, NodeID: nodeid.NewServer(o.ID), MinVersion: 1}
	if err := snapshot.ReplaceFile(fs, fs.PathJoin(dir, nodeFile), encodeNode(n)); err != nil {
		return err
	}
	return snapshot.SyncTree(fs, dir)
}

// activate moves the complete, durable contents of the staging directory into its parent, dir.
func activate(fs vfs.FS, dir, staged string) error {
	if vfs.Root(fs) == vfs.Default { // best effort: another user may own the directory, or the file system may not support permissions
		_ = os.Chmod(dir, 0o700)
	}
	if err := fs.Rename(staged, fs.PathJoin(dir, readyName)); err != nil {
		return err
	}
	if err := snapshot.SyncDir(fs, dir); err != nil {
		return err
	}
	// Sync the parent too, because the process that created the directory may not have.
	if err := snapshot.SyncDir(fs, fs.PathDir(dir)); err != nil && !forbidden(err) {
		return err
	}
	return finishBuild(fs, dir)
}

// finishBuild moves the staged files from "new" into dir. It moves node.json last, after the others are durable,
// because that file marks the directory as complete. It can be repeated after any interruption.
func finishBuild(fs vfs.FS, dir string) error {
	from := fs.PathJoin(dir, readyName)
	for _, name := range []string{"raft", "logs", nodeFile} {
		err := fs.Rename(fs.PathJoin(from, name), fs.PathJoin(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := snapshot.SyncDir(fs, dir); err != nil {
			return err
		}
	}
	return nil
}

// sweep durably removes leftover staging directories, which could be mistaken for new data if node.json were lost.
func sweep(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	removed := false
	for _, name := range names {
		switch name {
		case buildingName, restoringName, readyName:
			path := fs.PathJoin(dir, name)
			own, err := builtHere(fs, path)
			if err != nil {
				return err
			}
			if !own {
				continue
			}
			if err := fs.RemoveAll(path); err != nil {
				return err
			}
			removed = true
		}
	}

	if !removed {
		return nil
	}
	return snapshot.SyncDir(fs, dir)
}

// forbidden reports whether err means that syncing the parent directory is not permitted or not supported. The caller
// ignores such errors.
func forbidden(err error) bool {
	return errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EINVAL)
}
