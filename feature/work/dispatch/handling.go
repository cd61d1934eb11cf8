package dispatch

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

func utc(ns int64) time.Time { return time.Unix(0, ns).UTC() }

// HandlingOf returns an event's delivery status in each matching consumer group that may permits, ordered by name. It
// omits groups that started after the event. If brief is true, it skips the slow search for the worker that settled the
// event. more is true if it ran out of time.
func HandlingOf(ctx context.Context, m fsm.Reader, position uint64, now int64, brief bool, may func(group string) bool) (all []api.Handling, more bool, err error) {
	v := m.View(0)
	defer v.Close()
	e, err := v.Event(position)
	if err != nil || event.IsSystem(e.Stream) {
		return nil, false, err
	}

	due := fsm.PageEnd(ctx)
	groups := m.Groups()
	eras := sync.OnceValues(func() (map[string][]era, error) { return erasOf(ctx, v, groups, position) })
	for _, g := range groups.All() {
		def := withAllNames(m, g)
		if !may(g.Name) || !def.Delivers(&e) {
			continue
		}
		if due() {
			return all, true, nil
		}
		h := handlingSearch{
			ctx:   ctx,
			view:  v,
			group: g,
			def:   def,
			id:    def.IDOf(&e),
			event: &e,
			now:   now,
			brief: brief,
			due:   due,
			eras:  eras,
		}
		found, err := h.find()
		if err != nil {
			return nil, false, err
		}
		if found != nil {
			all = append(all, *found)
		}
	}
	return all, false, nil
}

// handlingSearch determines the delivery status of one event in one consumer group.
//
// The group's stored state describes only unacknowledged events. For any other event, the search reads the log: it looks for an
// append that acknowledged the event, and then for its lease and settlement in the group's system stream.
type handlingSearch struct {
	ctx   context.Context
	view  *fsm.View
	group *group.Group
	def   *group.Definition // includes all names of renamed event types
	id    group.ID
	event *event.Event
	now   int64
	brief bool
	due   func() bool                      // reports whether the time budget is spent (fsm.PageEnd)
	eras  func() (map[string][]era, error) // returns each group's passes over the log; computed once for all groups
}

func (s *handlingSearch) find() (*api.Handling, error) {
	if s.brief && s.event.Position > s.group.After {
		h := &api.Handling{Group: s.group.Name, State: api.HandlingWaiting}
		open, err := s.open(h)
		if !open {
			h.State = api.HandlingDone
		}
		return h, err
	}

	byName, err := s.eras()
	if err != nil {
		return nil, err
	}
	eras := byName[s.group.Name]
	if len(eras) == 0 {
		return nil, nil
	}

	current := api.Handling{Group: s.group.Name, State: api.HandlingWaiting}
	if s.event.Position <= s.group.After {
		return s.settled(eras)
	}
	open, err := s.open(&current)
	if err != nil {
		return nil, err
	}
	if !open {
		return s.settled(eras)
	}
	if len(eras) > 1 {
		current.Before, err = s.settled(eras[1:])
	}
	return &current, err
}

// open reports whether the event is still unacknowledged, and if so fills in h.
func (s *handlingSearch) open(h *api.Handling) (bool, error) {
	rows := s.view.State()
	position := s.event.Position
	cursor, err := group.Cursor(rows, s.group)
	if err != nil {
		return false, err
	}
	if position > cursor {
		return true, nil // the group has not reached the event yet
	}

	parked, err := s.parked(h)
	if err != nil || parked {
		return parked, err
	}
	isOpen, err := group.IsOpen(rows, s.group, s.id, position)
	if err != nil || !isOpen {
		return false, err
	}

	for _, id := range []group.ID{s.id, {Alone: position}} {
		row, err := group.RowOf(rows, s.group, id)
		if err != nil {
			return false, err
		}
		switch {
		case row == nil:
		case row.At > s.now && slices.Contains(row.Open, position):
			h.State = api.HandlingUnderWay
			h.Attempts = row.Attempts
			return true, s.leased(h, row.Fence)
		case row.Pauses(s.now) && position > row.Done:
			first, err := firstOpen(s.ctx, s.view, s.def, id, row.Done)
			if err != nil || first.Position != position {
				return true, err
			}
			h.State = api.HandlingDelayed
			h.Until = utc(row.At)
			h.Attempts = row.Attempts
			h.Reason, err = reasonOf(s.ctx, s.view, s.group.Name, s.event)
			return true, err
		}
	}
	return true, nil
}

// parked reports whether the event is parked, and if so fills in h.
func (s *handlingSearch) parked(h *api.Handling) (isParked bool, err error) {
	err = group.EachParked(s.view.State(), s.group, s.event.Position-1, func(p group.Parked) (bool, error) {
		isParked = p.Position == s.event.Position
		if !isParked || p.By > s.view.Position() {
			return false, nil
		}
		h.State = api.HandlingParked
		h.Time = utc(p.At)
		h.Attempts = p.Attempts
		reasons, err := reasonsOf(s.view, p.By)
		h.Reason = reasons[p.Position]
		return false, err
	})
	return isParked, err
}

// leased sets h.Worker and h.Time from the lease with the given fencing token.
func (s *handlingSearch) leased(h *api.Handling, fence uint64) error {
	e, err := s.view.Stored(fence)
	if err != nil {
		return err
	}
	var body event.Leased
	err = json.Unmarshal(e.Data, &body)
	h.Worker = body.Worker
	h.Time = utc(e.Time)
	return err
}

// era is one pass of a consumer group over the log, started by its definition or a seek. begin is the position of that
// command, and after is the initial cursor.
type era struct{ begin, after uint64 }

