package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Request is a worker's request for events of a group.
type Request struct {
	ID     string // of the request; the same id gets the same events
	Worker string
	Max    int // most events
	Run    int // most events of one key; the worker settles them in order
}

// Found is what a search has found.
type Found struct {
	// Command hands it out. It has one event for each of Served, in this order, and is nil if there is
	// nothing to do. Without Served, it parks events that no worker has settled, or moves the cursor, and the search
	// should be repeated after it.
	Command *event.Command
	Served  []int          // indexes of the requests that get events
	Leases  []event.Leased // what they get
	Next    int64          // when something falls due; 0 = nothing does in the time that was searched
	More    bool           // the search ended before the end of the log, and should be repeated
}

const (
	// searchWindow is how many positions after the cursor one search looks at, and searchEvents how many events of
	// the group.
	searchWindow = 1 << 16
	searchEvents = 10_000
	// maxBusy is how many busy keys one search passes. They are part of the event that hands out.
	maxBusy = 500
	// maxKeys is how many keys that became free one search hands out.
	maxKeys = 5_000
	// cursorEvents is how many events a search passes before the cursor is stored without anything to hand
	// out. Another leader has to pass them again.
	cursorEvents = 1_000
	// cursorPositions is the same for positions without an event of the group.
	cursorPositions = 1 << 20
	// isolateAfter is how many leases of an event may end without an answer before it is handed out only while no other
	// such event is. Otherwise one at which workers crash would have those parked that were with it.
	isolateAfter = 3
)

// Find searches for events that a group can hand out to the workers that ask, as of the last applied
// entry. now is the log's time, which an entry would get. The search also says what falls due before until.
func Find(ctx context.Context, m *fsm.Machine, g *group.Group, requests []Request, now, until int64) (Found, error) {
	v := m.View(0)
	defer v.Close()
	s := &search{ctx: ctx, view: v, group: g, def: withNewNames(m, g), requests: requests, assigned: map[group.ID]*assignment{}, leases: make([]event.Leased, len(requests))}
	from, err := group.Cursor(v.State(), g)
	if err != nil || from > v.Position() {
		return Found{}, err
	}
	s.from, s.to = from, from
	idle, logTime := m.Idle(g), m.Time()
	first, err := s.findDue(now, group.Span{Since: idle.Since, Until: until})
	if err != nil {
		return Found{}, err
	}
	if len(s.expired) == 0 {
		if err := s.dropWaiting(m, now); err != nil {
			return Found{}, err
		}
	}
	if len(s.expired) > 0 {
		c, err := event.SystemCommand(event.StreamGroupPrefix+g.Name, event.TypeSettled, event.Settled{Begin: g.Begin, Results: s.expired})
		return Found{Command: &c}, err
	}
	seen := max(from, idle.Through)
	s.end = min(seen+searchWindow, v.Position())
	if err := s.findNew(seen); err != nil {
		return Found{}, err
	}
	m.NoteIdle(func(i *fsm.Idle) {
		// What is added later falls due at the time of its entry or later.
		i.Since = max(i.Since, min(cmp.Or(first, until), logTime))
		if s.complete && len(s.keys) == 0 && len(s.busy) == 0 { // busy keys must be named when the cursor moves
			i.Through = max(i.Through, s.end)
		}
	}, g)
	return s.result()
}

// withNewNames returns the definition of a group whose types have their newer names too.
func withNewNames(m *fsm.Machine, g *group.Group) *group.Definition {
	if len(g.Match.Types) == 0 {
		return g.Definition
	}
	d := *g.Definition
	types, all := m.Catalog().Types(), []string(nil)
	for _, typ := range d.Match.Types {
		names := types.Names(typ)
		all = append(append(all, typ), names[slices.Index(names, typ)+1:]...)
	}
	slices.Sort(all)
	d.Match.Types = slices.Compact(all)
	return &d
}

// assignment is a key whose events a request gets.
type assignment struct {
	*event.KeyLeased
	request int
}

