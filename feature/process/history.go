package process

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/eventtype"
)

// history holds a workflow's outcomes and incoming events since it started or last restarted. Only one report uses it
// at a time.
type history struct {
	*Group
	tag, stream string
	version     uint64 // stream version; 0 if the stream is empty
	last        uint64 // position of the stream's last event
	size        int    // approximate size of the events in bytes

	// damage is set if the function cannot be replayed because data it needs was erased or deleted. A run in progress
	// already has that data, so it may still store its steps and end.
	damage error

	begun event.Event // the start event; after a restart, its data is the carried-over state
	after uint64      // the workflow receives events after this position
	early []uint64    // positions of events that were still unconsumed at the last restart, ascending

	outcomes []*outcome // in log order
	byID     map[string]*outcome
	counts   map[eventtype.ID]uint32 // number of step outcomes, by step type
	used     map[string]uint32       // where the search for an unused wait ID starts, by question.idName
	waits    map[string]*waiting     // the latest suspension at each wait, by wait ID
	pending  *waiting                // the latest suspension, if its wait has not completed
	sleeps   *waiting                // the latest suspension, if it is the stream's last event
	started  map[string]*started     // steps that have started and whose outcome is unknown, by step ID
	allowed  map[string]bool         // steps that may run because they were confirmed as not done, by step ID
	changes  map[string]uint32

	heard   []incoming      // events sent to the workflow, in log order, including those that waits have consumed
	through uint64          // position up to which incoming events have been read
	taken   map[uint64]bool // positions of the events that waits have consumed
	lost    uint64          // position of the latest event that records a worker's expired lease

	cancelled *cancellation // first cancellation received, or nil
}

// outcome is the stored result of a step or wait.
type outcome struct {
	event.Event
	notes
	late bool

	step    string // step type; empty for a wait
	n       uint32
	failure *string

	waitedData
	old bool // a worker from an earlier release stored this wait, so its timeout is unknown
}

// waiting is a decoded Waiting event, which records that the workflow was suspended at a wait.
type waiting struct {
	event.Event
	wait waitingData
	notes
	passed bool   // a deploy put a shorter sleep before this one, and that sleep has completed; see notes.Passes
	since  uint64 // position of the first Waiting event for this wait
}

type started struct {
	Position uint64
	Time     int64
	step     string
	notes
}

func newHistory(g *Group, tag string) *history {
	return &history{
		Group: g, tag: tag, stream: g.Stream(tag), byID: map[string]*outcome{}, counts: map[eventtype.ID]uint32{}, used: map[string]uint32{}, waits: map[string]*waiting{},
		started: map[string]*started{}, allowed: map[string]bool{}, changes: map[string]uint32{}, taken: map[uint64]bool{},
	}
}

// catchUp reads new events into h. It returns a *leave error if the workflow has ended, has not started or cannot run.
func (h *history) catchUp(ctx context.Context, log Reader, delivered *event.Event, begins string) error {
	var fresh []event.Event
	err := log.Stream(ctx, h.stream, h.last, func(e *event.Event) error {
		fresh = append(fresh, *e)
		return log.Hold(e.JSONSize())
	})
	if err != nil {
		return err
	}
	switch {
	case len(fresh) > 0 && fresh[0].Type == h.Own(TypeEnded):
		return done
	case len(fresh) > 0 && fresh[0].Type == h.Own(TypeBegun):
		*h = *newHistory(h.Group, h.tag)
		err = h.begin(ctx, log, &fresh[0], begins)
	case h.last > 0:
	case len(fresh) > 0 && fresh[0].Version == 1:
		return park("stream %s has events, and is not that of a workflow: give the workflows another name than %s, which is a category of other streams", h.stream, h.Name)
	case len(fresh) > 0:
		return park("the beginning of stream %s was deleted: delete the rest, too, or append %s", h.stream, h.Own(TypeEnded))
	case !h.isAmong(delivered.Type, begins):
		return done
	default:
		*h = *newHistory(h.Group, h.tag)
		h.begun, h.after = *delivered, delivered.Position // h.through stays 0, because a cancellation may precede the start event
	}
	known := len(h.outcomes)
	for i := 0; i < len(fresh) && err == nil; i++ {
		err = h.take(&fresh[i])
	}
	if err == nil {
		err = h.hear(ctx, log)
	}
	for i := known; i < len(h.outcomes) && err == nil; i++ {
		err = h.load(ctx, log, h.heardAt(h.outcomes[i].Heard))
	}
	return err
}

