package process

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/eventtype"
)

// history holds a workflow's outcomes and incoming events since it started or last restarted. Only one report uses it
// at a time.
//
// It is built from two sources. The workflow's own stream records what the function has done, and take applies its events. The
// consumer group's events with the workflow's tag are what its waits can consume, and hear collects them.
type history struct {
	*Group
	tag, stream string
	version     uint64 // stream version; 0 if the stream is empty
	last        uint64 // position of the stream's last event
	lastWork    uint64 // the same, except for adopted markers, which precede no step
	size        int    // approximate size of the events in bytes

	// damage is set if the function cannot be replayed because data it needs was erased or deleted. A run in progress
	// already has that data, so it may still store its steps and end.
	damage error

	begun event.Event // the start event; after a restart, its data is the carried-over state
	after uint64      // the workflow receives events after this position
	early []uint64    // positions of events that were still unconsumed at the last restart, ascending

	firstBegun uint64         // position of the Begun event; in a rerun, that of the first run
	rerun      *rerunData     // nil unless this run continues a failed one
	rerunAt    uint64         // position of the rerun's Begun event, or 0
	gaps       map[string]gap // rerun.Gaps by step ID

	outcomes   []*outcome // in log order
	loaded     int        // number of outcomes whose consumed events have been loaded
	byID       map[string]*outcome
	counts     map[eventtype.ID]uint32 // number of step outcomes, by step type
	used       map[string]uint32       // where the search for an unused wait ID starts, by question.idName
	waits      map[string]*waiting     // the latest suspension at each wait, by wait ID
	unfinished map[string]*waiting     // those of waits that have no outcome
	pending    *waiting                // the latest suspension, if its wait has not completed
	sleeps     *waiting                // the latest suspension, if it is the stream's last event
	started    map[string]*started     // steps that have started and whose outcome is unknown, by step ID
	allowed    map[string]bool         // steps that may run because they were confirmed as not done, by step ID

	markers  map[string]marker // by name
	declined map[string]bool   // see notes.Declined

	strictSince          uint64    // position of the event that made the workflow strict, or 0
	compensations        []skipped // the compensation types that any run has registered
	compensationsThrough uint64    // position up to which compensations is known to be complete

	heard   []incoming      // events sent to the workflow, in log order, including those that waits have consumed
	through uint64          // position up to which incoming events have been read
	taken   map[uint64]bool // positions of the events that waits have consumed
	lost    uint64          // position of the latest event that records a worker's expired lease

	skippedThrough uint64 // position up to which heard includes events that the group never delivers, or 0

	dryRuns  []*dryRunNote     // in log order
	inserted map[string]uint64 // position of the latest event that lists a call in notes.Inserted
	removed  map[string]uint64 // the same for notes.Removed

	cancelled *cancellation // first cancellation received, or nil
}

