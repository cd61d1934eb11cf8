package decisions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/apps"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/proxy"
	"cairn/jepsen-lite/workload"
)

// callTime is how long a call may take before it counts as hung. It is far above the clients' retry limit.
const callTime = 5 * time.Minute

// call is one call to decide or load, with the scenario that disturbs it.
type call struct {
	scenario
	of       *Workload
	number   int
	book     *book
	ledger   string   // a tag, which most events of the streams have
	streams  []string // of the ledger
	pageSize int      // 0 leaves reads unchanged
	explicit bool     // the callback sets event IDs

	// acting serializes the scenario's steps and the callback, which the caller, the application and the proxy run.
	acting sync.Mutex
	actor  *workload.Actor // guarded by acting
	rng    *rand.Rand      // shared with actor; guarded by acting
	names  int             // number of results of unique; guarded by acting

	mu      sync.Mutex // guards the fields below, except for the Language and Call of record, which never change
	record  history.Decision
	reads   int            // read requests so far
	appends int            // append requests so far
	held    *proxy.Request // the delayed append
}

// newCall chooses the arguments of a call. Languages and scenarios take turns, so that a short run has all combinations.
func (d *Workload) newCall(caller *workload.Actor, number int, b *book) *call {
	rng := rand.New(rand.NewPCG(d.run.Options().Seed+1, uint64(number)))
	oneIn := func(n int) bool { return rng.IntN(n) == 0 }
	c := &call{
		of:       d,
		number:   number,
		book:     b,
		actor:    caller.Fork(rng),
		rng:      rng,
		explicit: oneIn(3),
		scenario: scenarioOf(number/len(history.Languages), rng),
	}
	c.record.Language = history.Languages[number%len(history.Languages)]
	category := history.LedgerCategory
	if c.expires {
		category = history.ExpiringCategory
	}
	c.ledger = fmt.Sprintf("account%dx%d", number/ledgerCalls, rng.IntN(openLedgers))
	if c.private {
		c.ledger = fmt.Sprintf("account%dx", number)
	}
	for i := range 3 {
		c.streams = append(c.streams, fmt.Sprintf("%s-%s-%d", category, c.ledger, i))
	}

	if !c.long && (c.inRead != nil || oneIn(4)) {
		c.pageSize = 2 + rng.IntN(4)
	}
	args := history.Call{Cached: oneIn(2), Linearizable: oneIn(3), FailOnErased: oneIn(8), Load: !c.mustAppend() && oneIn(4)}
	args.Load = args.Load || c.inRead != nil && oneIn(2) // a conflicting append would hide a torn read
	n := rng.IntN(9)
	switch {
	case n < 2 && c.inRead == nil && !c.long:
		args = history.Call{Streams: c.streams[:1], Row: b.projection()}
	case n < 4:
		args.Streams = c.streams[:1]
	case n < 6:
		args.Streams = c.streams[:2]
	case n == 6:
		args.Tag = c.ledger
	case n == 7:
		args.Tag = c.ledger
		args.Types = []string{b.entryType()}
	default:
		args.Streams = c.streams[:1]
		args.Tag = c.ledger
	}

	args.Thinks = !args.Load && args.Row == "" && oneIn(3)
	if args.Thinks && c.name == contention {
		c.inCallback = (*call).think
	}

	// A handler retries for as long as it has its lease, so a gate or an outage that outlasts the call could block it forever.
	args.Settles = !args.Load && !c.gated && oneIn(5)
	c.record.Call = args
	return c
}

