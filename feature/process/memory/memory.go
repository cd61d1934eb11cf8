// Package memory simulates a cluster for workflow tests, with an in-memory log, a virtual clock and a consumer group
// for one worker. Package process applies the same rules as on a node. Schemas, guards and tokens are not simulated.
//
// A Cluster is not safe for concurrent use.
package memory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
)

// Cluster runs the workflows of one definition in memory.
type Cluster struct {
	// Log holds all events, starting at position 1. Tests in this module may modify them, and must then call Forget.
	Log   []event.Event
	Clock time.Time

	group   process.Group
	cache   *process.Cache
	streams map[string][]uint64      // event positions by stream
	ids     map[[2]string]bool       // set of used (stream, event ID) pairs
	heard   map[string][]uint64      // event positions by workflow tag
	timers  []*timer                 // pending timers, earliest first
	set     map[string]*timer        // all timers ever set, by key
	rows    map[[2]string][]rowState // row states by projection and key, oldest first
	queue
}

// rowState is the state of a row after a position. A nil state satisfies no condition.
type rowState struct {
	after uint64
	state []byte
}

type timer struct {
	at    time.Time
	event event.Event
}

// New returns an empty cluster whose clock starts at the current time.
func New(name string, d *api.ProcessDefinition) *Cluster {
	c := &Cluster{
		Clock:   time.Now().UTC(),
		group:   process.Group{Name: name, Key: d.Key},
		cache:   &process.Cache{},
		streams: map[string][]uint64{},
		ids:     map[[2]string]bool{},
		heard:   map[string][]uint64{},
		set:     map[string]*timer{},
		rows:    map[[2]string][]rowState{},
	}
	c.group.Types = process.Types(name, d, nil)
	return c
}

// Define simulates a deploy by adding the event types that d subscribes to.
func (c *Cluster) Define(name string, d *api.ProcessDefinition) error {
	if name != c.group.Name || d.Key != c.group.Key {
		return fmt.Errorf("the workflows of this test have the name %s and the key %s: a deploy keeps both", c.group.Name, c.group.Key)
	}
	c.group.Types = process.Types(name, d, c.group.Types)
	return nil
}

// Forget clears the cache of workflow histories.
func (c *Cluster) Forget() { c.cache = &process.Cache{} }

// Add appends each event separately. The stream defaults to "test" and the data to null.
func (c *Cluster) Add(events ...event.Event) error {
	for _, e := range events {
		e.Stream = cmp.Or(e.Stream, "test")
		if e.Data == nil {
			e.Data = []byte("null")
		}
		if _, err := c.Append(context.Background(), &event.Append{Events: []event.Event{e}}, process.TimerChanges{}); err != nil {
			return err
		}
	}
	return nil
}

// SetRow sets a row's state, which then satisfies every wait for that row. A nil state satisfies none.
func (c *Cluster) SetRow(projection, key string, state []byte) error {
	name := [2]string{projection, key}
	c.rows[name] = append(c.rows[name], rowState{uint64(len(c.Log)), state})

	var wakeUps []event.Event
	for _, positions := range c.streams {
		lastPosition := positions[len(positions)-1]
		row, woken := process.RowWait(&c.group, &c.Log[lastPosition-1])
		waitsForIt := row != nil && row.Projection == projection && row.Key == key
		if state != nil && waitsForIt && !c.ids[[2]string{woken.Stream, woken.ID}] {
			wakeUps = append(wakeUps, woken)
		}
	}
	slices.SortFunc(wakeUps, func(a, b event.Event) int { return cmp.Compare(a.Tags[0], b.Tags[0]) })
	return c.Add(wakeUps...)
}

// Events returns the events of a stream.
func (c *Cluster) Events(stream string) (all []event.Event) {
	for _, position := range c.streams[stream] {
		e := c.Log[position-1]
		if e.Stream == stream {
			all = append(all, e)
		}
	}
	return all
}

// crashUpTo is the stream version up to which a crash is simulated after every outcome. It is bounded because each
// crash replays the function from the start.
const crashUpTo = 100

// Crashed is the retry reason that marks a simulated worker crash.
const Crashed = "crashed"

