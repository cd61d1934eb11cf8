package datadir

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/snapshot"
)

// nodeCopy is the second copy of node.json. Earlier releases would take it for a foreign file if it were beside the first.
const nodeCopy = "raft/" + nodeFile + snapshot.CopySuffix

// FixNode returns the fix, if any, for node.json or its copy.
func (d *Dir) FixNode() []snapshot.Fix {
	if checkPart(d.fs, d.path, "raft", true) != nil {
		return nil
	}
	return snapshot.FixPair(d.fs, d.Path(nodeFile), d.Path(nodeCopy), func(b []byte) error {
		_, err := decodeNode(b)
		if err == nil || errors.As(err, new(errFormat)) {
			return err
		}
		return &snapshot.CorruptError{File: nodeFile, Reason: err.Error()}
	})
}

// Recreate creates the missing subdirectories of a directory from Inspect. If node.json is lost, it writes a new one for server.
func (d *Dir) Recreate(server string) error {
	if err := d.makeFolders(d.path); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.node.NodeID != "" {
		return nil
	}
	return d.replaceLocked(node{Format: nodeFormat, NodeID: server, MinVersion: 1})
}

func (d *Dir) makeFolders(root string) error {
	for _, p := range parts {
		if !p.folder {
			continue
		}
		if err := snapshot.MakeDir(d.fs, d.fs.PathJoin(root, p.path), 0o700); err != nil {
			return err
		}
	}
	return nil
}

// ResetRaft replaces Raft's files, on the OS file system, with an empty log and the given term. That is safe only if the newest
// snapshot covers all entries and lists no other member. The stable store is missing in between, so the node cannot start
// with a mixture.
func (d *Dir) ResetRaft(term uint64) error {
	staged := &Dir{fs: d.fs, path: d.Path(buildingName)}
	for _, step := range []func() error{
		func() error { return d.fs.RemoveAll(staged.path) },
		func() error { return d.makeFolders(staged.path) },
		func() error { return BuildRaft(staged.path) },
		func() error { return SetTerm(staged.StableDB(), term) },
		func() error { return snapshot.SyncTree(d.fs, staged.path) },
		func() error { return snapshot.RemoveDurably(d.fs, d.StableDB()) },
		func() error { return snapshot.RemoveDurably(d.fs, d.WAL()) },
		func() error { return d.fs.Rename(staged.WAL(), d.WAL()) },
		func() error { return d.fs.Rename(staged.StableDB(), d.StableDB()) },
		func() error { return snapshot.SyncDir(d.fs, d.Path("raft")) },
		func() error { return snapshot.RemoveDurably(d.fs, staged.path) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("replace Raft's files: %w", err)
		}
	}
	return nil
}

// KeepAside hard-links the events of an image and Raft's log into a new subdirectory .old-N, where MovedAside finds them.
// Events can be exported from the result, but no node can start with it.
func (d *Dir) KeepAside(image string) (string, error) {
	kept := &Dir{fs: d.fs}
	for n := 1; ; n++ {
		kept.path = d.Path(fmt.Sprint(".old-", n))
		_, err := d.fs.Stat(kept.path)
		if errors.Is(err, os.ErrNotExist) {
			break
		}
		if err != nil {
			return "", err
		}
	}
	keptImage := d.fs.PathJoin(kept.Log(), d.fs.PathBase(image))
	return kept.path, errors.Join(
		linkFiles(d.fs, image, keptImage),
		linkFiles(d.fs, d.fs.PathJoin(image, "log"), d.fs.PathJoin(keptImage, "log")),
		linkFiles(d.fs, d.WAL(), kept.WAL()),
	)
}

// linkFiles durably links the files of a directory, if it exists, but not its subdirectories.
func linkFiles(fs vfs.FS, from, to string) error {
	names, err := fs.List(from)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := errors.Join(err, snapshot.MakeDir(fs, to, 0o700)); err != nil {
		return err
	}
	for _, name := range names {
		path := fs.PathJoin(from, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			continue
		}
		if err := snapshot.LinkOrCopy(fs, path, fs.PathJoin(to, name)); err != nil {
			return err
		}
	}
	return snapshot.SyncDir(fs, to)
}
