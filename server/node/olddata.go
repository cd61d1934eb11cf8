package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// oldData deletes the data that a rejoin has replaced, which would otherwise keep every erasure incomplete. That data may have the
// last copy of an acknowledged event, so it is deleted only on proof that the node's log has everything in it:
//
//   - The data is a damaged copy of the log that the node has now (datadir.Dir.IsReplacedBy), and the node has applied everything that
//     is committed. Raft then guarantees that the node has every acknowledged event, even those that are unreadable in the old data.
//   - The log has the last readable event and the last Raft command of the old data. Raft's guarantee does not hold if the disks of
//     other nodes were rolled back, which keeps the log ID.
//   - Every segment of the node is intact. Peers can therefore repair theirs from this node.
//
// All other data stays, and the task fails with its name until an operator deletes it.
//
// Only the task "moved-aside" uses an oldData.
type oldData struct {
	node     *Node
	unproven map[string]bool // the directories that the comparison has rejected, so that they are read only once
	verified map[string]bool // the sealed segments that are verified, so that a retry continues with the others
}

func newOldData(n *Node) *oldData {
	return &oldData{node: n, unproven: map[string]bool{}, verified: map[string]bool{}}
}

// step deletes what it may. Its error names the data that stays.
func (o *oldData) step(ctx context.Context) error {
	n := o.node
	log := n.machine.LogID()
	if log == "" { // the rejoin has not ended, so no data has its mark
		return nil
	}
	var kept []string
	var errs []error
	for _, dir := range n.dir.OldData() {
		sameLog := n.dir.IsReplacedBy(dir, log)
		if sameLog && !o.unproven[dir] && n.Established() == nil {
			if err := o.deleteIfRedundant(ctx, dir); err != nil {
				errs = append(errs, fmt.Errorf("keep %s for now, because it may have the last intact copy of an event: %w", dir, err))
			}
		}
		if !sameLog || o.unproven[dir] {
			kept = append(kept, dir)
		}
	}
	if len(kept) > 0 {
		errs = append(errs, fmt.Errorf("old data may have events that this log lacks: save them with 'cairn export --data', and then delete %s "+
			"(docs/recovery.md#damaged-data)", strings.Join(kept, " and ")))
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	return n.eraser.CheckMovedAside(ctx)
}

func (o *oldData) deleteIfRedundant(ctx context.Context, dir string) error {
	n := o.node
	if err := n.served().readBarrier(ctx); err != nil {
		return err
	}
	contained, err := o.isContained(dir)
	if err != nil {
		return err
	}
	if !contained {
		o.unproven[dir] = true
		return nil
	}
	if err := o.verifySegments(ctx); err != nil {
		return err
	}
	if err := n.dir.DeleteReplaced(dir); err != nil {
		return err
	}
	n.options.Logger.Info("deleted the data that a rejoin has replaced", "data", dir)
	return nil
}

// isContained reports whether the log has the last readable event and the last Raft command in dir. Each of them implies all
// earlier ones, because a log only grows at its end.
func (o *oldData) isContained(dir string) (bool, error) {
	files := o.node.options.FS
	logDirs, err := datadir.ListLogDirs(files, dir)
	if err != nil {
		return false, err
	}
	var compared uint64 // the commands up to this Raft index have added no events after those that were compared
	for _, logDir := range logDirs {
		position, header, err := o.lastReadable(logDir)
		if err != nil {
			return false, err
		}
		if found, err := o.hasEvent(position, header); !found {
			return false, err
		}
		// Without a readable savepoint, the last command needs a frame of its own.
		if index, saved, err := snapshot.ReadSavepoint(files, files.PathDir(logDir)); err == nil && saved <= position {
			compared = max(compared, index)
		}
	}

	last, err := storage.LastCommand(files, files.PathJoin(dir, "raft", "wal"))
	if err != nil {
		return false, err
	}
	if last == nil || last.Index <= compared {
		return true, nil
	}
	return o.hasCommand(last)
}

// hasEvent reports whether the log has a record header at a position, which is 0 for no event. The header has the event's ID,
// time and digest, and survives its erasure or deletion.
func (o *oldData) hasEvent(position uint64, header []byte) (bool, error) {
	if position == 0 {
		return true, nil
	}
	if _, applied := o.node.machine.Applied(); position > applied {
		return false, nil
	}
	own, err := o.node.machine.Header(position)
	return err == nil && bytes.Equal(own, header), err
}

// hasCommand reports whether the log has the events of a Raft entry. It compares the time too, because two histories can use the
// same index and term. An entry that was rejected or never committed has left no events, so it cannot be told from one that was lost.
func (o *oldData) hasCommand(l *raft.Log) (bool, error) {
	entry, err := event.DecodeEntry(l.Data)
	if err != nil {
		return false, fmt.Errorf("entry %d of Raft's log: %w", l.Index, err)
	}
	frame, err := o.node.machine.FrameOf(l.Index)
	if err != nil || frame.Term != l.Term {
		return false, err
	}
	if frame.Time <= entry.Time || frame.First == 1 {
		return frame.Time == entry.Time, nil
	}
	// Apply raises the time of an entry to that of the previous event, for example after a leader with a fast clock.
	v := o.node.machine.View(0)
	defer v.Close()
	previous, err := v.Log().Read(frame.First - 1)
	return err == nil && previous.Time == frame.Time, err
}

// lastReadable returns the position and the record header of the last readable event in a directory of segments, or 0.
func (o *oldData) lastReadable(logDir string) (position uint64, header []byte, err error) {
	files := o.node.options.FS
	names, err := files.List(logDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, nil, err
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		base, err := strconv.ParseUint(strings.TrimSuffix(name, ".seg"), 10, 64)
		if err != nil || base == 0 {
			continue
		}
		err = eventlog.Remnants(files, logDir, base-1, nil, func(r *eventlog.Remnant) error {
			position = r.Event.Position
			header = append(header[:0], r.Header...)
			return nil
		})
		if position > 0 || err != nil {
			return position, header, err
		}
	}
	return 0, nil, nil
}

// verifySegments reads the node's whole log. A corrupt segment is thereby queued for repair.
func (o *oldData) verifySegments(ctx context.Context) error {
	own := o.node.machine.Storage()
	files, err := own.LogFiles()
	if err != nil {
		return err
	}
	for _, segment := range files.Sealed {
		if o.verified[segment.Name] {
			continue
		}
		if err := errors.Join(watchdog.Check(ctx), own.VerifySegment(o.node.options.FS, segment.Name)); err != nil {
			return err
		}
		o.verified[segment.Name] = true
	}
	if files.Active != "" {
		if err := own.VerifySegment(o.node.options.FS, files.Active); err != nil {
			return err
		}
	}
	if suspects := own.Suspects(); len(suspects) > 0 {
		return fmt.Errorf("segment %s awaits a repair", suspects[0])
	}
	return nil
}