// search searches for the work of a group. One goroutine uses it.
type search struct {
	ctx      context.Context
	view     *fsm.View
	group    *group.Group
	def      *group.Definition
	requests []Request
	leases   []event.Leased // by request
	at       int            // the first request that is not full
	events   int            // that it has
	assigned map[group.ID]*assignment
	keys     []*assignment // in the order of leases
	busy     []string      // keys that other workers have, with events after the cursor
	expired  []event.Result
	next     int64
	from, to uint64 // as in event.Leased
	visited  int    // events after the cursor
	end      uint64 // the search looks at events up to here
	complete bool   // it has looked at all of them
	isolated bool   // a worker has an event that is handed out alone, or gets one
}

// full reports whether no request needs more events.
func (s *search) full() bool { return s.at == len(s.requests) }

// assign gives the first events of a key to the next request.
func (s *search) assign(id group.ID, k event.KeyLeased) {
	a := &assignment{&k, s.at}
	s.assigned[id] = a
	s.keys = append(s.keys, a)
	s.count(len(k.Positions))
}

// count notes that the current request gets n more events.
func (s *search) count(n int) {
	if s.events += n; s.events >= s.requests[s.at].Max {
		s.at++
		s.events = 0
	}
}

// findDue looks for keys up to the cursor that may be handed out now. It returns when the first one falls due.
func (s *search) findDue(now int64, in group.Span) (first int64, err error) {
	x := s.view.State()
	err = group.EachDue(x, s.group, in, func(d group.Due) (bool, error) {
		if first == 0 {
			first = d.At
		}
		if d.At > now {
			s.next = d.At
			return false, nil
		}
		if s.full() || len(s.expired) == maxBusy || len(s.keys) == maxKeys {
			return false, s.ctx.Err()
		}
		row, err := group.RowOf(x, s.group, d.ID)
		if err != nil {
			return true, err
		}
		isStillDue := row != nil && !row.Parked && row.At <= now
		if !isStillDue {
			return true, nil
		}
		if dropped, err := s.dropGone(d.ID, row); err != nil || dropped {
			return true, err
		}
		after := row.Done
		if len(row.Open) > 0 {
			if row.Attempts >= s.group.Attempts {
				s.expired = append(s.expired, event.Result{Key: d.ID.Key, Position: row.Open[0], Fence: row.Fence, Result: event.ResultExpired})
				return true, nil
			}
			after = row.Open[0] - 1
		}
		if waits, err := s.mustWait(row, now); err != nil || waits {
			return true, err
		}
		k := event.KeyLeased{Key: d.ID.Key, Alone: d.ID.Alone != 0, Attempt: row.Attempts + 1}
		if k.Alone {
			k.Positions = []uint64{d.ID.Alone}
		} else if err := s.findOfKey(&k, after); err != nil {
			return false, err
		}
		switch {
		case len(k.Positions) > 0:
			s.assign(d.ID, k)
		case (s.view.Deletions != nil || s.group.Matched > 0) && len(row.Open) == 0:
			s.drop(d.ID, row, s.from)
		}
		return true, nil
	})
	return first, err
}

// mustWait reports whether the events of a key are to wait because workers may crash at them, and a worker has
// others of this kind.
func (s *search) mustWait(row *group.Row, now int64) (bool, error) {
	if row.TimesLost() < isolateAfter || s.isolated {
		return s.isolated && row.TimesLost() >= isolateAfter, nil
	}
	x := s.view.State()
	err := group.EachDue(x, s.group, group.Span{Since: now + 1, Until: math.MaxInt64}, func(d group.Due) (bool, error) {
		other, err := group.RowOf(x, s.group, d.ID)
		isLeased := other != nil && len(other.Open) > 0 && other.At > now
		s.isolated = err == nil && isLeased && other.Lost >= isolateAfter
		return !s.isolated, err
	})
	waits := s.isolated
	s.isolated = true
	return waits, err
}