// begin initializes h from first, the workflow's Begun event.
func (h *history) begin(ctx context.Context, log Reader, first *event.Event, begins string) error {
	if first.Erased {
		return h.beginErased(ctx, log, first)
	}
	var b begunData
	if err := decode(first, &b); err != nil {
		return err
	}
	slices.Sort(b.Early)
	h.after = b.After
	h.early = b.Early
	h.through = b.After
	if len(b.Early) > 0 {
		h.through = b.Early[0] - 1
	}
	if b.State != nil {
		h.begun = *first
		h.begun.Data = b.State
		return nil
	}
	e, deleted, err := log.Event(ctx, b.After)
	if err != nil {
		return err
	}
	gone := park("the event with which %s began was deleted, or is no %s", h.stream, begins)
	switch {
	case e == nil || !slices.Contains(e.Tags, h.tag):
		return gone
	case deleted:
		h.damage = gone
	case e.Erased:
		h.damage = erased(e)
	}
	h.begun = *e
	return nil
}

// beginErased initializes h from a Begun event whose data was erased. It still finds the start event, from which the
// steps' idempotency keys derive.
func (h *history) beginErased(ctx context.Context, log Reader, first *event.Event) error {
	h.damage = erased(first)
	h.begun = *first
	h.after = first.Position
	h.through = first.Position
	if first.Version > 1 { // after a restart, Begun itself is the start event
		return nil
	}
	found := false
	err := log.Heard(ctx, h.tag, 0, func(e *event.Event) (bool, error) {
		if found = e.ID == first.CausationID; found {
			h.begun = *e
			// The workflow cannot be replayed, so it needs no payload.
			h.begun.Data = nil
			h.begun.Meta = nil
			h.begun.Tags = slices.Clone(e.Tags)
		}
		return !found, nil
	})
	if !found {
		return cmp.Or(err, h.damage)
	}
	return err
}

// take applies the next event of the workflow's stream to h.
func (h *history) take(e *event.Event) error {
	h.version = e.Version
	h.last = e.Position
	h.size += e.JSONSize()
	h.sleeps = nil
	if e.Erased {
		h.damage = cmp.Or(h.damage, erased(e))
		return nil
	}
	n := notesOf(e)
	what, own := strings.CutPrefix(e.Type, h.Own(""))
	if !own {
		h.addStep(&outcome{Event: *e, notes: n, step: e.Type})
		return nil
	}
	switch what {
	case TypeFailed:
		var f failedData
		err := decode(e, &f)
		h.addStep(&outcome{Event: *e, notes: n, step: f.Step, failure: &f.Failure})
		return err
	case TypeWaiting:
		w := &waiting{Event: *e, notes: n, since: e.Position}
		err := decode(e, &w.wait)
		if before := h.waits[w.wait.ID]; before != nil {
			w.since = before.since
		}
		w.For = w.wait.For
		h.waits[w.wait.ID] = w
		h.pending = w
		h.sleeps = w
		return err
	case TypeWaited:
		o := &outcome{Event: *e, notes: n, old: len(e.Meta) == 0}
		err := decode(e, &o.waitedData)
		h.addWait(o)
		return err
	case TypeStarted, TypeNotDone:
		var s startedData
		err := decode(e, &s)
		if what == TypeStarted {
			h.started[s.ID] = &started{e.Position, e.Time, s.Step, n}
		} else if before := h.started[s.ID]; before != nil {
			h.allowed[s.ID] = true
			delete(h.started, s.ID)
		}
		return err
	case TypeReached:
		var c api.ProcessChange
		err := decode(e, &c)
		h.changes[c.Name] = c.N
		return err
	}
	return nil
}

// addStep adds a step's outcome. It ignores events without the expected step ID, because an operator may have appended
// unrelated events.
func (h *history) addStep(o *outcome) {
	if !h.identify(o) {
		return
	}
	typ := h.Identity(o.step)
	h.counts[typ] = max(h.counts[typ], o.n+1)
	if s := h.started[o.ID]; s != nil { // an outcome supplied by an operator lacks this metadata
		o.Late = cmp.Or(o.Late, s.Late)
		o.Now = cmp.Or(o.Now, s.Now)
		o.Undoes = o.Undoes || s.Undoes
		delete(h.started, o.ID)
	}
	h.add(o)
}

// identify sets the step type and sequence number of o, and reports whether it found them. The event ID of o is a hash of both, so
// identify hashes candidates until one matches.
//
// Normally the only candidate is the type's next number. A renamed type may have been hashed under any of its names. Its number may
// also be lower, because releases before 0.7 counted each name separately.
func (h *history) identify(o *outcome) bool {
	names := h.namesOf(o.step)
	for o.n = h.counts[h.Identity(o.step)]; ; o.n-- {
		if at := slices.IndexFunc(names, func(typ string) bool { return o.ID == h.id(typ, o.n) }); at >= 0 {
			o.step = names[at]
			return true
		}
		if o.n == 0 || len(names) == 1 {
			return false
		}
	}
}

