package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/apps"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/proxy"
)

// Decisions is the name of the workload that calls decide and load in all three clients. It needs real processes and sockets.
const Decisions = "decisions"

const (
	callers     = 24  // concurrent calls, most of which wait for a retry
	openLedgers = 6   // shared ledgers in use at a time
	ledgerCalls = 120 // calls after which the shared ledgers are replaced
	bookCalls   = 240 // calls after which the book is replaced
	leastCalls  = 630 // calls in which each client has each scenario seven times
	callCost    = 4   // operations of Options.Rate that a call counts for

	expireAfter     = "1s"
	commandCategory = "command" // the events that the applications' consumer groups deliver
)

// gates rejects Passed events while their gate is closed. Unlike a conflict, that rejection can be reversed.
const gates = `{
	"match": {"types": ["GateSet", "Passed"]},
	"key": "event.data.gate",
	"init": {"open": true},
	"when": {"GateSet": "{'open': event.data.open}"},
	"guards": {"Passed": [{"rule": "state.open", "message": "the gate is closed"}]}
}`

// decisions is the running workload.
type decisions struct {
	run     *Run
	admin   *client.Client // retries, and bypasses the proxies
	apps    []apps.App     // in the order of history.Languages, as are the proxies
	proxies []*proxy.Proxy
	reading sync.Map     // the latest *call of each reader
	writing sync.Map     // each running *call, by number
	schemas atomic.Int64 // attempts to register a schema

	mu    sync.Mutex
	calls int   // number of calls so far; guarded by mu
	book  *book // guarded by mu
}

// book is an event type and a projection that several ledgers share. Books are replaced, so that the cost of a schema change
// does not grow during a run.
type book struct {
	number int
	schema atomic.Uint32 // the latest version that is known to be registered
	users  sync.WaitGroup
}

func (b *book) entryType() string  { return fmt.Sprintf("Entered%d", b.number) }
func (b *book) plainType() string  { return fmt.Sprintf("Noted%d", b.number) } // never has a schema
func (b *book) projection() string { return fmt.Sprintf("%s-%d", history.LedgerCategory, b.number) }

// startDecisions starts the workload, which runs until ctx is done.
func (r *Run) startDecisions(ctx context.Context) error {
	d := &decisions{run: r}
	if err := d.open(ctx); err != nil {
		d.close()
		return err
	}
	pause := time.Duration(float64(time.Second) * callers * callCost / r.opts.Rate)
	var running sync.WaitGroup
	for range callers {
		r.actors++
		a := r.newActor(r.actors, Decisions, nil)
		running.Go(func() {
			a.run(ctx, pause, func(a *actor, operation context.Context) {
				if number, b, err := d.next(ctx); err == nil {
					defer b.users.Done()
					d.newCall(a, number, b).perform(operation)
					r.decided.Add(1)
				}
			})
		})
	}
	r.loads.Go(func() {
		running.Wait()
		d.close()
	})
	return nil
}

func (d *decisions) open(ctx context.Context) (err error) {
	var urls []string
	for _, n := range d.run.opts.Nodes {
		urls = append(urls, n.URL)
	}
	token := d.run.opts.Nodes[0].Token
	if d.admin, err = client.New(client.Config{Nodes: urls, Token: token, Fixed: true}); err != nil {
		return err
	}
	if _, err := d.admin.Expire(ctx, history.ExpiringCategory, expireAfter); err != nil {
		return err
	}
	if err := d.define(ctx, history.LedgerCategory+"-gates", gates); err != nil {
		return err
	}
	for _, language := range history.Languages {
		match := fmt.Appendf(nil, `{"stream_prefix":"%s-%s-"}`, commandCategory, language)
		if _, err := d.admin.DefineGroup(ctx, language, client.GroupDefinition{Match: match, Start: "beginning", Lease: "3s", Attempts: 1000}); err != nil {
			return err
		}
		p, err := proxy.Start(urls, d.filter(language))
		if err != nil {
			return err
		}
		d.proxies = append(d.proxies, p)
		app, err := apps.Start(language, apps.Config{Nodes: p.URLs, Token: token, Group: language})
		if err != nil {
			return err
		}
		d.apps = append(d.apps, app)
	}
	return nil
}

func (d *decisions) close() {
	for _, app := range d.apps {
		app.Close()
	}
	for _, p := range d.proxies {
		p.Close()
	}
	if d.admin != nil {
		d.admin.Close()
	}
}

func (d *decisions) define(ctx context.Context, name, definition string) error {
	defined, err := d.admin.DefineProjection(ctx, name, []byte(definition))
	if err != nil {
		return err
	}
	return d.admin.WaitLive(ctx, name, defined.Generation, nil)
}

// next returns the number and the book of a new call, which it adds to the book's users.
func (d *decisions) next(ctx context.Context) (int, *book, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.calls%bookCalls == 0 {
		b := &book{number: d.calls / bookCalls}
		definition := fmt.Sprintf(`{"match": {"types": [%q, %q]}, "init": {"notes": []}, "when": {"*": "{'notes': state.notes + [event.data.note]}"}}`,
			b.entryType(), b.plainType())
		if err := d.define(ctx, b.projection(), definition); err != nil {
			return 0, nil, err
		}
		if old := d.book; old != nil {
			d.run.loads.Go(func() {
				old.users.Wait()
				_ = d.admin.DeleteProjection(ctx, old.projection()) // EndDecisions deletes those that remain
			})
		}
		d.book = b
	}
	d.book.users.Add(1)
	d.calls++
	return d.calls - 1, d.book, nil
}

// AwaitDecisions waits until the decisions workload has made enough calls for a verdict, or ctx is done. On a busy machine,
// that takes longer than a short run.
func (r *Run) AwaitDecisions(ctx context.Context) {
	for r.decided.Load() < leastCalls && sleep.For(ctx, time.Second) == nil {
	}
}

// EndDecisions removes the expiry rule, the consumer groups and the projections of the stopped decisions workload, so that
// the log stops growing. It retries until ctx is done.
func EndDecisions(ctx context.Context, c *client.Client) error {
	for {
		list, err := c.Projections(ctx)
		errs := []error{err, c.EndExpiry(ctx, history.ExpiringCategory)}
		for _, language := range history.Languages {
			errs = append(errs, c.DeleteGroup(ctx, language))
		}
		for i := range list {
			if history.IsLedger(list[i].Name) {
				errs = append(errs, c.DeleteProjection(ctx, list[i].Name))
			}
		}
		if err = errors.Join(slices.DeleteFunc(errs, client.IsNotFound)...); err == nil || sleep.For(ctx, time.Second) != nil {
			return err
		}
	}
}