// perform runs the call and its scenario, and records the result.
func (c *call) perform(ctx context.Context) {
	d := c.of
	recorder := c.of.run.Options().Recorder
	ctx, cancel := context.WithTimeoutCause(ctx, callTime, fmt.Errorf("the call did not return within %s", callTime))
	defer cancel()
	if c.warm {
		c.act(ctx, (*call).fill)
		c.warmCache(ctx)
	}
	c.act(ctx, c.before)
	key := reader{c.record.Language, c.ledger}
	d.reading.Store(key, c)
	d.writing.Store(c.number, c)
	op := history.Op{Start: recorder.Now()}
	var background sync.WaitGroup
	waiting, started := context.WithCancel(ctx)
	if c.record.Settles {
		background.Go(func() {
			for pause := 10 * time.Millisecond; sleep.For(waiting, pause) == nil; pause = time.Second {
				c.act(ctx, (*call).sendCommand)
			}
		})
	}
	background.Go(func() { c.act(ctx, c.during) })
	returned := c.app().Call(ctx, c.record.Call, func(state []string) apps.Choice {
		started()
		return c.decide(ctx, state)
	})
	op.End = recorder.Now()
	started()
	d.reading.CompareAndDelete(key, c)
	d.writing.Delete(c.number)
	background.Wait()
	c.act(ctx, c.after)
	c.deliver(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	record := c.record // a copy, because the proxy may still be handling an abandoned request
	record.Return = returned
	record.Tries = slices.Clone(record.Tries)
	c.save(op, &record)
}

func (c *call) app() apps.App { return c.of.apps[c.number%len(c.of.apps)] }

// warmCache loads the call's selection into the application's cached aggregate.
func (c *call) warmCache(ctx context.Context) {
	if !c.record.Cached {
		return
	}
	load := history.Decision{Language: c.record.Language, Call: c.record.Call}
	recorder := c.of.run.Options().Recorder
	load.Load = true
	load.Settles = false
	load.Thinks = false
	op := history.Op{Start: recorder.Now()}
	load.Return = c.app().Call(ctx, load.Call, nil)
	op.End = recorder.Now()
	c.save(op, &load)
}

func (c *call) save(op history.Op, d *history.Decision) {
	op.Client = c.actor.Number()
	op.Workload = workload.Decisions
	op.Node = history.AnyNode
	op.Detail = c.name
	op.Decision = d
	op.Outcome = outcomeOf(d.Result)
	c.of.run.Options().Recorder.Op(op)
}

func outcomeOf(result history.Result) history.Outcome {
	switch result {
	case history.Unresolved, history.Crashed:
		return history.Unknown
	case history.NotWritten:
		return history.Refused
	}
	return history.OK
}

// act runs a step of the scenario, unless it is nil. The step completes even if the request that triggered it is abandoned.
func (c *call) act(ctx context.Context, s step) {
	if s == nil {
		return
	}
	c.acting.Lock()
	defer c.acting.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*workload.AttemptTimeout)
	defer cancel()
	s(c, ctx)
}

// decide is the application's callback. Its choice is random, because the checker compares states and not decisions.
func (c *call) decide(ctx context.Context, state []string) (choice apps.Choice) {
	c.mu.Lock()
	number := len(c.record.Tries)
	c.mu.Unlock()
	if number == 0 {
		c.act(ctx, c.inCallback)
	}
	c.acting.Lock()
	defer c.acting.Unlock()
	var events []event.Event
	name := fmt.Sprintf("call%dtry%d", c.number, number)
	n := c.rng.IntN(6)
	if n < 4 || c.mustAppend() {
		events = c.entries(name, 1+n%2)
	} else {
		choice.Reject = n == 4
	}
	if c.gated {
		events = append(events, c.gateEvent("Passed", fmt.Sprintf("%s.%d", name, len(events)), true))
	}
	try := history.Try{At: c.of.run.Options().Recorder.Now(), State: state}
	for i, e := range events {
		if !c.explicit {
			e.ID = ""
		} else if i == 0 && c.number%2 == 0 { // an ID that is derived from the command is the same in every try
			e.ID = fmt.Sprintf("call%d", c.number)
		}
		try.Events = append(try.Events, workload.Seen(&e))
		choice.Events = append(choice.Events, apps.Event{Stream: e.Stream, Type: e.Type, ID: e.ID, Tags: e.Tags, Data: e.Data})
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Tries = append(c.record.Tries, try)
	return choice
}

// entries returns the events of the append with this name. Every selection of the ledger includes those with an even index.
func (c *call) entries(name string, n int) []event.Event {
	events := make([]event.Event, n)
	rng := c.rng
	for i := range events {
		note := fmt.Sprintf("%s.%d", name, i)
		e := event.Event{
			Stream: c.streams[0], Type: c.book.entryType(), ID: note, IDChosen: true, Tags: []string{history.NoteTag + note, c.ledger},
			Data: fmt.Appendf(nil, `{"note":%q}`, note),
		}
		if i%2 == 1 {
			e.Stream = c.streams[rng.IntN(len(c.streams))]
			e.Tags = e.Tags[:1+min(1, rng.IntN(4))]
			if rng.IntN(3) == 0 {
				e.Type = c.book.plainType()
			}
		}
		events[i] = e
	}
	return events
}

func (c *call) gateEvent(typ, note string, open bool) event.Event {
	return event.Event{
		Stream: history.LedgerCategory + "-gates", Type: typ, ID: note, IDChosen: true, Tags: []string{history.NoteTag + note},
		Data: fmt.Appendf(nil, `{"gate":%q,"open":%t}`, c.ledger, open),
	}
}
