package offline

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm"
	"cairn/internal/space"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// RepairMetadata restores the small files and empty directories whose loss has destroyed no information: node.json and a
// snapshot's META and MANIFEST from their copies, CURRENT from the snapshot, and SAVEPOINT from the state. It reports each
// repair. It leaves all other problems, including a missing or locked directory, to the caller's next step.
func RepairMetadata(fs vfs.FS, dir string, report func(path, cause string)) error {
	d, _, err := datadir.Inspect(fs, dir, fsm.SupportedVersion)
	if err != nil {
		return nil //nolint:nilerr // opening the directory reports it
	}
	err = eachFix(fs, d, func(fix snapshot.Fix) error {
		err := fix.Apply(fs)
		if fix.Cause == "" && space.IsFull(err) {
			return fs.RemoveAll(fix.Path) // a node can run without the second copy, but must not keep an outdated one
		}
		if err != nil {
			return fmt.Errorf("restore %s: %w", fix.Path, err)
		}
		if fix.Cause != "" {
			report(fix.Path, fix.Cause)
		}
		return nil
	})
	return errors.Join(err, d.Close())
}

// eachFix calls apply for each fix, which must make it visible in fs, because later fixes are derived from the restored files.
func eachFix(fs vfs.FS, d *datadir.Dir, apply func(snapshot.Fix) error) error {
	for _, find := range []func() []snapshot.Fix{
		d.FixNode,
		func() []snapshot.Fix { return snapshot.FixSnapshots(fs, d.Snapshots()) },
		func() []snapshot.Fix { return snapshot.FixCurrent(fs, d.Log(), d.Snapshots()) },
		func() []snapshot.Fix { return fixSavepoint(fs, d) },
	} {
		for _, fix := range find() {
			if err := apply(fix); err != nil {
				return err
			}
		}
	}
	return nil
}

// fixSavepoint derives a damaged SAVEPOINT from the state. The file exists to reveal a state that has fallen behind. That is
// harmless if the state has reached the newest snapshot, because Raft's log has all later entries.
func fixSavepoint(fs vfs.FS, d *datadir.Dir) []snapshot.Fix {
	found, err := snapshot.Inspect(fs, d.Log(), d.Snapshots())
	if err != nil {
		return nil
	}
	var covered uint64
	if found.Manifest != nil {
		covered = found.Manifest.Index
	}
	noted, _, err := snapshot.ReadSavepoint(fs, found.Image)
	cause := snapshot.DamageOf(err)
	if err == nil && noted < covered {
		cause = "it is older than the newest snapshot"
	}
	neverSaved := errors.Is(err, os.ErrNotExist) && covered == 0
	if cause == "" || neverSaved {
		return nil
	}
	saved, ok := stateCheckpoint(fs, found.StateDir)
	if !ok || saved.index < covered {
		return nil
	}
	return []snapshot.Fix{{Path: fs.PathJoin(found.Image, "SAVEPOINT"), Contents: snapshot.EncodeSavepoint(saved.index, saved.position), Cause: cause}}
}

// checkpoint records that the log ended at a position when the entry with an index had been applied.
type checkpoint struct{ index, position uint64 }

// stateCheckpoint returns the savepoint of the state in dir. ok is false if the state cannot be opened.
func stateCheckpoint(fs vfs.FS, dir string) (c checkpoint, ok bool) {
	state, err := fsm.OpenState(newView(fs).unpacked(), dir)
	if err != nil {
		return c, false
	}
	c.index, c.position = state.Savepoint()
	return c, state.Close() == nil
}

// inspected is a locked data directory, seen as RepairMetadata would leave it.
type inspected struct {
	fs     vfs.FS
	dir    *datadir.Dir
	fixes  []snapshot.Fix // the damage that fs hides
	faults []error        // the other damage that package datadir has found
}

// inspect locks a data directory, which may be damaged or read-only. The caller must close the result's dir.
func inspect(fs vfs.FS, dir string) (*inspected, error) {
	v := newView(fs)
	in := &inspected{fs: v.unpacked()}
	var err error
	if in.dir, in.faults, err = datadir.Inspect(in.fs, dir, fsm.SupportedVersion); err != nil {
		return nil, err
	}
	err = eachFix(in.fs, in.dir, func(fix snapshot.Fix) error {
		if fix.Cause == "" {
			return nil
		}
		in.fixes = append(in.fixes, fix)
		return v.show(fix)
	})
	if err == nil && len(in.fixes) == 0 {
		return in, nil
	}
	if err = errors.Join(err, in.dir.Close()); err != nil {
		return nil, err
	}
	in.dir, in.faults, err = datadir.Inspect(in.fs, dir, fsm.SupportedVersion) // reads the restored files
	return in, err
}