// Report handles a worker's report as a node would. After storing an outcome it simulates a worker crash, to force a
// replay.
func (c *Cluster) Report(r *api.ProcessReport) (api.ProcessReply, error) {
	before := len(c.Log)
	reply, err := process.Report(context.Background(), c, &c.group, r, c.cache)
	storedOutcome := reply.Outcome != nil && len(c.Log) > before && reply.Outcome.At > uint64(before)
	// A dry run requests an immediate replay. Test harnesses would report any reason other than Crashed as an error.
	replaysNow := reply.Leave != nil && reply.Leave.In == "0s" && len(c.Log) > before
	if replaysNow || storedOutcome && c.Log[reply.Outcome.At-1].Version <= crashUpTo {
		reply = api.ProcessReply{Leave: &api.ProcessLeave{How: api.LeaveRetry, In: "0s", Reason: Crashed}}
	}
	reply.Position = uint64(len(c.Log))
	reply.ClusterVersion = event.ClusterVersionNewest
	return reply, err
}

// Time implements [process.Reader], together with the following methods.
func (c *Cluster) Time() (log, clock time.Time) { return c.Clock, c.Clock }

func (c *Cluster) Event(_ context.Context, position uint64) (e *event.Event, deleted bool, err error) {
	if position == 0 || position > uint64(len(c.Log)) || !slices.Contains(c.group.Types, c.Log[position-1].Type) {
		return nil, false, nil
	}
	return new(c.Log[position-1]), false, nil
}

func (c *Cluster) Named(_ context.Context, position uint64, name string) (*event.Event, error) {
	e := c.Log[position-1]
	e.Type = name
	return &e, nil
}

