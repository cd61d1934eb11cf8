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

	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// oldData deletes the damaged data that a rejoin has replaced, which would otherwise keep every erasure incomplete. That
// data may be the last good copy of an event, so it is deleted only if all of these hold:
//
//   - The node moved it because of damage, and not because it had diverged (datadir.Dir.Replaced).
//   - The node has its place in the cluster again, and has applied everything that is committed.
//   - The log has the last readable event of the old data, so it continues the same history.
//   - Every segment of the node is intact. Peers can therefore repair theirs from this node.
//
// Only the task "moved-aside" uses an oldData.
type oldData struct {
	node     *Node
	kept     map[string]bool // the directories that have an event which the log lacks
	verified map[string]bool // the sealed segments that are verified, so that a retry continues with the others
}

func newOldData(n *Node) *oldData {
	return &oldData{node: n, kept: map[string]bool{}, verified: map[string]bool{}}
}

// step deletes what it may, and returns an error if the rest keeps an erasure incomplete.
func (o *oldData) step(ctx context.Context) error {
	var errs []error
	for _, dir := range o.node.dir.Replaced() {
		if o.kept[dir] || o.node.Established() != nil {
			continue
		}
		if err := o.deleteIfRedundant(ctx, dir); err != nil {
			errs = append(errs, fmt.Errorf("keep %s for now, because it may have the last intact copy of an event: %w", dir, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	return o.node.eraser.CheckMovedAside(ctx)
}

func (o *oldData) deleteIfRedundant(ctx context.Context, dir string) error {
	n := o.node
	if err := n.served().ReadIndex(ctx); err != nil {
		return err
	}
	logDirs, err := datadir.ListLogDirs(n.options.FS, dir)
	if err != nil {
		return err
	}
	for _, logDir := range logDirs {
		continued, err := o.continues(logDir)
		if err != nil {
			return err
		}
		if !continued {
			o.kept[dir] = true
			n.options.Logger.Warn("the data from before the rejoin has an event that the log lacks", "data", dir)
			return nil
		}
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

// continues reports whether the log has the last readable event in a directory of segments, if there is one. A record's
// header has the event's ID, time and digest, and survives its erasure or deletion.
func (o *oldData) continues(logDir string) (bool, error) {
	position, header, err := o.lastReadable(logDir)
	if position == 0 || err != nil {
		return err == nil, err
	}
	if _, applied := o.node.machine.Applied(); position > applied {
		return false, nil
	}
	own, err := o.node.machine.Header(position)
	return bytes.Equal(own, header), err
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
	storage := o.node.machine.Storage()
	files, err := storage.LogFiles()
	if err != nil {
		return err
	}
	for _, segment := range files.Sealed {
		if o.verified[segment.Name] {
			continue
		}
		if err := errors.Join(ctx.Err(), storage.VerifySegment(o.node.options.FS, segment.Name)); err != nil {
			return err
		}
		o.verified[segment.Name] = true
	}
	if files.Active != "" {
		if err := storage.VerifySegment(o.node.options.FS, files.Active); err != nil {
			return err
		}
	}
	if suspects := storage.Suspects(); len(suspects) > 0 {
		return fmt.Errorf("segment %s awaits a repair", suspects[0])
	}
	return nil
}
