// Package workload implements the clients of a test run, which use Cairn as applications do. Each workload tests a
// different guarantee and records every operation with its result.
//
// A client sends each operation once, to one node, so that each outcome belongs to exactly one request. A retry is a
// new operation. The exception is the decisions workload, which tests the retries of the public clients.
//
// All random choices derive from Options.Seed. Client behaviour also depends on the responses, and therefore on timing.
package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/history"
)

// AttemptTimeout is how long a client waits for a response.
const AttemptTimeout = 3 * time.Second

// Options configures the workloads.
type Options struct {
	Names    []string // workloads to run; see All
	Nodes    []Node
	Rate     float64 // total operations per second across all clients
	Seed     uint64
	Recorder *history.Recorder
	Dial     Dial   // nil = connect over the network
	Scope    *Scope // nil = the workloads have the cluster to themselves

	// Decisions starts the workload of that name, and is required if Names includes it. The caller supplies it, so that
	// `cairn cluster drill` does not depend on that workload's applications and proxies.
	Decisions func(context.Context, *Run) error
}

// Dial connects to an address, as net.Dialer.DialContext does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Client returns a client of one node.
func (d Dial) Client(n Node, c client.Config) (*client.Client, error) {
	c.Nodes = []string{n.URL}
	c.Token = n.Token
	c.Fixed = true
	return d.Configured(c)
}

// Configured returns a client of the nodes that c lists.
func (d Dial) Configured(c client.Config) (*client.Client, error) {
	if d != nil {
		streaming := &http.Transport{DialContext: d, Protocols: new(http.Protocols)}
		streaming.Protocols.SetUnencryptedHTTP2(true)
		c.Transport, c.Streaming = &http.Transport{DialContext: d, MaxIdleConnsPerHost: 100}, streaming
	}
	return client.New(c)
}

// load is a workload whose clients take one step after another.
type load struct {
	name, does string
	clients    int
	share      float64                             // weight of this workload in the total rate
	begin      func(*Actor, context.Context) error // optional setup that runs once before the first step
	step       func(*Actor, context.Context)
}

func loads() []load {
	return []load{
		{"append", "appends with version conditions and linearizable reads of a few streams, on any node", 8, 8, nil, (*Actor).stepAppend},
		{"transfer", "transfers between accounts, each as one append to two streams", 4, 4, (*Actor).payIn, (*Actor).stepTransfer},
		{"unique", "clients compete for names; a query condition allows each name once", 3, 2, nil, (*Actor).stepUnique},
		{"retry", "appends of unknown outcome are sent again with the same ids", 4, 4, nil, (*Actor).stepRetry},
		{"readback", "events acknowledged by one node are read at another one with min_position", 3, 3, nil, (*Actor).stepReadback},
		{"big", "events and appends of the largest allowed size", 1, 0.02, nil, (*Actor).stepBig},
		{"streams", "every append creates a new stream", 2, 3, nil, (*Actor).stepStreams},
		{"bank-guarded", "transfers without conditions; a guard prevents overdrafts", 6, 6, bankProjections.define, (*Actor).stepBank},
		{"projection", "appends for six projections, of which one is replaced and one deleted repeatedly; reads of rows, now and in the past", 4, 5, rowProjections.define, (*Actor).stepRows},
		{"schema-change-under-load", "a type gets new schemas with upcasts, and a new name, while its events are appended, folded and read", 4, 4, schemaProjections.define, (*Actor).stepSchemas},
		{Erasure, "personal data in events and rows is erased by tag, stream or position", 3, 3, personProjections.define, (*Actor).stepErasure},
		{Deletion, "streams are deleted, recreated, read from earlier versions, and written to by late retries", 4, 4, visitProjections.define, (*Actor).stepDeletion},
		{"work", "workers share a consumer group; some crash, stall or repeat requests; timers append events later", 6, 4, nil, (*Actor).stepWork},
		{"process", "workers run three versions of a durable workflow; some crash, and operators cancel and terminate processes", 8, 4, nil, (*Actor).stepProcess},
		{sessionWorkload, "users with session reads write, read events and rows, and move between nodes and processes", 4, 2, sessionProjections.define, (*Actor).stepSession},
		{Reuse, "names are freed by deleting their streams, and claimed again at any node, including a deposed leader", 1, 20, nil, (*Actor).stepReuse},
	}
}

// prepare sets up one of the workload's clients.
func (l *load) prepare(ctx context.Context, a *Actor, first bool) error {
	if first && l.begin != nil {
		if err := l.begin(a, ctx); err != nil {
			return err
		}
	}
	if l.name == sessionWorkload {
		return a.openSession()
	}
	return nil
}

// follow is the subscription workload. It has no steps.
const follow = "follow"

// Decisions is the name of the workload that calls decide and load in all three clients. It needs real processes and sockets.
const Decisions = "decisions"

// All returns the names of all workloads.
func All() []string {
	var names []string
	for _, l := range loads() {
		names = append(names, l.name)
	}
	return append(names, follow, Decisions)
}