// deletedEra is the era.after that marks a group as deleted until it is redefined.
const deletedEra = math.MaxUint64

// erasOf returns the passes over the log that started before position, newest first, by the name of an existing group.
func erasOf(ctx context.Context, v *fsm.View, groups *group.Registry, position uint64) (map[string][]era, error) {
	byName := map[string][]era{}
	err := v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: event.StreamGroups}}, func(e *event.Event) (bool, error) {
		var body struct {
			Name  string
			After *uint64
		}
		if e.Type != event.TypeGroupDefined && e.Type != event.TypeGroupMoved && e.Type != event.TypeGroupDeleted {
			return true, nil
		}
		if err := json.Unmarshal(e.Data, &body); err != nil || groups.Find(body.Name) == nil {
			return true, err
		}
		all := byName[body.Name]
		switch {
		case e.Type == event.TypeGroupDeleted:
			byName[body.Name] = append(all, era{begin: e.Position, after: deletedEra})
		case e.Type == event.TypeGroupMoved, len(all) == 0, all[len(all)-1].after == deletedEra:
			after := e.Position
			if body.After != nil {
				after = *body.After
			}
			byName[body.Name] = append(all, era{begin: e.Position, after: after})
		}
		return true, nil
	})

	for name, all := range byName {
		byName[name] = slices.DeleteFunc(all, func(e era) bool { return e.after >= position })
		slices.Reverse(byName[name])
	}
	return byName, err
}

// settled returns the result of the event's most recent handling, or nil. After a seek, the group may have handled it several times.
func (s *handlingSearch) settled(eras []era) (*api.Handling, error) {
	found, err := s.answered()
	if found != nil || err != nil {
		return found, err
	}
	end := s.view.Position()
	for _, pass := range eras {
		found, err := s.settledIn(pass, end)
		if err != nil {
			return found, err
		}
		isCurrentEra := pass.begin == s.group.Begin
		if found != nil && (!found.Time.IsZero() || isCurrentEra) {
			return found, nil
		}
		end = pass.begin
	}
	return nil, nil
}

// answered searches by causation ID for an append that acknowledged the event.
func (s *handlingSearch) answered() (found *api.Handling, err error) {
	f := event.Filter{CausationID: s.event.ID}
	err = s.view.Each(s.ctx, fsm.Selection{Filter: f, After: s.event.Position, Backward: true}, func(e *event.Event) (bool, error) {
		for _, settles := range e.Settles {
			if settles.Group == s.group.Name && settles.Position == s.event.Position {
				found = &api.Handling{Group: s.group.Name, State: api.HandlingDone, Answer: e.Position}
				err := s.leased(found, settles.Fence)
				found.Time = utc(e.Time)
				return false, err
			}
		}
		return !s.due(), nil
	})
	return found, err
}

// settledIn scans the group's system stream for the event's outcome during one pass over the log, starting at its first lease. It returns
// nil if the event was not delivered before position end.
func (s *handlingSearch) settledIn(e era, end uint64) (found *api.Handling, err error) {
	from, err := s.firstLease(e, end)
	if err != nil || from == 0 {
		return nil, err
	}

	position := s.event.Position
	scanned := 0
	f := event.Filter{Stream: event.StreamGroupPrefix + s.group.Name}
	err = s.view.Each(s.ctx, fsm.Selection{Filter: f, After: from - 1, Before: end + 1}, func(e *event.Event) (bool, error) {
		scanned++
		if scanned%lookedAt == 0 && s.due() {
			return false, nil
		}
		switch e.Type {
		case event.TypeLeased:
			var body event.Leased
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return false, err
			}
			for i := range body.Keys {
				if slices.Contains(body.Keys[i].Positions, position) {
					found = &api.Handling{Group: s.group.Name, State: api.HandlingDone, Worker: body.Worker, Attempts: body.Keys[i].Attempt}
				}
			}
		case event.TypeSettled:
			var body event.Settled
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return false, err
			}
			if found == nil {
				return true, nil // no lease of the event has been seen yet
			}
			for _, r := range body.Results {
				isFinal := r.Result == event.ResultDone || r.Result == event.ResultDrop
				if r.Position != position || !isFinal {
					continue
				}
				found.Time = utc(e.Time)
				if r.Result == event.ResultDrop {
					found.State = api.HandlingDropped
					found.Worker = ""
				}
				return false, nil
			}
		}
		return true, nil
	})
	return found, err
}

// firstLease returns the position of the lease event that advanced the group's cursor past s.event during the pass e over the log, or 0 if
// there is none before end. It uses binary search, because the cursor only moves forward within a pass.
func (s *handlingSearch) firstLease(e era, end uint64) (first uint64, err error) {
	begin := max(e.begin, s.event.Position)
	if begin >= end {
		return 0, nil
	}

	n := sort.Search(int(end-begin), func(i int) bool {
		// Find the last lease at or before candidate, and check whether it has moved the cursor to the event or beyond.
		candidate := begin + uint64(i) + 1
		passed := false
		f := event.Filter{Stream: event.StreamGroupPrefix + s.group.Name}
		selection := fsm.Selection{
			Filter:   f,
			After:    begin,
			Before:   candidate + 1,
			Backward: true,
		}
		scanErr := s.view.Each(s.ctx, selection, func(e *event.Event) (bool, error) {
			if e.Type != event.TypeLeased {
				return true, nil
			}
			var body event.Leased
			err := json.Unmarshal(e.Data, &body)
			passed = body.To >= s.event.Position
			return false, err
		})
		err = cmp.Or(err, scanErr)
		return passed
	})
	if err != nil || n == int(end-begin) {
		return 0, err
	}
	return begin + uint64(n) + 1, nil
}