// findOfKey finds the events of a key after a position and up to the cursor.
func (s *search) findOfKey(k *event.KeyLeased, after uint64) error {
	most := min(s.requests[s.at].Run, s.requests[s.at].Max-s.events)
	return s.view.Each(s.ctx, fsm.Selection{Filter: s.def.FilterOf(k.Key), After: after, Before: s.from + 1}, func(e *event.Event) (bool, error) {
		if !s.def.Match.Matches(e) || s.def.IDOf(e).Key != k.Key {
			return true, nil
		}
		if len(k.Positions) == most {
			k.More = true
			return false, nil
		}
		k.Positions = append(k.Positions, e.Position)
		return true, nil
	})
}

// findNew looks at events after the cursor. There is nothing of interest up to the position seen.
func (s *search) findNew(seen uint64) error {
	busy := map[string]bool{}
	stopped := false
	err := s.view.Each(s.ctx, fsm.Selection{Filter: s.def.Filter(), After: seen, Before: s.end + 1}, func(e *event.Event) (bool, error) {
		if !s.def.Match.Matches(e) {
			return true, nil
		}
		if s.visited++; s.visited > searchEvents || len(busy) == maxBusy {
			stopped = true
			return false, nil
		}
		id := s.def.IDOf(e)
		if a := s.assigned[id]; a != nil {
			s.extend(a, e.Position)
			s.to = e.Position
			return true, nil
		}
		if id.Alone == 0 && busy[id.Key] { // also if its row is gone since: the busy event comes first
			s.to = e.Position
			return true, nil
		}
		row, err := group.RowOf(s.view.State(), s.group, id)
		switch {
		case err != nil:
			return false, err
		case row != nil:
			busy[id.Key] = true
			s.busy = append(s.busy, id.Key)
		case s.full():
			stopped = true
			return false, nil
		default:
			s.assign(id, event.KeyLeased{Key: id.Key, Alone: id.Alone != 0, Positions: []uint64{e.Position}, Attempt: 1})
		}
		s.to = e.Position
		return true, nil
	})
	s.complete = !stopped
	return err
}

// extend gives a later event of a key to the worker that has the earlier ones, if it takes more.
func (s *search) extend(a *assignment, position uint64) {
	if a.request == s.at && !a.More && len(a.Positions) < s.requests[a.request].Run {
		a.Positions = append(a.Positions, position)
		s.count(1)
		return
	}
	a.More = true
}

// result returns the result of the search.
func (s *search) result() (Found, error) {
	d := Found{Next: s.next, More: s.complete && s.end < s.view.Position()}
	cameFar := s.visited >= cursorEvents || s.end >= s.from+cursorPositions
	mustPassBusyKeys := len(s.busy) > 0 && d.More // the next search would end at the same place otherwise
	storesCursor := !s.complete || cameFar || mustPassBusyKeys
	if len(s.keys) == 0 && !storesCursor {
		return d, nil
	}
	if s.complete {
		s.to = s.end
	}
	for _, a := range s.keys {
		s.leases[a.request].Keys = append(s.leases[a.request].Keys, *a.KeyLeased)
	}
	for i := range s.leases {
		if len(s.leases[i].Keys) > 0 {
			d.Served = append(d.Served, i)
		}
	}
	stream := event.StreamGroupPrefix + s.group.Name
	d.Command = &event.Command{Kind: event.KindSystem, Seed: event.NewSeed()}
	// The last event moves the cursor, because events are new only if they are after it.
	for n := range max(len(d.Served), 1) {
		l := event.Leased{Begin: s.group.Begin, Match: s.group.Matched, From: s.from, To: s.from}
		e := event.Event{Stream: stream, Type: event.TypeLeased}
		if len(d.Served) > 0 {
			w := s.requests[d.Served[n]]
			l.Worker, l.Keys = w.Worker, s.leases[d.Served[n]].Keys
			e.ID, e.IDChosen = w.ID, w.ID != ""
		}
		if n == max(len(d.Served), 1)-1 {
			l.To, l.Passed = s.to, s.busy
		}
		data, err := json.Marshal(l)
		if err != nil {
			return Found{}, err
		}
		e.Data = data
		d.Command.Append.Events = append(d.Command.Append.Events, e)
		d.Leases = append(d.Leases, l)
	}
	return d, nil
}
