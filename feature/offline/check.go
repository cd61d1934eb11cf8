package offline

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/fsm"
	"cairn/internal/nodeid"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Finding is one problem in a data directory.
type Finding struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"` // byte offset in File; 0 may also mean the whole file
	What   string `json:"what"`
	Do     string `json:"do"` // remedy
}

// Remedies. The caller replaces DIRECTORY by the directory that was checked.
const (
	doRepair = "get the segment from another node: cairn repair --data DIRECTORY --from URL"
	// A rebuild needs an intact log, so it comes after a repair.
	doRebuild = "rebuild the state from the log: cairn rebuild --data DIRECTORY"
	doRejoin  = "if the other nodes have a leader, " + datadir.MoveAside + " and start the node as usual: it gets everything from them. " +
		"Otherwise keep the data, stop all nodes, and run: cairn recover --data DIRECTORY"
	doPermit  = "fix the owner and permissions of the file, or delete it if the disk cannot read it"
	doStart   = "start the node, which corrects the bit"
	doRestore = "start the node, which restores the file"
	doNext    = "nothing: the next snapshot of the running node replaces this one"
)

// CheckOptions configures Check.
type CheckOptions struct {
	FS       vfs.FS
	Dir      string         // the data directory of a node
	Progress func(Progress) // called regularly on the caller's goroutine; may be nil
	// VerifyEntry returns an error if a Raft log entry is corrupt. The Raft log is not checked if VerifyEntry is nil or
	// FS is not the operating system's file system.
	VerifyEntry func(*raft.Log) error
}

// Checked is the result of Check.
type Checked struct {
	NodeID   string    `json:"node_id"`
	LogID    string    `json:"log_id"`
	Index    uint64    `json:"index"`    // Raft index of the savepoint (the local durable checkpoint)
	Position uint64    `json:"position"` // event position of the savepoint, up to which the data must be intact
	Bytes    int64     `json:"bytes"`    // size of the segments that were read
	Findings []Finding `json:"findings"`
	Skipped  []string  `json:"skipped"` // what could not be checked because of earlier findings
	// Salvage is what can still be read. Check leaves it nil; the caller can set it from Salvage if there are findings.
	Salvage *Extent `json:"salvage,omitempty"`
}

// Remedies returns the remedies of all findings, each once, in the order in which to apply them.
func (c *Checked) Remedies() []string {
	var all []string
	for _, do := range []string{doRejoin, doPermit, doRepair, doRebuild, doStart, doRestore, doNext} {
		if slices.ContainsFunc(c.Findings, func(f Finding) bool { return f.Do == do }) {
			all = append(all, do)
		}
	}
	return all
}

// Check verifies a whole data directory: node.json, CURRENT, SAVEPOINT and the manifests; every frame, header, digest,
// payload and footer of the log up to the savepoint; every state record and projection row, against the log
// (fsm.StateCheck); the hashes of the newest snapshot's files; and every Raft log entry. After finding corruption, it
// continues with whatever can still be checked.
//
// An error means that the check could not be performed: the node is running, a file is unreadable, a newer release
// wrote the data, or ctx was cancelled. Check modifies nothing in the directory except to create the lock file. It
// rebuilds projections in a temporary directory, which it removes.
func Check(ctx context.Context, o CheckOptions) (c Checked, err error) {
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	in, err := inspect(o.FS, o.Dir)
	if err != nil {
		return c, err
	}

	o.FS = in.fs
	d := in.dir
	defer func() { err = errors.Join(err, d.Close()) }()
	k := check{ctx: ctx, o: &o, dir: d, Checked: &c}
	c.NodeID = nodeid.Of(d.Server())
	c.LogID = d.LogID()
	c.Findings = []Finding{}
	c.Skipped = []string{}
	for _, fix := range in.fixes {
		k.add(fix.Path, 0, fix.Cause, doRestore)
	}
	for _, fault := range in.faults {
		k.fault(fault)
	}

	k.found, err = snapshot.Inspect(o.FS, d.Log(), d.Snapshots())
	if err != nil {
		if !k.corrupt(err, doRejoin) {
			return c, err
		}
		k.skip("snapshot: its description may be damaged")
		k.found, err = snapshot.InspectDamaged(o.FS, d.Log(), d.Snapshots())
		if err != nil {
			return c, err
		}
	}
	return c, k.image()
}

