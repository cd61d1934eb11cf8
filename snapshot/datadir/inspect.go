package datadir

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Inspect locks a data directory like Open, for read-only use. Instead of rejecting a corrupt directory, it returns one
// fault for an invalid node.json, one for each missing file and one for the first unreadable note. It modifies nothing,
// except that it creates the lock file and finishes the last step of an interrupted initialization. It also works
// on a read-only disk.
//
// The returned Dir has the IDs that could be read. Call Recreate before changing it. Inspect returns an error if
// the directory does not exist, is not a data directory, is in use or requires a newer binary.
func Inspect(fs vfs.FS, dir string, version uint32) (d *Dir, faults []error, err error) {
	if dir, err = Canonical(fs, dir); err != nil {
		return nil, nil, fmt.Errorf("data directory: %w", err)
	}
	st, err := stateOf(fs, dir)
	if err != nil {
		return nil, nil, err
	}
	if st == absent {
		return nil, nil, fmt.Errorf("data directory %s %w", dir, ErrMissing)
	}
	lock, err := lockDir(fs, dir)
	if errors.As(err, new(*os.PathError)) && vfs.Root(fs) == vfs.Default { // the lock file cannot be written
		lock, err = lockShared(fs.PathJoin(dir, lockFile))
	}
	if err != nil {
		return nil, nil, inDir(dir, "data directory", err)
	}
	if st, err = stateOf(fs, dir); err == nil && st == ready {
		err = finishBuild(fs, dir)
	} else if st == restoring {
		err = &RestoringError{dir}
	}
	if err != nil {
		return nil, nil, errors.Join(err, lock.Close())
	}
	d = &Dir{fs: fs, path: dir, given: dir, version: version, lock: lock}
	fault := func(err error) error {
		if errors.As(err, new(*MissingPartError)) || errors.As(err, new(*DamageError)) {
			faults = append(faults, err)
			return nil
		}
		return err
	}
	d.node, err = readNode(fs, dir, version)
	if errors.Is(err, syscall.EIO) {
		err = &DamageError{d.Path(nodeFile), "the disk cannot read it"}
	}
	err = fault(err)
	for _, p := range parts {
		if err == nil {
			err = fault(checkPart(fs, dir, p.path, p.folder))
		}
	}
	if err != nil {
		return nil, nil, errors.Join(err, lock.Close())
	}
	if err := d.readNotes(); err != nil {
		faults = append(faults, err)
	}
	return d, faults, nil
}
