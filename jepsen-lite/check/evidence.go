package check

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"cairn/jepsen-lite/history"
)

// eventKey identifies an event: ids are unique in a stream.
type eventKey struct{ stream, id string }

// evidence is a history with indexes that several checkers use. A place is an index into the final
// log. Position p is at place p-1, unless the log has gaps, which the checker of the final log
// reports.
type evidence struct {
	h        *history.History
	node     *history.Node // whose log is the final log
	log      []history.Event
	erased   []uint64         // by place: the position of its erasure; 0 = none
	erasures map[string][]int // places of erasures, by reason
	deletions
	decisions []*history.Op          // the calls to decide and load
	byTag     map[string][]int       // places of the events with a tag, except system events
	at        map[eventKey]int       // the first place of each event
	appends   []*history.Op          // the attempts to append events
	reads     []*history.Op          // the successful reads of events
	attempts  map[eventKey][]attempt // every time that an event was sent
	byStream  map[string][]int       // places of a stream's events: version k is at [k-1]
	groups    []*group               // appends with the same events, in the order of their first attempt
	groupOf   map[eventKey]*group    // by the first event of a group
	sent      []time.Duration        // by place: start of the first attempt that may have written the event; 0 if never sent
	seen      []time.Duration        // by place: when the event had certainly committed; never if unknown
	latest    []time.Duration        // by place: the latest of sent up to this place
	known     highWater              // positions in the responses to appends, erasures and linearizable reads
	made      *definitions           // set by defined, when first needed
}

// attempt is an event as one operation sent it.
type attempt struct {
	*history.Event
	op *history.Op
}

// group is an append with all attempts to send it.
type group struct {
	tries  []*history.Op
	author *history.Op // the attempt that was acknowledged as new, or nil
	open   *history.Op // the first attempt with an unknown outcome, or nil
	// first is the place of the group's first event, or -1. whole says that all its events follow
	// there in order.
	first int
	whole bool
}

// never is a time after the end of every run.
const never = time.Duration(math.MaxInt64)

func newEvidence(h *history.History) *evidence {
	v := &evidence{
		h:        h,
		at:       map[eventKey]int{},
		byStream: map[string][]int{},
		groupOf:  map[eventKey]*group{},
		attempts: map[eventKey][]attempt{},
	}

	for i := range h.Nodes {
		n := &h.Nodes[i]
		if i == 0 || len(n.Events) > len(v.log) {
			v.node = n
			v.log = n.Events
		}
	}

	v.byTag = map[string][]int{}
	for i := range v.log {
		e := &v.log[i]
		if _, ok := v.at[keyOf(e)]; !ok {
			v.at[keyOf(e)] = i
		}
		v.byStream[e.Stream] = append(v.byStream[e.Stream], i)
		if !own(e.Stream) {
			for _, tag := range e.Tags {
				v.byTag[tag] = append(v.byTag[tag], i)
			}
		}
	}

	for i := range h.Ops {
		op := &h.Ops[i]
		if appendOf(op) != nil {
			v.addAppend(op)
		} else if op.Read != nil && op.Outcome == history.OK {
			v.reads = append(v.reads, op)
		}
	}

	v.findDecided()
	v.findErased()
	v.findDeleted()
	v.times()
	return v
}

func keyOf(e *history.Event) eventKey { return eventKey{e.Stream, e.ID} }

// own reports whether stream is a system stream.
func own(stream string) bool { return strings.HasPrefix(stream, "$") }

// appendOf returns the append of an operation, or nil if it has no events.
func appendOf(op *history.Op) *history.Append {
	if op.Append == nil || len(op.Append.Events) == 0 {
		return nil
	}
	return op.Append
}

func (v *evidence) events(g *group) []history.Event { return g.tries[0].Append.Events }

// addAppend indexes an attempt to append.
func (v *evidence) addAppend(op *history.Op) {
	v.appends = append(v.appends, op)
	for i := range op.Append.Events {
		e := &op.Append.Events[i]
		v.attempts[keyOf(e)] = append(v.attempts[keyOf(e)], attempt{e, op})
	}
	key := keyOf(&op.Append.Events[0])
	g := cmp.Or(v.groupOf[key], &group{})
	g.tries = append(g.tries, op)
	if len(g.tries) == 1 {
		v.groupOf[key] = g
		v.groups = append(v.groups, g)
		v.place(g)
	}
	if op.Outcome == history.OK && !op.Append.Duplicate && (g.author == nil || op.Start < g.author.Start) {
		g.author = op
	}
	if op.Outcome == history.Unknown && (g.open == nil || op.Start < g.open.Start) {
		g.open = op
	}
}

