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
	errNoErasure = task.Reject(api.CodeNotFound, "no such erasure")
	errNoEvent   = task.Reject(api.CodeNotFound, "there is nothing to erase: no event matches that tag, stream or row")
)

// EachErasure visits the erasures after a position, oldest first. If of is not 0, it visits only the first erasure of the
// event at that position. It holds no view while visit runs.
func (s *Remover) EachErasure(of, after uint64, visit func(api.Erasure) error) error {
	erasures := s.Reads.Erasures()
	found := false
	wanted := func(part removed.ErasedPart) bool {
		isFirst := of > 0 && !found && erasures.ErasedBy(of, part.Position)
		found = found || isFirst
		return (isFirst || of == 0) && part.Position > after
	}
	return s.erasures(wanted, visit)
}

// erasureAt returns the erasure recorded by the system event at position.
func (s *Remover) erasureAt(position uint64) (api.Erasure, error) {
	for part := range s.Reads.Erasures().Parts(position - 1) {
		if part.Position == position {
			return s.erasureByID(part.ID)
		}
	}
	return api.Erasure{}, errNoEvent
}

func (s *Remover) erasureByID(id string) (found api.Erasure, err error) {
	hasID := func(part removed.ErasedPart) bool { return part.ID == id }
	err = s.erasures(hasID, func(e api.Erasure) error {
		found = e
		return nil
	})
	if err == nil && found.Position == 0 {
		err = errNoErasure
	}
	return found, err
}

// erasures visits each erasure for which wanted accepts at least one of its events (parts). It omits the nodes' progress.
func (s *Remover) erasures(wanted func(removed.ErasedPart) bool, visit func(api.Erasure) error) (err error) {
	_, applied := s.Reads.Applied()
	var current api.Erasure // accumulates the events of one erasure, of which a large one has several
	for part := range s.Reads.Erasures().Parts(0) {
		if !wanted(part) || part.Position > applied {
			continue
		}
		if current.Position > 0 && current.ID == part.ID {
			current.Position = part.Position
			current.Events += part.Events
			continue
		}
		if current.Position > 0 {
			if err := visit(current); err != nil {
				return err
			}
		}
		if current, err = s.erasureOf(part); err != nil {
			return err
		}
	}
	if current.Position == 0 {
		return nil
	}
	return visit(current)
}

func (s *Remover) erasureOf(part removed.ErasedPart) (api.Erasure, error) {
	v := s.Reads.View(0)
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
		Events:       part.Events,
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

// Erasure returns an erasure with its progress on all nodes. If self is true, it reports only on this node and skips
// the read barrier, so the result may be stale.
func (s *Remover) Erasure(ctx context.Context, id string, self bool) (api.Erasure, error) {
	if !self {
		if err := s.AwaitCurrent(ctx); err != nil {
			return api.Erasure{}, err
		}
	}
	e, err := s.erasureByID(id)
	if err != nil {
		return e, err
	}

	e.Nodes = []api.ErasureNode{s.Eraser.Progress(e.Position)}
	if !self {
		e.Nodes = append(e.Nodes, s.Eraser.Others(ctx, e.ID)...)
	}
	e.Gone = !slices.ContainsFunc(e.Nodes, func(n api.ErasureNode) bool { return !n.Gone || !goneFrom(n.Archive) })
	if !self {
		text := statement(s.Reads.LogID(), &e, time.Unix(0, s.Now()))
		e.Statement, err = s.Attest(text)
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
		{"tag", AskedFor(e.Tag, e.Tags)},
		{"stream", AskedFor(e.Stream, e.Streams)},
		{"stream prefix", AskedFor(e.StreamPrefix, nil)},
		{"reason", AskedFor(e.Reason, nil)},
		{"by", AskedFor(e.By, nil)},
		{"caller", AskedFor(e.Caller, nil)},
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
		if e.Last > e.Common {
			fmt.Fprintf(b, "archive %s: not covered are its events after position %d, which this log never had\n", e.Place, e.Common)
		}
	}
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