// Money reports whether a workload guarantees that no account is overdrawn.
func Money(name string) bool { return name == "transfer" || name == "bank-guarded" }

// Describe returns a line of help for each workload.
func Describe() string {
	var text strings.Builder
	for _, l := range loads() {
		fmt.Fprintf(&text, "  %-24s %s\n", l.name, l.does)
	}
	fmt.Fprintf(&text, "  %-24s %s\n", follow, "subscribers over SSE and NDJSON that reconnect to other nodes every few seconds")
	fmt.Fprintf(&text, "  %-24s %s\n", Decisions, "decide and load in Go, Python and TypeScript, with delayed requests, lost responses, removals and upcasts")
	return text.String()
}

// Run is a set of running workloads.
type Run struct {
	opts      Options
	clients   []*client.Client // one for each node
	stop      context.CancelFunc
	loads     sync.WaitGroup
	followers []*follower
	actors    int           // number of clients so far; owned by the caller of Start and NewActor
	runs      atomic.Int64  // number of workflow function invocations
	hidden    atomic.Uint64 // log position that covers all acknowledged erasures and deletions
}

// hide records that an erasure or deletion took effect at or before position.
func (r *Run) hide(position uint64) {
	for known := r.hidden.Load(); known < position && !r.hidden.CompareAndSwap(known, position); {
		known = r.hidden.Load()
	}
}

// Start starts the workloads. They run until Stop.
func Start(ctx context.Context, o Options) (*Run, error) {
	if err := o.Scope.allows(o.Names); err != nil {
		return nil, err
	}
	r := &Run{opts: o}
	config := client.Config{AttemptTimeout: AttemptTimeout, RetryFor: -1}
	if s := o.Scope; s != nil {
		config.CA = s.Client.CA
		config.Transport = s.Client.Transport
		config.Streaming = s.Client.Streaming
	}
	for _, n := range o.Nodes {
		c, err := o.Dial.Client(n, config)
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, c)
	}
	var chosen []load
	total := 0.0
	for _, l := range loads() {
		if slices.Contains(o.Names, l.name) {
			chosen = append(chosen, l)
			total += l.share
		}
	}
	running, stop := context.WithCancel(ctx)
	r.stop = stop
	if slices.Contains(o.Names, Decisions) {
		if err := o.Decisions(running, r); err != nil {
			r.Stop()
			return nil, fmt.Errorf("set up workload %s: %w", Decisions, err)
		}
	}
	for _, l := range chosen {
		group := &group{}
		pause := time.Duration(float64(time.Second) * float64(l.clients) * total / (l.share * o.Rate))
		for i := range l.clients {
			r.actors++
			a := r.newActor(r.actors, l.name, group)
			if err := l.prepare(ctx, a, i == 0); err != nil {
				r.Stop()
				return nil, fmt.Errorf("set up workload %s: %w", l.name, err)
			}
			r.loads.Go(func() {
				defer a.session.close()
				a.Run(running, pause, l.step)
			})
		}
	}
	if slices.Contains(o.Names, follow) {
		r.follow(ctx)
	}
	return r, nil
}

// Options returns the options of Start.
func (r *Run) Options() Options { return r.opts }

// Client returns the client of a node, by its index in Options.Nodes. The client does not retry.
func (r *Run) Client(node int) *client.Client { return r.clients[node] }

// Go runs f in a goroutine that Stop waits for.
func (r *Run) Go(f func()) { r.loads.Go(f) }

// Stop stops the clients and waits for in-flight operations. Subscribers keep running.
func (r *Run) Stop() {
	r.stop()
	r.loads.Wait()
}

// Finish waits until every subscriber has reached position or ctx is done, and then stops them.
func (r *Run) Finish(ctx context.Context, position uint64) []history.Follower {
	for _, f := range r.followers { // set all targets first, so that they catch up concurrently
		f.wanted.Store(position)
		if hangUp := f.hangUp.Load(); hangUp != nil {
			(*hangUp)()
		}
	}
	var found []history.Follower
	for _, f := range r.followers {
		found = append(found, f.finish(ctx, position))
	}
	for _, c := range r.clients {
		c.Close()
	}
	return found
}

// group is shared by the clients of one workload.
type group struct {
	count atomic.Int64 // the most recent result of next
	form  atomic.Int64 // the latest form of the schema that the clients know
}

// next returns 1, 2, 3, …
func (g *group) next() int { return int(g.count.Add(1)) }

// NewActor adds a client of the named workload. Calls must not overlap.
func (r *Run) NewActor(name string) *Actor {
	r.actors++
	return r.newActor(r.actors, name, &group{})
}

func (r *Run) newActor(number int, name string, g *group) *Actor {
	return &Actor{
		of: r, number: number, workload: name, group: g, known: map[string]uint64{},
		rng: rand.New(rand.NewPCG(r.opts.Seed, uint64(number))),
	}
}
