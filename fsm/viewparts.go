package fsm

import (
	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	eventlog "cairn/log"
)

// This file gives feature packages read-only access to the components behind a View.

// StateReader reads the records of projections, consumer groups and timers. *index.Index implements it.
type StateReader = fold.Records

// State returns the records as they are now, which may be newer than the view. Two views return the same StateReader unless a
// snapshot was installed between them.
func (v *View) State() StateReader { return v.image.index }

// LogReader reads the event log directly, ignoring a view's position and deletions. *eventlog.Log implements it.
type LogReader interface {
	Read(position uint64) (event.Event, error)
	ReadStored(position uint64) (event.Event, error)
	SeekTime(time int64) (position uint64, err error)
}

// Log returns the log that the view reads.
func (v *View) Log() LogReader { return v.image.log }

// Index returns the index as of the view's position. It is closed with the view.
func (v *View) Index() *index.View { return v.index }

// History returns the log's ID and the logs from which it was restored or recovered.
func (v *View) History() event.History { return event.History{Log: v.log, Ancestors: v.ancestors} }

// HasType reports whether the view has any event of a type.
func (v *View) HasType(typ string) (bool, error) { return hasType(v.index, typ) }

// At returns a cursor over the events at the given positions, which must ascend. It ends after position last. The caller must close
// it.
func (v *View) At(positions index.Iter, last uint64) *Cursor {
	return &Cursor{points: eventlog.Points{Log: v.image.log}, names: v.names, first: 1, last: last, exact: true, candidates: positions}
}
