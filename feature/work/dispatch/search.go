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

// A consumer group stores a cursor, after which no event has been delivered, and a delivery record (group.Row) for each ordering key
// that has unfinished events up to the cursor. A search therefore has two sources of work:
//  1. Keys whose records are due, for example because a lease has expired or a retry time has come (findDue).
//  2. Events after the cursor (findNew). An event whose key is busy with an earlier one is skipped, to keep the key's order.
//
// The search only builds a command. Nothing is leased until that command is applied.

// Request is a worker's request for events of a group.
type Request struct {
	ID     string // idempotency key: a repeated request gets the same lease
	Worker string
	Max    int // maximum number of events
	Run    int // maximum events per ordering key; the worker settles them in order
}

// Found is the result of Find.
type Found struct {
	// Command grants the leases, with one event for each element of Served. It is nil if there is nothing to do. If
	// Served is empty, the command only parks or drops events or advances the cursor, and the search should be repeated
	// after it is applied.
	Command *event.Command
	Served  []int          // indexes of the requests that get events
	Leases  []event.Leased // the lease for each element of Served
	Next    int64          // when the next retry or lease expiry is due; 0 if none is within the lookahead
	More    bool           // the search ended before the end of the log, and should be repeated
}

const (
	// SearchWindow limits the log positions that one search scans, and searchEvents the matching events.
	SearchWindow = 1 << 16
	searchEvents = 10_000
	// MaxBusy limits the keys that one search skips because they have an unfinished event. The lease event must list
	// them all.
	MaxBusy = 500
	// maxKeys limits the due ordering keys that one search leases.
	maxKeys = 5_000
	// cursorEvents is the number of skipped events after which the cursor is stored even though nothing was leased. A
	// new leader would otherwise have to rescan them.
	cursorEvents = 1_000
	// cursorPositions is like cursorEvents, but counts all log positions, including non-matching events.
	cursorPositions = 1 << 20
	// isolateAfter is the number of expired leases after which an event is treated as a possible poison message. Only
	// one such event is leased at a time. Otherwise an event that crashes workers would get the rest of its batch
	// parked too.
	isolateAfter = 3
)

// Find searches for events to lease to the requesting workers, as of the last applied entry. now is the timestamp that
// an entry proposed now would get. Find also reports the next due time before until.
func Find(ctx context.Context, m *fsm.Machine, g *group.Group, requests []Request, now, until int64) (Found, error) {
	v := m.View(0)
	defer v.Close()
	s := &search{
		ctx:      ctx,
		view:     v,
		group:    g,
		def:      withAllNames(m, g),
		requests: requests,
		assigned: map[group.ID]*assignment{},
		leases:   make([]event.Leased, len(requests)),
	}

	cursor, err := group.Cursor(v.State(), g)
	if err != nil || cursor > v.Position() {
		return Found{}, err
	}
	s.from = cursor
	s.to = cursor
	idle := m.Idle(g)
	logTime := m.Time()
	earliestDue, err := s.findDue(now, group.Span{Since: idle.Since, Until: until})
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

	seen := max(cursor, idle.Searched(s.def))
	s.end = min(seen+SearchWindow, v.Position())
	if err := s.findNew(seen); err != nil {
		return Found{}, err
	}

	m.NoteIdle(func(i *fsm.Idle) {
		// Let the next search skip the due times that had no work. This is safe up to logTime, because no future retry can be due earlier.
		i.Since = max(i.Since, min(cmp.Or(earliestDue, until), logTime))
		if s.complete && len(s.keys) == 0 && len(s.busy) == 0 { // events queued behind a busy key must be found again, until a lease event records the key
			i.NoteSearched(s.def, s.end)
		}
	}, g)
	return s.result()
}

// withAllNames returns g's definition, extended to match all names of renamed event types.
func withAllNames(m fsm.Reader, g *group.Group) *group.Definition {
	if len(g.Match.Types) == 0 {
		return g.Definition
	}
	d := *g.Definition
	d.Match.Types = m.Catalog().Types().StoredNames(d.Match.Types)
	slices.Sort(d.Match.Types)
	return &d
}

// assignment assigns the events of one ordering key to a request.
type assignment struct {
	*event.KeyLeased
	request int
}

