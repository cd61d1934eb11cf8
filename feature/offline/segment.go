package offline

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// maxCorrections limits the flipped bits that CorrectFile looks for, because each search reads the segment.
const maxCorrections = 8

// withImages calls use with the locked data directory of a stopped node.
func withImages(fs vfs.FS, dir string, use func(*datadir.Dir, *snapshot.Images) error) error {
	d, err := datadir.Open(fs, dir, datadir.Options{Version: fsm.SupportedVersion})
	if err != nil {
		return err
	}
	images, err := snapshot.OpenImages(fs, d.Log(), d.Snapshots())
	if err == nil {
		err = use(d, images)
	}
	return errors.Join(err, d.Close())
}

// CorrectFile repairs a file of a stopped node's event log without other nodes. It fails if damage remains before the savepoint.
func CorrectFile(fs vfs.FS, dir, name string) error {
	return withImages(fs, dir, func(d *datadir.Dir, images *snapshot.Images) error {
		path := fs.PathJoin(images.LogDir(), name)
		if name == eventlog.ErasedName { // without the file, the node checks and overwrites all erased payloads again
			return fs.RemoveAll(path)
		}
		position, err := durablePosition(fs, d, images)
		if err != nil {
			return err
		}
		for range maxCorrections {
			corrected, err := eventlog.Correct(fs, path)
			if err != nil {
				return err
			}
			if !corrected {
				break
			}
			if intactThrough(fs, path, position) {
				return nil
			}
		}
		return errors.New("flipped bits do not explain the damage")
	})
}

// intactThrough reports whether a segment has no damage up to the savepoint at position.
func intactThrough(fs vfs.FS, path string, position uint64) bool {
	if prefix, _ := eventlog.PrefixTo(fs, path, position); prefix.Last >= position { // the prefix is valid despite an error
		return true
	}
	_, err := eventlog.VerifySegment(fs, path)
	return err == nil
}

// MergeSegment repairs a stopped node's segment with the intact parts of other nodes' copies, which may be damaged too. The
// result replaces the damaged file when it is complete and durable.
func MergeSegment(fs vfs.FS, dir, name string, others []eventlog.Copy) error {
	return withImages(fs, dir, func(d *datadir.Dir, images *snapshot.Images) error {
		position, err := durablePosition(fs, d, images)
		if err != nil {
			return err
		}
		scratch := fs.PathJoin(d.Log(), repairName)
		if err := snapshot.MakeDir(fs, scratch, 0o700); err != nil {
			return err
		}
		own := eventlog.CopyOf(fs, fs.PathJoin(images.LogDir(), name))
		merged := fs.PathJoin(scratch, name)
		err = eventlog.Merge(fs, merged, position, slices.Concat([]eventlog.Copy{own}, others))
		if err == nil {
			err = checkSameHistory(fs, images.LogDir(), scratch, name, position)
		}
		if err == nil {
			err = replaceSegment(fs, images.LogDir(), name, merged)
		}
		return errors.Join(err, snapshot.RemoveDurably(fs, scratch))
	})
}

// checkSameHistory fails if the replacement of a segment has another event in the place of one that is readable in the damaged file, up
// to the savepoint at position. The log ID does not rule that out, because it survives a rollback of a peer's disk. The last event
// does not either, because a merge can take a single frame from a peer.
func checkSameHistory(fs vfs.FS, ownDir, replacementDir, name string, position uint64) error {
	base, err := strconv.ParseUint(strings.TrimSuffix(name, ".seg"), 10, 64)
	if err != nil {
		return fmt.Errorf("%s is not the name of a segment: %w", name, err)
	}
	seed := maphash.MakeSeed()
	headers := map[uint64]uint64{} // the hashes of the replacement's record headers, by position
	end := uint64(0)
	err = eachReadable(fs, replacementDir, base, position, func(r *eventlog.Remnant) error {
		end = r.Event.Position
		headers[end] = maphash.Bytes(seed, r.Header)
		return nil
	})
	if err != nil {
		return err
	}
	return eachReadable(fs, ownDir, base, end, func(r *eventlog.Remnant) error {
		if headers[r.Event.Position] == maphash.Bytes(seed, r.Header) {
			return nil
		}
		return fmt.Errorf("segment %s has another event at position %d than a peer's: the two nodes have diverged. It was not changed; "+
			"save its events with 'cairn export --data', and find out which one is right", name, r.Event.Position)
	})
}

// eachReadable calls visit for the readable events from position first to last.
func eachReadable(fs vfs.FS, dir string, first, last uint64, visit func(*eventlog.Remnant) error) error {
	err := eventlog.Remnants(fs, dir, first-1, nil, func(r *eventlog.Remnant) error {
		if r.Event.Position > last {
			return errEnough
		}
		return visit(r)
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// replaceSegment durably moves the synced file at path into the log in dir.
func replaceSegment(fs vfs.FS, dir, name, path string) error {
	if err := eventlog.ResetWipeProgress(fs, dir, dir); err != nil { // a peer's file may contain erased data
		return err
	}
	if err := fs.Rename(path, fs.PathJoin(dir, name)); err != nil {
		return fmt.Errorf("put %s in place: %w", name, err)
	}
	return snapshot.SyncDir(fs, dir)
}
