package removal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm/removed"
)

var (
	errNoErasure      = task.Reject(api.CodeNotFound, "no such erasure")
	errNothingToErase = task.Reject(api.CodeNotFound, "there is nothing to erase: no event matches that tag, stream or row")
)

// EachErasure visits the erasures after afterPosition, oldest first. If erasedPosition is not 0, it visits only the first
// erasure of the event at that position. It holds no view of the log while visit runs.
func (remover *Remover) EachErasure(erasedPosition, afterPosition uint64, visit func(api.Erasure) error) error {
	erasures := remover.Reads.Erasures()
	found := false
	wanted := func(part removed.ErasedPart) bool {
		isFirst := erasedPosition > 0 && !found && erasures.ErasedBy(erasedPosition, part.Position)
		found = found || isFirst
		return (isFirst || erasedPosition == 0) && part.Position > afterPosition
	}
	return remover.visitErasures(wanted, visit)
}

// erasureAt returns the erasure recorded by the system event at position.
func (remover *Remover) erasureAt(position uint64) (api.Erasure, error) {
	for part := range remover.Reads.Erasures().PartsAfter(position - 1) {
		if part.Position == position {
			return remover.erasureByID(part.ID)
		}
	}
	return api.Erasure{}, errNothingToErase
}

func (remover *Remover) erasureByID(id string) (found api.Erasure, err error) {
	hasID := func(part removed.ErasedPart) bool { return part.ID == id }
	err = remover.visitErasures(hasID, func(e api.Erasure) error {
		found = e
		return nil
	})
	if err == nil && found.Position == 0 {
		err = errNoErasure
	}
	return found, err
}

// visitErasures visits each erasure for which wanted accepts at least one part. A part is one of the system events into
// which a large erasure is split. The nodes' progress is omitted.
func (remover *Remover) visitErasures(wanted func(removed.ErasedPart) bool, visit func(api.Erasure) error) (err error) {
	_, applied := remover.Reads.Applied()
	var current api.Erasure // accumulates consecutive parts of one erasure; its Position is 0 before the first part
	for part := range remover.Reads.Erasures().PartsAfter(0) {
		if !wanted(part) || part.Position > applied {
			continue
		}
		if current.Position > 0 && current.ID == part.ID {
			current.Position = part.Position
			current.Events += part.EventCount
			continue
		}
		if current.Position > 0 {
			if err := visit(current); err != nil {
				return err
			}
		}
		if current, err = remover.describeErasure(part); err != nil {
			return err
		}
	}
	if current.Position == 0 {
		return nil
	}
	return visit(current)
}

// describeErasure reads the system event of one part, and converts it for the API.
func (remover *Remover) describeErasure(part removed.ErasedPart) (api.Erasure, error) {
	v := remover.Reads.View(0)
	defer v.Close()
	e, err := v.Event(part.Position)
	if err != nil {
		return api.Erasure{}, err
	}
	body, err := event.DecodeErasure(&e)
	if err != nil {
		return api.Erasure{}, err
	}
	return api.Erasure{
		ID:           part.ID,
		Position:     part.Position,
		Time:         time.Unix(0, part.Time).UTC(),
		Events:       part.EventCount,
		Reason:       body.Reason,
		By:           body.By,
		Caller:       e.By,
		Stream:       body.Stream,
		Tag:          body.Tag,
		Streams:      body.Streams,
		Tags:         body.Tags,
		Nodes:        []api.ErasureNode{},
		StreamPrefix: body.StreamPrefix,
	}, nil
}

