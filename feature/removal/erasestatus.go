package removal

import (
	"context"
	"errors"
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
	errNoErasure = task.Reject(api.CodeNotFound, "no such erasure")
	errNoEvent   = task.Reject(api.CodeNotFound, "there is nothing to erase: no event matches that tag, stream or row")
)

// Erasures returns the first erasure of the event at position, or all erasures if position is 0.
func (s *Remover) Erasures(position uint64) ([]api.Erasure, error) {
	marks, found := s.Reads.Erasures(), false
	return s.erasures(func(part removed.ErasedPart) bool {
		first := position > 0 && !found && marks.ErasedBy(position, part.Position)
		found = found || first
		return first || position == 0
	})
}

// erasureAt returns the erasure recorded by the system event at position.
func (s *Remover) erasureAt(position uint64) (api.Erasure, error) {
	for part := range s.Reads.Erasures().Parts(position - 1) {
		if part.Position == position {
			found, err := s.erasures(func(other removed.ErasedPart) bool { return other.ID == part.ID })
			if err != nil || len(found) == 0 {
				return api.Erasure{}, errors.Join(errNoErasure, err)
			}
			return found[0], nil
		}
	}
	return api.Erasure{}, errNoEvent
}

// erasures returns the erasures that have a part for which wanted returns true, without per-node progress.
func (s *Remover) erasures(wanted func(removed.ErasedPart) bool) ([]api.Erasure, error) {
	v := s.Reads.View(0)
	defer v.Close()
	var all []api.Erasure
	for part := range s.Reads.Erasures().Parts(0) {
		if !wanted(part) || part.Position > v.Position() {
			continue
		}
		if n := len(all); n > 0 && all[n-1].ID == part.ID {
			all[n-1].Position = part.Position
			all[n-1].Events += part.Events
			continue
		}
		e, err := v.Event(part.Position)
		if err != nil {
			return nil, err
		}
		body, err := event.DecodeErasure(&e)
		if err != nil {
			return nil, err
		}
		all = append(all, api.Erasure{
			ID: part.ID, Position: part.Position, Time: time.Unix(0, part.Time).UTC(), Events: part.Events,
			Reason: body.Reason, By: body.By, Caller: e.By, Stream: body.Stream, Tag: body.Tag, Streams: body.Streams, Tags: body.Tags, Nodes: []api.ErasureNode{},
		})
	}
	return all, nil
}

// Erasure returns an erasure with its progress on all nodes. If self is true, it reports only on this node and skips
// the read barrier, so the result may be stale.
func (s *Remover) Erasure(ctx context.Context, id string, self bool) (api.Erasure, error) {
	if !self {
		if err := s.AwaitCurrent(ctx); err != nil {
			return api.Erasure{}, err
		}
	}
	found, err := s.erasures(func(part removed.ErasedPart) bool { return part.ID == id })
	if err != nil {
		return api.Erasure{}, err
	}
	if len(found) == 0 {
		return api.Erasure{}, errNoErasure
	}
	e := found[0]
	e.Nodes = []api.ErasureNode{s.Eraser.Progress(e.Position)}
	if !self {
		e.Nodes = append(e.Nodes, s.Eraser.Others(ctx, e.ID)...)
	}
	e.Gone = !slices.ContainsFunc(e.Nodes, func(n api.ErasureNode) bool { return !n.Gone || !goneFrom(n.Archive) })
	if !self {
		e.Statement, err = s.Attest(statement(s.Reads.LogID(), &e, time.Unix(0, s.Now())))
	}
	return e, err
}

// goneFrom reports whether the erased payloads are gone from the archive and from the archives of earlier logs. It
// returns true if a is nil, meaning that there is no archive.
func goneFrom(a *api.ErasureArchive) bool {
	return a == nil || a.Gone && !slices.ContainsFunc(a.EarlierLogs(), func(e api.ErasureEarlier) bool { return !e.Gone })
}

// statement returns the attestation text that this node signs for an erasure.
func statement(log string, e *api.Erasure, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cairn erasure of log %s\nerasure %s\ndecided %s, position %d\nevents %d\n", log, e.ID, e.Time.Format(time.RFC3339), e.Position, e.Events)
	for _, line := range []struct {
		what  string
		texts []string
	}{
		{"tag", AskedFor(e.Tag, e.Tags)}, {"stream", AskedFor(e.Stream, e.Streams)}, {"reason", AskedFor(e.Reason, nil)}, {"by", AskedFor(e.By, nil)}, {"caller", AskedFor(e.Caller, nil)},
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
		if a := n.Archive; a != nil {
			fmt.Fprintf(&b, "archive %s, as %s sees it: %s\n", a.Place, n.Node, archiveState(a.Gone, a.KeptUntil, ""))
			for _, e := range a.EarlierLogs() {
				fmt.Fprintf(&b, "archive %s of another log, as %s sees it: %s\n", e.Place, n.Node, archiveState(e.Gone, e.KeptUntil, e.Reason))
				if e.Last > e.Common {
					fmt.Fprintf(&b, "archive %s: not covered are its events after position %d, which this log never had\n", e.Place, e.Common)
				}
			}
		}
	}
	return b.String()
}

// archiveState describes an erasure's progress in an archive, for the signed statement.
func archiveState(gone bool, kept time.Time, reason string) string {
	switch {
	case gone:
		return "no file has the payloads"
	case !kept.IsZero():
		return "a lock keeps old versions until " + kept.UTC().Format(time.RFC3339)
	case reason != "":
		return fmt.Sprintf("not done: %q", reason)
	}
	return "not done"
}