// place sets g.first and g.whole from the final log.
func (v *evidence) place(g *group) {
	events := v.events(g)
	first, ok := v.at[keyOf(&events[0])]
	if !ok {
		g.first = -1
		return
	}
	g.first = first
	g.whole = first+len(events) <= len(v.log)
	for i := 0; g.whole && i < len(events); i++ {
		g.whole = keyOf(&v.log[first+i]) == keyOf(&events[i])
	}
}

// times fills sent and seen.
func (v *evidence) times() {
	v.sent = slices.Repeat([]time.Duration{never}, len(v.log))
	v.seen = slices.Clone(v.sent)
	for _, g := range v.groups {
		start := v.start(g)
		for _, e := range v.events(g) {
			if place, ok := v.at[keyOf(&e)]; ok {
				v.sent[place] = min(v.sent[place], start)
			}
		}
	}

	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Erase != nil {
			for _, place := range v.erasures[op.Erase.Reason] {
				v.sent[place] = min(v.sent[place], op.Start)
			}
		}
	}

	for _, op := range v.decisions {
		for _, c := range v.commits(op.Decision) {
			v.sent[c.place] = c.At
		}
	}
	v.deletionTimes()
	for i := range v.sent {
		if v.sent[i] == never {
			v.sent[i] = 0
		}
	}

	var marks []mark
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		p := reached(op)
		if p > 0 && !local(op) {
			marks = append(marks, mark{op.End, p, op})
		}
		n := min(reached(op), uint64(len(v.log)))
		if n > 0 {
			v.seen[n-1] = min(v.seen[n-1], op.End)
		}
	}

	// An event commits no later than those after it.
	for i := len(v.seen) - 2; i >= 0; i-- {
		v.seen[i] = min(v.seen[i], v.seen[i+1])
	}
	v.latest = slices.Clone(v.sent)
	for i := 1; i < len(v.latest); i++ {
		v.latest[i] = max(v.latest[i], v.latest[i-1])
	}
	v.known = newHighWater(marks)
}

// start returns when the first attempt of g began that may have written it.
func (v *evidence) start(g *group) time.Duration {
	if g.author != nil {
		return g.author.Start
	}
	first := never
	for _, op := range g.tries {
		if op.Outcome != history.Refused {
			first = min(first, op.Start)
		}
	}
	if first == never { // all attempts were refused
		return g.tries[0].Start
	}
	return first
}

// reached returns the position that the log had certainly reached according to a response, or 0.
func reached(op *history.Op) uint64 {
	switch {
	case op.Outcome != history.OK:
		return 0
	case op.Append != nil:
		return op.Append.Last
	case op.Read != nil:
		return op.Read.Position
	case op.State != nil:
		return op.State.AsOf
	case op.Erase != nil:
		return op.Erase.Position
	case op.Decision != nil && op.Decision.Result != history.SawErased:
		return op.Decision.Position
	}
	return 0
}

// local reports whether an operation is a read of one node's own state.
func local(op *history.Op) bool {
	isLocalRead := op.Read != nil && op.Read.Local
	isLocalState := op.State != nil && op.State.Local
	return op.Append == nil && (isLocalRead || isLocalState)
}

// least returns a lower bound on the log's length when op began, from earlier responses and the positions that op specifies.
func (v *evidence) least(op *history.Op) uint64 {
	n := uint64(0)
	if m, ok := v.known.before(op.Start); ok && !local(op) {
		n = m.position
	}
	if s := op.State; s != nil {
		n = max(n, s.MinPosition, s.AtPosition)
	}
	if r := op.Read; r != nil {
		n = max(n, r.MinPosition)
	}
	return min(n, uint64(len(v.log)))
}

// most returns an upper bound on the log's length at time t.
func (v *evidence) most(t time.Duration) uint64 {
	return uint64(sort.Search(len(v.latest), func(i int) bool { return v.latest[i] > t }))
}

// versionAt returns how many events of a stream are in the first n places.
func (v *evidence) versionAt(stream string, n uint64) uint64 {
	return uint64(sort.SearchInts(v.byStream[stream], int(min(n, uint64(len(v.log))))))
}

// mark records that the log had reached a position at a time.
type mark struct {
	at       time.Duration
	position uint64
	op       *history.Op
}

// highWater has marks in the order of time, each with the highest position so far.
type highWater []mark

func newHighWater(marks []mark) highWater {
	slices.SortStableFunc(marks, func(a, b mark) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(marks); i++ {
		if marks[i].position < marks[i-1].position {
			marks[i].position = marks[i-1].position
			marks[i].op = marks[i-1].op
		}
	}
	return marks
}

// before returns the highest position known before t, and the operation that shows it.
func (w highWater) before(t time.Duration) (mark, bool) {
	n := sort.Search(len(w), func(i int) bool { return w[i].at >= t })
	if n == 0 {
		return mark{}, false
	}
	return w[n-1], true
}
