package decisions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// step changes a call's ledger. It records its operations, and ignores their failures.
type step func(*call, context.Context)

// scenario is the nemesis of one call. Its steps run at fixed points of the call instead of at random times, so they hit
// narrow windows on a machine of any speed. On a shared ledger they also hit other calls at random points.
type scenario struct {
	name    string
	private bool // no other call uses the ledger, so only the scenario causes conflicts
	expires bool
	long    bool // the ledger fills whole pages
	warm    bool // the ledger is filled, and loaded into the cache if the call uses it
	gated   bool // a guard can reject the call's events

	before, during, after step
	inRead                step // runs between the first two read requests
	inCallback            step // runs between the read and the append
	inAppend              step // runs before the client notices that its first append has failed

	lose   bool // the response to the first append is lost
	delay  bool // the first append is delivered after the call and the step after
	early  bool // a delayed append is delivered as soon as the node has responded to its retry
	outage bool // all retries except the first find no leader
}

func (s *scenario) mustAppend() bool { return s.lose || s.delay || s.inCallback != nil }

// contention names the scenario without steps.
const contention = "contention"

// longEvery is the number of a client's calls per long ledger.
const longEvery = 1500

// scenarioOf returns the scenario for a client's nth call. Every other call has none, and only competes for a shared ledger.
func scenarioOf(n int, rng *rand.Rand) scenario {
	fill := (*call).fill
	rival := (*call).rival
	deleteAll := (*call).deleteAll
	if n%longEvery == 41 {
		return scenario{name: "erasure during a long read", private: true, long: true, before: fill, during: (*call).erase}
	}
	if n%2 == 1 {
		return scenario{name: contention}
	}
	changes := []step{(*call).erase, (*call).delete, (*call).truncate, (*call).upcast}
	change := changes[rng.IntN(len(changes))]
	coinFlip := rng.IntN(2) == 0
	all := []scenario{
		{name: "erasure before the append", private: coinFlip, warm: true, inCallback: (*call).erase},
		{name: "lost response", lose: true},
		{name: "deletion before the append", private: coinFlip, warm: true, inCallback: (*call).delete},
		{name: "delayed append whose conflict is deleted", private: true, delay: true, inAppend: rival, after: deleteAll},
		{name: "truncation before the append", private: coinFlip, warm: true, inCallback: (*call).truncate},
		{name: "change during the read", private: true, before: fill, inRead: change},
		{name: "upcast before the append", private: coinFlip, warm: true, inCallback: (*call).upcast},
		{name: "delayed append", delay: true, early: coinFlip},
		{name: "expiry before the append", private: true, expires: true, before: fill, inCallback: (*call).awaitExpiry},
		{name: "change after caching", private: true, warm: true, before: change},
		{name: "change before the retry", private: true, before: fill, delay: coinFlip, lose: !coinFlip, inAppend: change},
		{name: "change during a shared read", before: fill, inRead: change},
		{name: "delayed append that a guard rejects", private: true, gated: true, delay: true, outage: coinFlip, inAppend: setGate(false), after: setGate(true)},
		{name: "concurrent change", during: change},
		{name: "deletion before the retry", private: true, before: fill, delay: true, early: coinFlip, inAppend: deleteAll},
	}
	return all[n/2%len(all)]
}

// unique returns a name that no other append or erasure has.
func (c *call) unique() string {
	c.names++
	return fmt.Sprintf("call%dstep%d", c.number, c.names)
}

func (c *call) append(ctx context.Context, events ...event.Event) {
	c.actor.Append(ctx, c.actor.AnyNode(), event.Append{Events: events})
}

// sendCommand appends an event for the application's consumer group.
func (c *call) sendCommand(ctx context.Context) {
	id := c.unique()
	c.append(ctx, event.Event{
		Stream:   commandCategory + "-" + c.record.Language + "-" + id,
		Type:     "Requested",
		ID:       id,
		IDChosen: true,
		Data:     []byte("{}"),
	})
}

func (c *call) rival(ctx context.Context) { c.append(ctx, c.entries(c.unique(), 1)...) }