type check struct {
	*Checked
	members raft.Configuration // the latest cluster membership found in Raft's files
	ctx     context.Context
	o       *CheckOptions
	dir     *datadir.Dir
	found   snapshot.Found
	scratch *scratchFS                      // for rebuilt rows; set when the state is opened
	whole   map[string]eventlog.SegmentInfo // intact sealed segments, by name
	tail    uint64                          // Raft index of the last events written after the durable checkpoint; 0 if none or unknown
}

func (k *check) add(file string, offset int64, what, do string) {
	k.Findings = append(k.Findings, Finding{File: file, Offset: offset, What: what, Do: do})
}

func (k *check) skip(what string) { k.Skipped = append(k.Skipped, what) }

// fault converts an error from package datadir into a finding.
func (k *check) fault(err error) {
	var missing *datadir.MissingPartError
	var damage *datadir.DamageError
	var unreadable *datadir.UnreadableError
	switch {
	case errors.As(err, &unreadable):
		k.add(unreadable.File, 0, "it cannot be read: "+unreadable.Err.Error(), doPermit)
	case errors.As(err, &missing):
		k.add(k.o.FS.PathJoin(missing.Dir, missing.Part), 0, "it is missing", doRejoin)
	case errors.As(err, &damage):
		k.add(damage.File, 0, damage.Reason, doRejoin)
	}
}

// damaged reports whether a finding so far can affect the later checks.
func (k *check) damaged() bool {
	return slices.ContainsFunc(k.Findings, func(f Finding) bool { return f.Do != doPermit && f.Do != doRestore })
}

// corrupt adds a finding and returns true if err indicates a corrupt or missing file.
func (k *check) corrupt(err error, do string) bool {
	var segment *eventlog.CorruptError
	var file *snapshot.CorruptError
	var path *os.PathError
	switch {
	case errors.As(err, &segment):
		k.add(segment.File, segment.Offset, segment.Reason, do)
	case errors.As(err, &file):
		k.add(file.File, 0, file.Reason, do)
	case errors.Is(err, os.ErrNotExist) && errors.As(err, &path):
		k.add(path.Path, 0, "it is missing", do)
	default:
		return false
	}
	return true
}

// image checks the image (the log and state directory) that the node will use at its next startup.
func (k *check) image() error {
	fs := k.o.FS
	index, position, err := snapshot.ReadSavepoint(fs, k.found.Image)
	hasSavepoint := err == nil
	manifest := k.found.Manifest
	switch {
	case errors.Is(err, os.ErrNotExist) && (manifest == nil || manifest.Index == 0): // there never was a savepoint
	case err != nil && !k.corrupt(err, doRejoin):
		return err
	case hasSavepoint && manifest != nil && index < manifest.Index:
		k.add(fs.PathJoin(k.found.Image, "SAVEPOINT"), 0, fmt.Sprintf("it has index %d, but the newest snapshot has index %d", index, manifest.Index), doRejoin)
	}
	k.Index, k.Position = index, position

	state, err := k.openState()
	if err != nil {
		return err
	}
	if state != nil {
		k.Index, k.Position = state.Savepoint()
		if k.Position < position || k.Index < index {
			k.add(k.found.StateDir, 0, fmt.Sprintf("it ends at position %d, but its savepoint is at %d: part of it was lost", k.Position, position), doRebuild)
			k.Index, k.Position = index, position
		}
	}

	err = k.log()
	if err == nil && state != nil {
		err = k.state(state)
	}
	if state != nil {
		err = errors.Join(err, state.Close())
	}
	if err != nil {
		return err
	}
	if k.found.Manifest != nil {
		if err := k.snapshot(); err != nil {
			return err
		}
	}

	panicked := withoutPanic(func() error {
		err = k.raftLog()
		return nil
	})
	if panicked != nil {
		k.add(k.dir.Path("raft"), 0, panicked.Error(), doRejoin)
	}
	return err
}

// openState opens the state. It returns nil without an error if the state can't be opened, which is a
// finding, or does not exist yet.
func (k *check) openState() (*fsm.StateCheck, error) {
	k.o.Progress(Progress{Stage: "opening the state"})
	k.scratch = newScratchFS(k.o.FS)
	state, err := fsm.OpenState(eventlog.Unpacked(k.scratch), k.found.StateDir)
	if err == nil {
		return state, nil
	}
	if errors.Is(err, pebble.ErrDBDoesNotExist) && k.Index == 0 {
		return nil, k.ctx.Err()
	}
	k.add(k.found.StateDir, 0, err.Error(), doRebuild)
	return nil, k.ctx.Err()
}