func (c *Cluster) Stream(_ context.Context, name string, after uint64, visit func(*event.Event) error) (err error) {
	var fresh []event.Event // newest first
	for _, position := range slices.Backward(c.streams[name]) {
		if position <= after || len(fresh) > 0 && c.group.BeginsOrEnds(&fresh[len(fresh)-1]) {
			break
		}
		e := c.Log[position-1]
		if e.Stream == name {
			fresh = append(fresh, e)
		}
	}

	for i := len(fresh) - 1; i >= 0; i-- {
		if err := visit(&fresh[i]); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) Earlier(_ context.Context, name string, before uint64, visit func(*event.Event) (bool, error)) error {
	for _, e := range slices.Backward(c.Events(name)) {
		if e.Position >= before {
			continue
		}
		if more, err := visit(&e); err != nil || !more {
			return err
		}
	}
	return nil
}

func (c *Cluster) Heard(_ context.Context, tag string, after uint64, visit func(*event.Event) (bool, error)) error {
	from, _ := slices.BinarySearch(c.heard[tag], after+1)
	for _, position := range c.heard[tag][from:] {
		e := c.Log[position-1]
		if !slices.Contains(c.group.Types, e.Type) {
			continue
		}
		more, err := visit(&e)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

func (c *Cluster) ClusterVersion() uint32 { return event.ClusterVersionNewest }

func (c *Cluster) Hold(int) error { return nil }

func (c *Cluster) Row(_ context.Context, row *api.ProcessRow, from, through uint64) ([]byte, error) {
	present := uint64(len(c.Log) + 1)
	from = cmp.Or(from, present)
	through = cmp.Or(through, present)
	states := c.rows[[2]string{row.Projection, row.Key}]
	for i, s := range states {
		replaced := i+1 < len(states) && states[i+1].after < from
		if s.state != nil && !replaced && s.after < through {
			return s.state, nil
		}
	}
	return nil, nil
}

// Append implements [process.Writer], together with the following methods.
func (c *Cluster) Append(ctx context.Context, a *event.Append, timers process.TimerChanges) (event.Outcome, error) {
	if err := a.Check(); err != nil {
		code := api.CodeInvalidEvent
		if errors.As(err, new(*event.TooLargeError)) {
			code = api.CodeTooLarge
		}
		return event.Outcome{}, &process.Refusal{Reason: fmt.Sprintf("%s: %v", code, err)}
	}
	if err := c.checkConditions(a.Conditions); err != nil {
		return event.Outcome{}, err
	}
	for _, e := range a.Events {
		if c.ids[[2]string{e.Stream, e.ID}] {
			return event.Outcome{}, &process.Refusal{Reason: fmt.Sprintf("%s: stream %s has an event %s", api.CodeIDReused, e.Stream, e.ID)}
		}
	}

	outcome := event.Outcome{First: uint64(len(c.Log) + 1), Time: c.Clock.UnixNano()}
	for _, s := range a.Settles {
		c.remove(s.Position)
	}
	for _, e := range a.Events {
		e.Time = outcome.Time
		c.storeEvent(e)
	}

	if timers.Set != nil {
		c.setTimer(timers.Set)
	}
	if timers.Cancel != "" {
		c.CancelTimer(ctx, timers.Cancel)
	}
	return outcome, nil
}

// storeEvent adds e to the log and its indexes, and queues it for delivery if the group subscribes to its type.
func (c *Cluster) storeEvent(e event.Event) {
	e.ID = cmp.Or(e.ID, event.NewID())
	e.Position = uint64(len(c.Log) + 1)
	e.Version = uint64(len(c.streams[e.Stream]) + 1)
	c.Log = append(c.Log, e)
	c.streams[e.Stream] = append(c.streams[e.Stream], e.Position)
	c.ids[[2]string{e.Stream, e.ID}] = true
	if e.History {
		return
	}

	key := ""
	for _, tag := range c.group.Tags(&e) {
		c.heard[tag] = append(c.heard[tag], e.Position)
		key = cmp.Or(key, tag)
	}
	if slices.Contains(c.group.Types, e.Type) {
		c.add(&work{Delivery: Delivery{Position: e.Position, Key: key, Attempt: 1}, at: c.Clock})
	}
}

// setTimer schedules t after the pending timers that are due no later.
func (c *Cluster) setTimer(t *process.Timer) {
	c.set[t.Key] = &timer{at: t.At, event: t.Woken}
	index := sort.Search(len(c.timers), func(i int) bool { return c.timers[i].at.After(t.At) })
	c.timers = slices.Insert(c.timers, index, c.set[t.Key])
}

func (c *Cluster) PrepareTimer(_ context.Context, t process.Timer) (time.Time, *process.Timer, error) {
	existing := c.set[t.Key]
	if existing != nil {
		return existing.at, nil, nil
	}
	if t.At.Before(c.Clock) {
		t.At = c.Clock
	}
	return t.At, &t, nil
}

func (c *Cluster) CancelTimer(_ context.Context, key string) {
	c.timers = slices.DeleteFunc(c.timers, func(t *timer) bool { return t == c.set[key] })
}

// Next returns the next delivery, advancing the clock until one is due. It returns nil if none is due by end.
func (c *Cluster) Next(end time.Time) (*Delivery, error) {
	for {
		if err := c.fire(); err != nil {
			return nil, err
		}
		due, next := c.due(c.Clock, end)
		if due != nil || !c.Clock.Before(end) {
			return due, nil
		}
		if len(c.timers) > 0 && c.timers[0].at.Before(next) {
			next = c.timers[0].at
		}
		c.Clock = next
	}
}

// Pass advances the clock by d and fires timers, without delivering events.
func (c *Cluster) Pass(d time.Duration) error {
	end := c.Clock.Add(d)
	for len(c.timers) > 0 && !c.timers[0].at.After(end) {
		c.Clock = c.timers[0].at
		if err := c.fire(); err != nil {
			return err
		}
	}
	c.Clock = end
	return nil
}

// fire appends the events of the timers that are due.
func (c *Cluster) fire() error {
	for len(c.timers) > 0 && !c.timers[0].at.After(c.Clock) {
		e := c.timers[0].event
		c.timers = c.timers[1:]
		if c.ids[[2]string{e.Stream, e.ID}] { // an operator has already woken this wait
			continue
		}
		if err := c.Add(e); err != nil {
			return err
		}
	}
	return nil
}

// LastDeleted returns 0, because this log deletes no streams.
func (c *Cluster) LastDeleted(context.Context, string) (uint64, error) { return 0, nil }

// Matching equals Heard, because workflow tests have no command that starts a skipped workflow.
func (c *Cluster) Matching(ctx context.Context, tag string, after uint64, visit func(*event.Event) (bool, error)) error {
	return c.Heard(ctx, tag, after, visit)
}