// search holds the state of one Find call. It is not safe for concurrent use.
type search struct {
	ctx      context.Context
	view     *fsm.View
	group    *group.Group
	def      *group.Definition
	requests []Request
	leases   []event.Leased // the lease being built for each request
	at       int            // index of the first request that is not full
	events   int            // number of events assigned to that request
	assigned map[group.ID]*assignment
	keys     []*assignment // the ordering keys assigned so far, in the order of their leases
	busy     []string      // keys whose new events were skipped because an earlier event is unfinished
	expired  []event.Result
	next     int64
	from, to uint64 // the cursor before and after this search
	visited  int    // number of matching events scanned after the cursor
	end      uint64 // last position to scan
	complete bool   // the scan reached end
	isolated bool   // a suspected poison event is leased, or about to be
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

// count adds n events to the current request, and advances to the next request once it is full.
func (s *search) count(n int) {
	s.events += n
	if s.events >= s.requests[s.at].Max {
		s.at++
		s.events = 0
	}
}

// findDue assigns events at or before the cursor whose keys have become due, for example for a retry. It returns the
// earliest due time that it saw.
func (s *search) findDue(now int64, in group.Span) (first int64, err error) {
	rows := s.view.State()
	err = group.EachDue(rows, s.group, in, func(d group.Due) (bool, error) {
		if first == 0 {
			first = d.At
		}
		if d.At > now {
			s.next = d.At
			return false, nil
		}
		if s.full() || len(s.expired) == MaxBusy || len(s.keys) == maxKeys {
			return false, s.ctx.Err()
		}

		row, err := group.RowOf(rows, s.group, d.ID)
		if err != nil {
			return true, err
		}
		isStillDue := row != nil && !row.Parked && row.At <= now
		if !isStillDue {
			return true, nil
		}

		dropped, err := s.dropGone(d.ID, row)
		if err != nil || dropped {
			return true, err
		}
		after := row.Done
		if len(row.Open) > 0 {
			if row.Attempts >= s.group.Attempts {
				s.expired = append(s.expired, event.Result{
					Key:      d.ID.Key,
					Position: row.Open[0],
					Fence:    row.Fence,
					Result:   event.ResultExpired,
				})
				return true, nil
			}
			after = row.Open[0] - 1
		}

		waits, err := s.mustWait(row, now)
		if err != nil || waits {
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

// mustWait reports whether a key must wait because its event is suspected of crashing workers and another such event is
// leased.
func (s *search) mustWait(row *group.Row, now int64) (bool, error) {
	if row.TimesLost() < isolateAfter {
		return false, nil
	}
	if s.isolated {
		return true, nil
	}
	rows := s.view.State()
	err := group.EachDue(rows, s.group, group.Span{Since: now + 1, Until: math.MaxInt64}, func(d group.Due) (bool, error) {
		other, err := group.RowOf(rows, s.group, d.ID)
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
	limit := min(s.requests[s.at].Run, s.requests[s.at].Max-s.events)
	selection := fsm.Selection{
		Filter: s.def.FilterOf(k.Key),
		After:  after,
		Before: s.from + 1,
	}
	return s.view.Each(s.ctx, selection, func(e *event.Event) (bool, error) {
		if !s.def.Delivers(e) || s.def.IDOf(e).Key != k.Key {
			return true, nil
		}
		if len(k.Positions) == limit {
			k.More = true
			return false, nil
		}
		k.Positions = append(k.Positions, e.Position)
		return true, nil
	})
}

// findNew assigns events after the cursor. Positions up to seen are known to contain no work.
func (s *search) findNew(seen uint64) error {
	busy := map[string]bool{}
	stopped := false
	err := s.view.Each(s.ctx, fsm.Selection{Filter: s.def.Filter(), After: seen, Before: s.end + 1}, func(e *event.Event) (bool, error) {
		if !s.def.Delivers(e) {
			return true, nil
		}
		s.visited++
		if s.visited > searchEvents || len(busy) == MaxBusy {
			stopped = true
			return false, nil
		}

		id := s.def.IDOf(e)
		a := s.assigned[id]
		if a != nil {
			s.extend(a, e.Position)
			s.to = e.Position
			return true, nil
		}
		if id.Alone == 0 && busy[id.Key] { // keep skipping the key even if it has since become free, to preserve its order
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

// extend adds a later event to a key's assignment if the request has room. Otherwise it marks the key as having more
// events.
func (s *search) extend(a *assignment, position uint64) {
	if a.request == s.at && !a.More && len(a.Positions) < s.requests[a.request].Run {
		a.Positions = append(a.Positions, position)
		s.count(1)
		return
	}
	a.More = true
}

// result builds the command that grants the leases and advances the cursor.
func (s *search) result() (Found, error) {
	d := Found{Next: s.next, More: s.complete && s.end < s.view.Position()}
	cameFar := s.visited >= cursorEvents || s.end >= s.from+cursorPositions
	mustPassBusyKeys := len(s.busy) > 0 && d.More // otherwise the next search would make no progress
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
	// Only the last lease event advances the cursor, because Apply treats events as new only while they are after it.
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
