package check

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

var work = checker{
	"work",
	"Consumer groups deliver a stream's events in order, to one worker at a time. Each event is acknowledged once, under its newest lease, and none is skipped. Timers fire once, and never early.",
	checkWork,
}

// GroupCategory is the category of the events that the workload's consumer group delivers.
const GroupCategory = "job"

const jobGroup = "jobs"

// job is the delivery state of one stream, derived from the log.
//
// For example, if the events at positions 5 and 8 are unacknowledged and the lease at position 9 delivers the first, then
// open is [5 8], has is [5], and fence is 9. Only a result with fence 9 can then settle (acknowledge) event 5.
type job struct {
	open    []uint64 // unacknowledged events, in order
	has     []uint64 // the open events that are leased to a worker
	fence   uint64   // fencing token of the current lease
	until   int64    // expiry time of the current lease
	settled uint64   // the newest acknowledged event
}

// jobs is an independent model of consumer groups and timers, which replays the log.
type jobs struct {
	verdict *Verdict
	streams map[string]*job
	lease   time.Duration
	timers  map[uint64]int64 // due times of pending timers, by position
	settled int
	fired   int
	handed  int
}

func checkWork(v *evidence, _ Options, verdict *Verdict) {
	j := &jobs{verdict: verdict, streams: map[string]*job{}, timers: map[uint64]int64{}}
	lastTime := int64(0)
	for i := range v.log {
		e := &v.log[i]
		lastTime = e.Time
		switch {
		case event.Category(e.Stream) == GroupCategory:
			s := j.of(e.Stream)
			s.open = append(s.open, e.Position)
		case e.Stream == event.StreamGroupPrefix+jobGroup:
			j.group(e)
		case e.Stream == event.StreamGroups && e.Type == event.TypeGroupDefined:
			j.define(e)
		case e.Stream == event.StreamTimers:
			j.timer(e)
		}
		for _, s := range e.Settles {
			j.settles(v, e, s)
		}
	}

	for name, s := range j.streams {
		if len(s.open) > 0 && v.h.WorkDone {
			verdict.problem("event %d of stream %q was never settled, although the workers drained the group", s.open[0], name)
		}
	}

	for position, due := range j.timers {
		if v.h.WorkDone && due < lastTime-int64(10*time.Second) {
			verdict.problem("the timer at position %d was due %v before the end, and is still pending", position, time.Duration(lastTime-due))
		}
	}

	j.refusals(v)
	verdict.Detail = fmt.Sprintf("%s delivered, %d settled, %s fired", count(j.handed, "event"), j.settled, count(j.fired, "timer"))
}

func (j *jobs) of(stream string) *job {
	if j.streams[stream] == nil {
		j.streams[stream] = &job{}
	}
	return j.streams[stream]
}

// define records the lease duration if e defines the workload's group.
func (j *jobs) define(e *history.Event) {
	var body event.GroupDefined
	var definition struct{ Lease string }
	if json.Unmarshal(e.Data, &body) == nil && body.Name == jobGroup && json.Unmarshal(body.Definition, &definition) == nil {
		j.lease, _ = time.ParseDuration(definition.Lease)
	}
}

// group applies an event from the consumer group's system stream.
func (j *jobs) group(e *history.Event) {
	switch e.Type {
	case event.TypeLeased:
		var l event.Leased
		j.verdict.decode(e, &l)
		for _, k := range l.Keys {
			j.hand(e, &k)
		}
	case event.TypeSettled:
		var s event.Settled
		j.verdict.decode(e, &s)
		for _, r := range s.Results {
			j.result(e, &r)
		}
	}
}

// hand checks a delivery.
func (j *jobs) hand(e *history.Event, k *event.KeyLeased) {
	stream := j.of(k.Key)
	j.handed += len(k.Positions)
	n := len(k.Positions)
	switch {
	case n > len(stream.open) || !slices.Equal(stream.open[:n], k.Positions):
		j.verdict.problem("position %d delivers %v of stream %q, where %v are open", e.Position, k.Positions, k.Key, stream.open[:min(len(stream.open), 5)])
	case len(stream.has) > 0 && e.Time < stream.until:
		j.verdict.problem("position %d delivers %v of stream %q, %v before another worker's lease expires", e.Position, k.Positions, k.Key, time.Duration(stream.until-e.Time))
	}
	stream.has = slices.Clone(k.Positions)
	stream.fence = e.Position
	stream.until = e.Time + int64(j.lease)
}

// result applies a worker's result if it belongs to the current lease.
func (j *jobs) result(e *history.Event, r *event.Result) {
	stream := j.of(r.Key)
	index := slices.Index(stream.has, r.Position)
	if index < 0 || stream.fence != r.Fence {
		return
	}
	switch r.Result {
	case event.ResultExtend:
		stream.until = e.Time + int64(j.lease)
	case event.ResultRetry:
		stream.has = stream.has[:index]
		if index == 0 && r.In == nil {
			stream.until = e.Time
		}
	case event.ResultDone:
		if index == 0 {
			j.done(stream, r.Position)
		}
	}
}

// done acknowledges the oldest leased event of a stream.
func (j *jobs) done(s *job, position uint64) {
	s.open = s.open[1:]
	s.has = s.has[1:]
	s.settled = position
	j.settled++
}

// settles checks an append that acknowledges a delivery or fires a timer.
func (j *jobs) settles(v *evidence, e *history.Event, ack event.Settlement) {
	if ack.Group == event.StreamTimers {
		due, pending := j.timers[ack.Position]
		switch {
		case !pending:
			j.verdict.problem("the timer at position %d fires at position %d, but was no longer pending", ack.Position, e.Position)
		case e.Time < due:
			j.verdict.problem("the timer at position %d fires %v early", ack.Position, time.Duration(due-e.Time))
		}
		delete(j.timers, ack.Position)
		j.fired++
		return
	}
	if ack.Group != jobGroup {
		return
	}
	if ack.Position == 0 || ack.Position > uint64(len(v.log)) {
		j.verdict.problem("position %d settles position %d, which doesn't exist", e.Position, ack.Position)
		return
	}

	stream := j.of(v.log[ack.Position-1].Stream)
	if len(stream.has) == 0 || stream.has[0] != ack.Position || stream.fence != ack.Fence {
		j.verdict.problem("position %d settles event %d by delivery %d, but delivery %d has %v, and %d is settled", e.Position, ack.Position, ack.Fence, stream.fence, stream.has, stream.settled)
		return
	}
	j.done(stream, ack.Position)
}

func (j *jobs) timer(e *history.Event) {
	switch e.Type {
	case event.TypeTimerSet:
		var body event.TimerSet
		j.verdict.decode(e, &body)
		j.timers[e.Position] = body.Due
	case event.TypeTimerEnded:
		var body event.TimerEnded
		j.verdict.decode(e, &body)
		delete(j.timers, body.Position)
	}
}

// refusals checks that an append was rejected as already settled only if its event is settled by the end of the run.
func (j *jobs) refusals(v *evidence) {
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Append == nil || len(op.Append.Settles) == 0 || op.Outcome != history.Refused || !strings.HasSuffix(op.Code, "-settled") {
			continue
		}
		for _, s := range op.Append.Settles {
			stream := ""
			if s.Position <= uint64(len(v.log)) {
				stream = v.log[s.Position-1].Stream
			}
			if slices.Contains(j.of(stream).open, s.Position) {
				j.verdict.problem("%s was refused because event %d is settled, but it is open at the end", opName(op), s.Position)
			}
		}
	}
}