// ErasureStatus returns an erasure with its progress on all nodes, and a signed attestation of that progress. If localOnly
// is true, it reports only on this node, signs nothing and skips the read barrier, so the result may be stale.
func (remover *Remover) ErasureStatus(ctx context.Context, id string, localOnly bool) (api.Erasure, error) {
	if !localOnly {
		if err := remover.AwaitCurrent(ctx); err != nil {
			return api.Erasure{}, err
		}
	}
	erasure, err := remover.erasureByID(id)
	if err != nil {
		return erasure, err
	}

	// This node reports last, so that its archive accounts for every server that was no longer there to be asked.
	var peers []api.ErasureNode
	if !localOnly {
		peers = remover.Eraser.PeerProgress(ctx, erasure.ID)
	}
	erasure.Nodes = append([]api.ErasureNode{remover.Eraser.LocalProgress(erasure.Position)}, peers...)
	erasure.Gone = !slices.ContainsFunc(erasure.Nodes, func(n api.ErasureNode) bool { return !n.Gone || !isWipedFromArchives(n.Archive) })
	if !localOnly {
		text := attestationText(remover.Reads.LogID(), &erasure, time.Unix(0, remover.Now()))
		erasure.Statement, err = remover.Attest(text)
	}
	return erasure, err
}

// isWipedFromArchives reports whether the erased payloads are gone from the archive and from the archives of earlier logs,
// such as the one from which this log was restored. It returns true if a is nil, meaning that there is no archive.
func isWipedFromArchives(a *api.ErasureArchive) bool {
	return a == nil || a.Gone && !slices.ContainsFunc(a.EarlierLogs(), func(e api.ErasureEarlier) bool { return !e.Gone })
}

// attestationText returns the attestation text that this node signs for an erasure.
func attestationText(logID string, e *api.Erasure, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cairn erasure of log %s\nerasure %s\ndecided %s, position %d\nevents %d\n", logID, e.ID, e.Time.Format(time.RFC3339), e.Position, e.Events)
	for _, line := range []struct {
		what  string
		texts []string
	}{
		{"tag", MergeNames(e.Tag, e.Tags)},
		{"stream", MergeNames(e.Stream, e.Streams)},
		{"stream prefix", MergeNames(e.StreamPrefix, nil)},
		{"reason", MergeNames(e.Reason, nil)},
		{"by", MergeNames(e.By, nil)},
		{"caller", MergeNames(e.Caller, nil)},
	} {
		for _, text := range line.texts {
			fmt.Fprintf(&b, "%s %q\n", line.what, text)
		}
	}

	fmt.Fprintf(&b, "as of %s\n", now.UTC().Format(time.RFC3339))
	for _, n := range e.Nodes {
		state := "not known"
		switch {
		case n.Gone:
			state = "no file has the payloads"
		case n.Error == "":
			state = "not done"
		}
		fmt.Fprintf(&b, "%s: %s\n", n.Node, state)
		if n.Checked != "" {
			fmt.Fprintf(&b, "%s checked: %s\n", n.Node, n.Checked)
		} else if n.Phase != "" {
			fmt.Fprintf(&b, "%s is in phase %s: %q\n", n.Node, n.Phase, n.Waiting)
		}
		if n.Archive != nil {
			writeArchiveStates(&b, n.Node, n.Archive)
		}
	}
	return b.String()
}

// writeArchiveStates adds to a statement what a node reports about its archive and those of earlier logs.
func writeArchiveStates(b *strings.Builder, node string, a *api.ErasureArchive) {
	fmt.Fprintf(b, "archive %s, as %s sees it: %s\n", a.Place, node, archiveState(a.Gone, a.KeptUntil, ""))
	for _, e := range a.EarlierLogs() {
		fmt.Fprintf(b, "archive %s of another log, as %s sees it: %s\n", e.Place, node, archiveState(e.Gone, e.KeptUntil, e.Reason))
		if e.Last > e.Common { // the other log continued after the last position that both logs share
			fmt.Fprintf(b, "archive %s: not covered are its events after position %d, which this log never had\n", e.Place, e.Common)
		}
	}
}

// archiveState describes an erasure's progress in an archive, for the signed statement.
func archiveState(gone bool, lockedUntil time.Time, reason string) string {
	switch {
	case gone:
		return "no file has the payloads"
	case !lockedUntil.IsZero():
		return "a lock keeps old versions until " + lockedUntil.UTC().Format(time.RFC3339)
	case reason != "":
		return fmt.Sprintf("not done: %q", reason)
	}
	return "not done"
}
