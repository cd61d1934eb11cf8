// Package drill verifies a running cluster, which may hold production data, while an operator injects faults. It runs
// the jepsen-lite workloads that can be confined to their own streams, and passes their history to the same checkers.
//
// A drill neither reads nor modifies other data. Its memory use grows with the number of its own operations, not with
// the size of the log. It observes only what clients observe, so it cannot tell which faults occurred. It implements
// 'cairn cluster drill'.
package drill

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/workload"
)

// Category is the category of every stream that a drill writes.
const Category = "cairndrill"

// steadyPause is the interval between the appends of the client whose latency is reported.
const steadyPause = 100 * time.Millisecond

// Options configures a drill.
type Options struct {
	// Client is the configuration with which applications reach the cluster. Its token needs permission to append to,
	// read and delete the streams of Category. Its Transport, if set, must be an *http.Transport.
	Client client.Config
	// Addresses are the URLs of nodes or proxies. Each workload step is sent to one of them, without retries.
	Addresses []string
	Rate      float64 // workload steps per second
	// Say receives progress messages and the time since the start. It is never called concurrently.
	Say func(at time.Duration, sentence string)
}

// Drill is one fault-injection test. Call Run and then CleanUp, from one goroutine.
type Drill struct {
	options  Options
	scope    *workload.Scope
	client   *client.Client
	logs     *logWatch
	recorder *history.Recorder
	feel     *feel
	streams  []string // streams that the drill may have appended to
}

// New prepares a drill. It writes nothing yet.
func New(ctx context.Context, o Options) (*Drill, error) {
	logs, err := newLogWatch(o.Client)
	if err != nil {
		return nil, err
	}
	c, err := client.New(o.Client)
	if err != nil {
		return nil, err
	}
	d := &Drill{options: o, client: c, logs: logs}
	d.scope = &workload.Scope{Category: Category, Run: strings.ToLower(rand.Text()[:8]), Client: o.Client, Transport: logs}
	position, log, err := c.Position(ctx)
	if err != nil {
		c.Close()
		return nil, err
	}
	d.scope.After = position
	logs.note(log)
	return d, nil
}

// Prefix returns the name prefix of the drill's streams.
func (d *Drill) Prefix() string { return d.scope.Prefix() }

// Close releases the connections.
func (d *Drill) Close() { d.client.Close() }

// Run runs the workloads until ctx is done. It then reads its events back, waiting up to patience for the cluster, and
// checks the history.
func (d *Drill) Run(ctx context.Context, patience time.Duration) (*Result, error) {
	d.recorder = history.InMemory()
	r := &Result{Began: time.Now(), Addresses: d.options.Addresses, Streams: d.Prefix() + "*"}
	d.feel = &feel{now: d.recorder.Now, say: d.options.Say}
	o := workload.Options{
		Names:    workload.Scoped(),
		Rate:     d.options.Rate,
		Seed:     uint64(r.Began.UnixNano()),
		Recorder: d.recorder,
		Scope:    d.scope,
	}
	for _, address := range d.options.Addresses {
		o.Nodes = append(o.Nodes, workload.Node{Name: address, URL: address, Token: d.options.Client.Token})
	}
	end, cancel := context.WithCancel(context.WithoutCancel(ctx)) // subscribers outlive ctx
	defer cancel()
	run, err := workload.Start(end, o)
	if err != nil {
		return nil, err
	}
	var beside sync.WaitGroup
	beside.Go(func() { run.Steady(ctx, d.client, steadyPause, d.feel.appended) })
	beside.Go(func() { d.feel.watch(ctx) })
	for _, n := range o.Nodes {
		beside.Go(func() { d.watchLeader(ctx, n) })
	}
	<-ctx.Done()
	length := d.recorder.Now()
	run.Stop()
	beside.Wait()

	d.options.Say(d.recorder.Now(), "reading everything back")
	h := history.History{Length: length}
	last, err := d.readBack(end, patience, &h, r)
	following, stop := context.WithTimeout(end, patience/2)
	defer stop()
	if err != nil { // there is no position to wait for
		stop()
	}
	h.Followers = run.Finish(following, last)
	whole, saveErr := d.recorder.Finish(h)
	d.streams = streamsOf(whole)
	r.judge(whole, last, err, d.logs.seen())
	d.feel.describe(r, length)
	return r, saveErr
}

// streamsOf returns the streams to which an append may have been written.
func streamsOf(h *history.History) (streams []string) {
	for i := range h.Ops {
		if op := &h.Ops[i]; op.Append != nil && op.Outcome != history.Refused {
			for _, e := range op.Append.Events {
				streams = append(streams, e.Stream)
			}
		}
	}
	slices.Sort(streams)
	return slices.Compact(streams)
}

// CleanUp deletes the drill's streams, and returns how many are left after an error.
func (d *Drill) CleanUp(ctx context.Context) (left int, err error) {
	for i, stream := range d.streams {
		_, err := d.client.Delete(ctx, stream, client.DeleteOptions{})
		if err != nil && !client.IsNotFound(err) {
			return len(d.streams) - i, fmt.Errorf("delete %s: %w", stream, err)
		}
	}
	return 0, nil
}