// outcome is the stored result of a step or wait.
type outcome struct {
	event.Event
	notes
	late bool // a deploy inserted this call into history that was already recorded

	step    string // step type; empty for a wait
	n       uint32 // sequence number among the steps of this type, from 0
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

// started is a decoded Started event, which records a step whose outcome is not known yet.
type started struct {
	Position uint64
	Time     int64
	step     string
	notes
}

func newHistory(g *Group, tag string) *history {
	return &history{
		Group:      g,
		tag:        tag,
		stream:     g.Stream(tag),
		byID:       map[string]*outcome{},
		counts:     map[eventtype.ID]uint32{},
		used:       map[string]uint32{},
		waits:      map[string]*waiting{},
		unfinished: map[string]*waiting{},
		inserted:   map[string]uint64{},
		removed:    map[string]uint64{},
		started:    map[string]*started{},
		allowed:    map[string]bool{},
		markers:    map[string]marker{},
		declined:   map[string]bool{},
		taken:      map[uint64]bool{},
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
		if err := h.begin(ctx, log, &fresh[0], begins); err != nil {
			return err
		}
	case h.last > 0: // the new events continue the history that h already holds
	case len(fresh) > 0 && fresh[0].Version == 1:
		return park("stream %s has events, and is not that of a workflow: give the workflows another name than %s, which is a category of other streams", h.stream, h.Name)
	case len(fresh) > 0:
		return park("the beginning of stream %s was deleted: delete the rest, too, or append %s", h.stream, h.Own(TypeEnded))
	case !h.isAmong(delivered.Type, begins):
		return done
	default: // the delivered event starts a new workflow
		*h = *newHistory(h.Group, h.tag)
		h.begun = *delivered
		h.after = delivered.Position // h.through stays 0, because a cancellation may precede the start event
	}
	return h.extend(ctx, log, fresh)
}

// extend applies the new events of the workflow's stream, reads the new incoming events, and loads those that the new waits consumed.
func (h *history) extend(ctx context.Context, log Reader, fresh []event.Event) error {
	for i := range fresh {
		if err := h.take(&fresh[i]); err != nil {
			return err
		}
	}

	if err := h.hear(ctx, log); err != nil {
		return err
	}
	for _, o := range h.outcomes[h.loaded:] {
		if err := h.load(ctx, log, h.heardAt(o.Heard)); err != nil {
			return err
		}
	}
	h.loaded = len(h.outcomes)
	return nil
}

// An import gives events new positions, but a history still refers to the positions in the exported log.
const importedReason = "its history was imported, and refers to positions in another log. Open or restore a backup instead of an export"

var errImported = park("the workflow cannot continue, because " + importedReason)

// begin initializes h from first, the workflow's Begun event.
func (h *history) begin(ctx context.Context, log Reader, first *event.Event, begins string) error {
	if first.History {
		return errImported
	}
	if first.Erased {
		return h.beginErased(ctx, log, first)
	}
	var begun begunData
	if err := decode(first, &begun); err != nil {
		return err
	}

	if begun.Rerun != nil {
		return h.beginRerun(ctx, log, first, begun.Rerun, begins)
	}

	slices.Sort(begun.Early)
	h.firstBegun = first.Position
	h.after = begun.After
	h.early = begun.Early
	h.through = begun.After
	if len(begun.Early) > 0 {
		h.through = begun.Early[0] - 1
	}
	if notesOf(first).Skipped {
		h.skippedThrough = first.Position
	}
	if begun.State != nil { // the workflow has restarted
		h.skippedThrough = min(h.skippedThrough, begun.After)
		h.begun = *first
		h.begun.Data = begun.State
		return h.checkRestart(ctx, log, first)
	}

	start, deleted, err := log.Event(ctx, begun.After)
	if err != nil {
		return err
	}
	errNoStart := park("the event with which %s began was deleted, or is no %s", h.stream, begins)
	isOtherEvent := start != nil && !deleted && !start.Erased && !slices.Contains(start.Tags, h.tag)
	isOtherCause := start != nil && first.CausationID != "" && start.ID != first.CausationID
	switch {
	case isOtherEvent || isOtherCause || begun.After >= first.Position:
		return errImported
	case start == nil || !slices.Contains(start.Tags, h.tag):
		return errNoStart
	case deleted:
		h.damage = errNoStart
	case start.Erased:
		h.damage = erased(start)
	}
	h.begun = *start
	return nil
}

// checkRestart returns errImported if h.after, which the Begun event of a restart has stored, cannot be a position in this log. The
// workflow would miss events, or consume them again. A node stores the position of the last incoming event, which precedes the Begun
// event and is not older than its cause.
func (h *history) checkRestart(ctx context.Context, log Reader, begun *event.Event) error {
	if h.after >= begun.Position {
		return errImported
	}
	// This run does not need that event's payload, so a failure to convert it must not stop the run. Other errors recur below.
	last, _, err := log.Event(ctx, h.after)
	if err == nil && last != nil && slices.Contains(last.Tags, h.tag) {
		return nil
	}
	return log.Heard(ctx, h.tag, h.after, func(e *event.Event) (bool, error) {
		precedes := e.Position < begun.Position
		if precedes && e.ID == begun.CausationID {
			return false, errImported
		}
		return precedes, nil
	})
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
		found = e.ID == first.CausationID
		if found {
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
	meta := notesOf(e)
	if !meta.Adopted {
		h.lastWork = e.Position
	}
	if e.Erased {
		h.damage = cmp.Or(h.damage, erased(e))
		return nil
	}

	internalType, isInternal := strings.CutPrefix(e.Type, h.Own(""))
	h.takeRequirements(e.Position, &meta)
	if !isInternal {
		h.addStep(&outcome{Event: *e, notes: meta, step: e.Type})
		return nil
	}
	switch internalType {
	case TypeFailed:
		var f failedData
		err := decode(e, &f)
		h.addStep(&outcome{Event: *e, notes: meta, step: f.Step, failure: &f.Failure})
		return err
	case TypeWaiting:
		w := &waiting{Event: *e, notes: meta, since: e.Position}
		err := decode(e, &w.wait)
		previous := h.waits[w.wait.ID]
		if previous != nil {
			w.since = previous.since
		}
		w.For = w.wait.For
		h.waits[w.wait.ID] = w
		h.unfinished[w.wait.ID] = w
		h.pending = w
		h.sleeps = w
		return err
	case TypeWaited:
		o := &outcome{Event: *e, notes: meta, old: len(e.Meta) == 0}
		err := decode(e, &o.waitedData)
		h.addWait(o)
		return err
	case TypeStarted, TypeNotDone:
		var s startedData
		err := decode(e, &s)
		if internalType == TypeStarted {
			h.started[s.ID] = &started{Position: e.Position, Time: e.Time, step: s.Step, notes: meta}
		} else if h.started[s.ID] != nil {
			h.allowed[s.ID] = true
			delete(h.started, s.ID)
		}
		return err
	case TypeReached:
		var c api.ProcessChange
		err := decode(e, &c)
		h.markers[c.Name] = marker{position: e.Position, firstCall: c.N, required: meta.Required, adopted: meta.Adopted}
		return err
	}
	return nil
}

// addStep adds a step's outcome. It ignores events without the expected step ID, because an operator may have appended
// unrelated events.
func (h *history) addStep(o *outcome) {
	if !h.identifyInRerun(o) && !h.identify(o) {
		return
	}
	typ := h.Identity(o.step)
	h.counts[typ] = max(h.counts[typ], o.n+1)
	s := h.started[o.ID]
	if s != nil { // an outcome supplied by an operator lacks this metadata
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
		at := slices.IndexFunc(names, func(typ string) bool { return o.ID == h.id(typ, o.n) })
		if at >= 0 {
			o.step = names[at]
			return true
		}
		if o.n == 0 || len(names) == 1 {
			return false
		}
	}
}

// addWait adds a wait's outcome, and marks the event that it returned as consumed.
func (h *history) addWait(o *outcome) {
	if o.old { // the outcome does not list the awaited types
		suspension := h.waits[o.ID]
		if suspension != nil {
			o.For = suspension.For
		} else {
			o.For = h.firstType(o.ID)
		}
	}
	h.taken[o.Heard] = o.Heard > 0
	delete(h.unfinished, o.ID)

	if h.pending != nil {
		if h.pending.wait.ID == o.ID {
			h.pending = nil
		} else if o.Passes {
			h.pending.passed = true
		}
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
			candidate := h.id(key, n)
			if candidate == id {
				h.used[key] = n
				return []string{typ}
			}
			if h.byID[candidate] == nil {
				break
			}
			h.used[key] = n
		}
	}
	return nil
}

// id derives the deterministic event ID for the outcome of a step or wait. In a first run, a step's ID is also its idempotency key.
func (h *history) id(what string, n uint32) string {
	if h.rerun != nil { // the stream already has the IDs of the earlier runs
		what = h.Own(fmt.Sprintf("run/%d/%s", h.rerun.Number, what))
	}
	return api.DerivedID(h.begun.Stream, h.begun.ID, h.Name+"/"+what, uint64(n))
}

// stepID returns the ID of a step's outcome. A step that was started before its type was renamed keeps its ID.
func (h *history) stepID(s *api.ProcessStep) string {
	for _, name := range h.namesOf(s.Type) {
		id := h.id(name, s.N)
		if h.started[id] != nil || h.allowed[id] {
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
	for {
		id := h.id(key, h.used[key])
		if h.byID[id] == nil && h.waits[id] == nil {
			return id
		}
		h.used[key]++
	}
}

// form converts o to its API representation. If the worker cannot safely replay a wait by itself, form omits the wait's
// arguments, which forces the worker to ask the node. A reply to a wait gets its event from turn.present.
func (h *history) form(o *outcome) api.ProcessOutcome {
	result := api.ProcessOutcome{
		At:      o.Position,
		Time:    cmp.Or(o.Now, timeOf(&o.Event)),
		Late:    o.Late > 0,
		Step:    o.step,
		N:       o.n,
		Failure: o.failure,
		Row:     []byte(o.waitedData.Row),
	}
	result.TimedOut = o.step == "" && o.wasUp()

	consumed := h.returned(o)
	switch {
	case o.step != "" && o.failure == nil:
		result.Data = o.Data
		if o.ContentType != "" {
			result.Data = []byte("null")
		}
	case o.step != "" || o.notes.Row != nil: // a failed step, or a wait for a row
	case o.Heard == 0 && !o.old:
		result.For = o.For
		result.Limit = o.Limit
		result.Name = o.Name
	case consumed != nil && !consumed.Erased && isNamed(consumed, o.For):
		result.For = o.For
		result.Limit = o.Limit
		result.Name = o.Name
		result.Event = event.AppendJSON(nil, consumed)
	}
	return result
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
