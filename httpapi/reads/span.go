package reads

import (
	"math"
	"time"

	"cairn/event"
	"cairn/fsm"
)

// span is the unread remainder of a range of events, with its order and the position that the read reflects. It is read
// in steps. Each step closes its view of the log before anything is sent, so a slow client cannot keep a view open.
type span struct {
	stream  string // if set, read this stream in version order, starting at version
	version uint64

	filter event.Filter // used if it has a query or stream is empty; events are then read by position
	after  uint64       // exclusive lower bound on positions
	before uint64       // exclusive upper bound for backward reads; 0 means none

	row fsm.Subset // if not nil, restricts the read to the events of one read model row

	backward bool
	follows  bool   // the read is a subscription, which skips deleted events instead of failing
	at       uint64 // the log position that the read reflects
	window   uint64 // maximum number of positions that the next step scans
}

const (
	// defaultWindow is the initial number of positions scanned per read step. It keeps steps short even without a
	// usable index, so that the server can detect a disconnect or send a heartbeat between them.
	defaultWindow = 1 << 14
	// If a step scans its whole window in less than quickStep, the window grows by the factor widen, up to maxWindow. A
	// fast step indicates a selective index, for which larger windows are more efficient.
	quickStep = 10 * time.Millisecond
	widen     = 4
	maxWindow = 1 << 22
)

// stepAction is returned by a per-event callback to continue or stop a read step.
type stepAction uint8

const (
	goOn       stepAction = iota // consume the event and continue
	stopAfter                    // consume the event and stop
	stopBefore                   // stop without consuming the event
)

// step calls take for each event until take stops it or one window of positions has been scanned. It returns true once
// the whole span has been read.
func (sp *span) step(reads fsm.Reader, take func(*event.Event) stepAction) (done bool, err error) {
	if sp.stream != "" && len(sp.filter.Query.Items) == 0 {
		return sp.stepStream(reads, take)
	}
	from, to := sp.after, min(sp.at, satAdd(sp.after, sp.window)) // (from, to]
	if sp.backward {
		to = sp.at
		if sp.before > 0 {
			to = min(sp.at, sp.before-1)
		}
		from = max(sp.after, to-min(to, sp.window))
	}
	if to <= sp.after {
		return true, nil
	}
	begun := time.Now()
	v, err := sp.view(reads, to)
	if err != nil {
		return false, err
	}
	defer v.Close()
	cur, err := v.Select(fsm.Selection{Filter: sp.filter, Among: sp.row, After: from, Before: satAdd(to, 1), Backward: sp.backward})
	if err != nil {
		return false, err
	}
	defer cur.Close()
	cur.Reuse()
	for cur.Next() {
		e := cur.Event()
		action := take(e)
		if action == stopBefore {
			return false, nil
		}
		sp.after, sp.before = sp.past(e.Position)
		if sp.stream != "" {
			sp.advance(e)
		}
		if action == stopAfter {
			return false, nil
		}
	}
	if err := cur.Err(); err != nil {
		return false, err
	}

	quick := time.Since(begun) < quickStep
	switch {
	case !quick:
		sp.window = min(sp.window, defaultWindow)
	case to-from == sp.window:
		sp.window = max(sp.window, min(widen*sp.window, maxWindow))
	}
	if sp.backward {
		sp.before = from + 1
		return from <= sp.after, nil
	}
	sp.after = to
	return to >= sp.at, nil
}

// advance moves the span's stream version past the consumed event e.
func (sp *span) advance(e *event.Event) {
	if sp.backward {
		sp.version = e.Version - 1
	} else {
		sp.version = e.Version + 1
	}
}

// left returns an upper bound on the events remaining in a stream read. newest is the stream's current version.
func (sp *span) left(newest uint64) uint64 {
	if sp.backward {
		return sp.version
	}
	return newest - min(newest, sp.version-1)
}

// choose prepares a filtered read of one stream by translating the starting version to a log position. newest is the
// stream's current version.
func (sp *span) choose(v *fsm.View, newest uint64) error {
	if len(sp.filter.Query.Items) == 0 {
		return nil
	}
	sp.filter.Stream = sp.stream
	if sp.version > newest {
		sp.after = sp.at
		return nil
	}
	begin, err := v.FirstVersion(sp.stream)
	if err != nil {
		return err
	}
	if sp.version < begin && sp.backward {
		sp.after = sp.at // all remaining versions are deleted, so make the range empty
		return nil
	}
	first, err := v.EventAt(sp.stream, max(sp.version, begin))
	if sp.backward {
		sp.before = first.Position + 1
	} else {
		sp.after = first.Position - 1
	}
	return err
}

// view opens the log view for one step. It returns a *fsm.DeletedError if the client may have missed deleted events,
// including those deleted since the previous step.
func (sp *span) view(reads fsm.Reader, at uint64) (*fsm.View, error) {
	v := reads.View(at)
	if sp.backward || sp.follows {
		return v, nil
	}
	if err := v.CheckResumable(sp.stream, sp.version); err != nil {
		v.Close()
		return nil, err
	}
	return v, nil
}

// checkDeleted returns a *fsm.DeletedError if the client resumes from a stream version that has been deleted.
func (sp *span) checkDeleted(reads fsm.Reader) error {
	if sp.version <= 1 {
		return nil // a read from the start of the stream depends on no earlier events
	}
	v, err := sp.view(reads, sp.at)
	if err == nil {
		v.Close()
	}
	return err
}

// past returns the span's position bounds after consuming the event at position.
func (sp *span) past(position uint64) (after, before uint64) {
	if sp.backward {
		return sp.after, position
	}
	return position, sp.before
}

func (sp *span) stepStream(reads fsm.Reader, take func(*event.Event) stepAction) (done bool, err error) {
	if sp.at == 0 || sp.version == 0 {
		return true, nil
	}
	v, err := sp.view(reads, sp.at)
	if err != nil {
		return false, err
	}
	defer v.Close()
	return sp.readStream(v, take)
}

// readStream is one step of an unfiltered stream read in an open view.
func (sp *span) readStream(v *fsm.View, take func(*event.Event) stepAction) (done bool, err error) {
	cur, err := v.Stream(sp.stream, sp.version, sp.backward)
	if err != nil {
		return false, err
	}
	defer cur.Close()
	cur.Reuse()
	for cur.Next() {
		action := take(cur.Event())
		if action == stopBefore {
			return false, nil
		}
		sp.advance(cur.Event())
		if action == stopAfter {
			return false, nil
		}
	}
	return true, cur.Err()
}

// satAdd returns a+b, or the largest uint64 if the sum overflows.
func satAdd(a, b uint64) uint64 {
	if a > math.MaxUint64-b {
		return math.MaxUint64
	}
	return a + b
}