// think delays a decision like a call to a language model. The application misses at least one event meanwhile.
func (c *call) think(ctx context.Context) {
	c.rival(ctx)
	_ = sleep.For(ctx, time.Duration(c.rng.Int64N(int64(time.Second)))) // a shorter delay is as valid
}

func (c *call) fill(ctx context.Context) {
	if !c.long {
		c.append(ctx, c.entries(c.unique(), 3+c.pageSize*2)...)
		return
	}
	for range 2 {
		events := c.entries(c.unique(), 600)
		for i := range events {
			events[i].Type = "Imported" // the projection would copy its growing row for each event
		}
		c.append(ctx, events...)
	}
}

func setGate(open bool) step {
	return func(c *call, ctx context.Context) { c.append(ctx, c.gateEvent("GateSet", c.unique()+".0", open)) }
}

func (c *call) erase(ctx context.Context) {
	what := history.Erase{Reason: c.unique(), Tag: c.ledger}
	if c.rng.IntN(3) == 0 {
		what.Tag, what.Stream = "", c.streams[0]
	}
	c.actor.Erase(ctx, c.actor.AnyNode(), &what)
}

func (c *call) delete(ctx context.Context) {
	c.actor.Delete(ctx, c.actor.AnyNode(), history.Delete{Stream: c.streams[0]})
	c.observe(ctx)
}

func (c *call) deleteAll(ctx context.Context) {
	for _, stream := range c.streams {
		c.actor.Delete(ctx, c.actor.AnyNode(), history.Delete{Stream: stream})
	}
}

// truncate keeps only the last event of a stream, which leaves its version unchanged.
func (c *call) truncate(ctx context.Context) {
	node := c.actor.AnyNode()
	if page, err := c.of.run.Client(node).ReadStream(ctx, c.streams[0], client.ReadOptions{Limit: 1}); err == nil && page.Version > 1 {
		c.actor.Delete(ctx, node, history.Delete{Stream: c.streams[0], Before: page.Version})
		c.observe(ctx)
	}
}

const markingSchema = `{"schema": {"type": "object", "required": ["note"]}, "upcast": "{'note': data.note + '` + history.UpcastMark + `'}",
	"examples": [{"old": {"note": "a"}, "new": {"note": "a` + history.UpcastMark + `"}}]}`

// upcast activates the next schema of the book's type, which changes the note of each earlier event.
func (c *call) upcast(ctx context.Context) {
	// A log accepts 4,096 schemas, which last for more than 30 minutes at this rate.
	const burst, perSecond = 100, 2
	if c.of.schemas.Load() > burst+int64(perSecond*c.of.run.Options().Recorder.Now().Seconds()) {
		return
	}
	c.of.schemas.Add(1)
	known := c.book.schema.Load()
	if c.actor.Register(ctx, c.actor.AnyNode(), c.book.entryType(), known+1, markingSchema) == nil {
		c.book.schema.CompareAndSwap(known, known+1)
		c.observe(ctx)
	}
}

// awaitExpiry waits until the first stream expires. It recreates a stream that has already expired.
func (c *call) awaitExpiry(ctx context.Context) {
	admin := c.of.admin
	gone := func() bool {
		_, err := admin.ReadStream(ctx, c.streams[0], client.ReadOptions{Limit: 1})
		return client.IsNotFound(err)
	}
	if gone() {
		c.rival(ctx)
	}
	for polls := 1; sleep.For(ctx, 500*time.Millisecond) == nil && !gone(); polls++ {
		if polls == 6 {
			// A restart looks like a clock jump, which delays expiry until the rule is recreated. If that fails, a later call retries.
			_ = admin.EndExpiry(ctx, history.ExpiringCategory)
			_, _ = admin.Expire(context.WithoutCancel(ctx), history.ExpiringCategory, expireAfter)
		}
	}
}

// observe records the position of the log after a change whose response has none. The checker then requires later calls to
// see the change.
func (c *call) observe(ctx context.Context) {
	c.actor.Read(ctx, c.actor.AnyNode(), history.Read{Stream: history.LedgerCategory + "-empty", Limit: 1})
}