// log checks the segments up to the savepoint's position.
func (k *check) log() error {
	var total uint64
	fs := k.o.FS
	names, err := fs.List(k.found.LogDir)
	if err != nil {
		if k.corrupt(&os.PathError{Op: "list", Path: k.found.LogDir, Err: err}, doRepair) {
			return nil
		}
		return err
	}
	for _, name := range names {
		st, err := fs.Stat(fs.PathJoin(k.found.LogDir, name))
		if err != nil {
			return err
		}
		total += uint64(st.Size())
	}

	var otherErr error
	whole, err := eventlog.Check(eventlog.CheckOptions{
		FS: fs, Dir: k.found.LogDir, Through: k.Position,
		Found: func(err error) {
			if !k.corrupt(err, doRepair) {
				otherErr = err
			}
		},
		Read: func(n int64) error {
			k.Bytes = n
			k.o.Progress(Progress{Stage: "reading segments", Done: uint64(n), Total: total, Unit: "bytes"})
			return k.ctx.Err()
		},
	})
	k.whole = make(map[string]eventlog.SegmentInfo, len(whole))
	for _, s := range whole {
		k.whole[s.Name] = s
	}
	err = errors.Join(err, otherErr)
	if err != nil || k.damaged() {
		return err
	}

	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: k.found.LogDir, Through: k.Position})
	if err != nil {
		return err
	}
	k.tail = log.TailIndex()
	return log.Close()
}

// state compares the state with the log, which must be intact.
func (k *check) state(state *fsm.StateCheck) error {
	nodeLog := k.dir.LogID()
	if nodeLog != "" && state.LogID() != "" && state.LogID() != nodeLog {
		k.add(k.found.StateDir, 0, fmt.Sprintf("it belongs to log %s, but node.json names log %s", state.LogID(), nodeLog), doRejoin)
	}
	if k.damaged() {
		k.skip("state: not compared with the log, because of earlier findings")
		return nil
	}

	progress := func(stage string, done, total uint64) {
		p := Progress{Stage: stage, Done: done, Total: total, Unit: "events"}
		if total == 0 { // the state has no count of its records
			p.Unit = "records"
		}
		k.o.Progress(p)
	}
	differences, err := state.Compare(k.ctx, k.found.LogDir, progress)
	if err := k.ctx.Err(); err != nil {
		return err
	}
	if err != nil { // the log was just found intact, so the state's files are damaged
		differences = append(differences, err.Error())
	}

	if len(differences) == 0 {
		differences, err = state.CompareRows(k.ctx, k.found.LogDir, k.scratch.dir, progress)
		err = errors.Join(err, k.scratch.Close())
		if err != nil {
			return fmt.Errorf("rebuild the projections in %s (set TMPDIR to use another directory): %w", k.scratch.dir, err)
		}
	}
	for _, what := range differences {
		k.add(k.found.StateDir, 0, what, doRebuild)
	}
	return nil
}

// snapshot checks the files of the newest snapshot. It ignores the hash of the unsealed segment, which an erasure
// changes. That segment has already been verified by its own checksums and compared with the state.
func (k *check) snapshot() error {
	fs := k.o.FS
	m := k.found.Manifest
	damaged := k.damaged()
	for _, want := range m.Segments {
		got, ok := k.whole[want.Name]
		path := fs.PathJoin(k.found.LogDir, want.Name)
		isAsListed := got.Base == want.Base && got.Last == want.Last && got.Size == want.Size && hex.EncodeToString(got.Hash[:]) == want.Hash
		switch {
		case !ok && damaged: // probably the damage that was found before
		case !isAsListed:
			k.add(path, 0, "it is not the segment that the snapshot lists", doRepair)
		}
	}

	for i, f := range m.StateFiles {
		k.o.Progress(Progress{Stage: "reading the snapshot", Done: uint64(i), Total: uint64(len(m.StateFiles)), Unit: "files"})
		if err := k.ctx.Err(); err != nil {
			return err
		}
		err := snapshot.VerifyFile(fs, fs.PathJoin(k.found.Snapshot, "state", f.Name), f, true)
		if err != nil && !k.corrupt(err, doNext) {
			return err
		}
	}
	return nil
}
