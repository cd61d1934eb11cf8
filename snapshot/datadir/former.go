package datadir

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/snapshot"
)

// If permissions allow, the log ID is also stored in a sibling file, such as data.log-id for the directory data. A node
// that starts on an emptied directory can then detect that it used to hold a log.
const besideSuffix = ".log-id"

// Former returns the ID of the log that this path held previously, and the sibling file that records it. Both are "" if
// no ID is recorded or it equals the current one.
func (d *Dir) Former() (logID, file string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	file = d.path + besideSuffix
	b, err := readFile(d.fs, file, maxNode)
	id := strings.TrimSpace(string(b))
	if err != nil || !validLogID(id) || id == d.node.LogID {
		return "", ""
	}
	return id, file
}

// NoteBeside writes the log ID to a sibling file of the data directory, for Former. A failure does not affect normal
// operation.
func (d *Dir) NoteBeside() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	file := d.path + besideSuffix
	line := d.node.LogID + "\n"
	b, err := readFile(d.fs, file, maxNode)
	upToDate := err == nil && strings.TrimSpace(string(b)) == d.node.LogID
	if d.node.LogID == "" || upToDate {
		return nil
	}
	err = snapshot.ReplaceFile(d.fs, file, []byte(line))
	if err != nil && overwrite(d.fs, file, line) == nil {
		return nil
	}
	return err
}

// overwrite replaces the contents of an existing file in place. It is a fallback for the Debian service, which may
// write this file but not create others in its directory. If a crash tears the write, the next startup repeats it.
func overwrite(fs vfs.FS, file, line string) error {
	info, err := fs.Stat(file)
	if err != nil {
		return err
	}
	f, err := fs.OpenReadWrite(file, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	line += strings.Repeat("\n", max(0, int(info.Size())-len(line))) // pad to cover longer previous contents
	_, err = f.WriteAt([]byte(line), 0)
	return errors.Join(err, f.Sync(), f.Close())
}

// Present returns a *VanishedError if the directory or a required file is no longer at its path, for example after an
// unmount or a move. Without this check, the node would keep writing to open files that it cannot find after a restart.
func (d *Dir) Present() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	onDisk, err := readNode(d.fs, d.path, d.version)
	if errors.As(err, new(*MissingPartError)) && checkParts(d.fs, d.path) == nil { // the disk is still mounted
		return &VanishedError{Dir: d.path, Part: d.fs.PathJoin(d.path, nodeFile)}
	}
	replaced := err == nil && onDisk.NodeID != d.node.NodeID
	if errors.As(err, new(*MissingPartError)) || replaced {
		return &VanishedError{Dir: d.path}
	}
	if partErr, ok := errors.AsType[*MissingPartError](checkParts(d.fs, d.path)); ok {
		return &VanishedError{Dir: d.path, Part: d.fs.PathJoin(d.path, partErr.Part)}
	}
	return nil // other errors do not prove that the directory is gone
}