func (h *history) addWait(o *outcome) {
	if w := h.waits[o.ID]; o.old && w != nil {
		o.For = w.For
	} else if o.old {
		o.For = h.firstType(o.ID)
	}
	h.taken[o.Heard] = o.Heard > 0
	if p := h.pending; p != nil && p.wait.ID == o.ID {
		h.pending = nil
	} else if p != nil && o.Passes {
		p.passed = true
	}
	h.add(o)
}

func (h *history) add(o *outcome) {
	o.late = o.Late > 0 || h.pending != nil && !h.pending.passed
	h.outcomes = append(h.outcomes, o)
	h.byID[o.ID] = o
}

// firstType returns the first event type that the wait with the given ID awaited, or nil. Earlier releases stored the ID but not the
// type. The ID is a hash of the type and a sequence number, so firstType hashes each of the group's types until one matches.
func (h *history) firstType(id string) []string {
	for _, typ := range h.Types {
		key := "wait/" + typ
		for n := h.used[key]; ; n++ {
			known := h.id(key, n)
			if known == id {
				h.used[key] = n
				return []string{typ}
			}
			if h.byID[known] == nil {
				break
			}
			h.used[key] = n
		}
	}
	return nil
}

// id derives the deterministic event ID for the outcome of a step or wait.
func (h *history) id(what string, n uint32) string {
	return api.DerivedID(h.begun.Stream, h.begun.ID, h.Name+"/"+what, uint64(n))
}

// stepID returns the ID of a step's outcome. A step that was started before its type was renamed keeps its ID.
func (h *history) stepID(s *api.ProcessStep) string {
	for _, name := range h.namesOf(s.Type) {
		if id := h.id(name, s.N); h.started[id] != nil || h.allowed[id] {
			return id
		}
	}
	return h.keyOf(s)
}

// keyOf returns the idempotency key with which the worker runs a step. It derives from one of the names of the step's type.
func (h *history) keyOf(s *api.ProcessStep) string {
	if s.Key != "" && slices.ContainsFunc(h.namesOf(s.Type), func(name string) bool { return s.Key == h.id(name, s.N) }) {
		return s.Key
	}
	return h.id(s.Type, s.N)
}

// freeID returns the first unused wait ID for key.
func (h *history) freeID(key string) string {
	for ; ; h.used[key]++ {
		if id := h.id(key, h.used[key]); h.byID[id] == nil && h.waits[id] == nil {
			return id
		}
	}
}

func (h *history) inForce() map[string]uint32 { return maps.Clone(h.changes) }

// form converts o to its API representation. If the worker cannot safely replay a wait by itself, form omits the wait's
// arguments, which forces the worker to ask the node. A reply to a wait gets its event from turn.present.
func (h *history) form(o *outcome) api.ProcessOutcome {
	f := api.ProcessOutcome{
		At:      o.Position,
		Time:    cmp.Or(o.Now, timeOf(&o.Event)),
		Late:    o.Late > 0,
		Step:    o.step,
		N:       o.n,
		Failure: o.failure,
		Row:     []byte(o.waitedData.Row),
	}
	f.TimedOut = o.step == "" && o.wasUp()
	switch e := h.returned(o); {
	case o.step != "" && o.failure == nil:
		f.Data = o.Data
		if o.ContentType != "" {
			f.Data = []byte("null")
		}
	case o.step != "" || o.notes.Row != nil:
	case o.Heard == 0 && !o.old:
		f.For = o.For
		f.Limit = o.Limit
		f.Name = o.Name
	case e != nil && !e.Erased && isNamed(e, o.For):
		f.For = o.For
		f.Limit = o.Limit
		f.Name = o.Name
		f.Event = event.AppendJSON(nil, e)
	}
	return f
}

func decode(e *event.Event, to any) error {
	if err := json.Unmarshal(e.Data, to); err != nil {
		return park("event %s in stream %s has other data than workflows write: %v", e.ID, e.Stream, err)
	}
	return nil
}

// erased parks the delivery, because the workflow cannot continue without the erased data of e.
func erased(e *event.Event) error {
	return park("the data of event %s in stream %s were erased, and the workflow needs them: 'cairn workflow end' ends it", e.ID, e.Stream)
}

func refusalOf(err error) *Refusal {
	r, _ := errors.AsType[*Refusal](err)
	return r
}
