// Package decisions implements the workload that calls decide and load in the Go, Python and TypeScript clients, while
// proxies disturb their requests. It also pays holds at their deadlines.
// It only records the calls; package check verifies them.
package decisions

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
	"cairn/jepsen-lite/workload"
)

const (
	callers     = 24  // concurrent calls, most of which wait for a retry
	openLedgers = 6   // shared ledgers in use at a time
	ledgerCalls = 120 // calls after which the shared ledgers are replaced
	bookCalls   = 240 // calls after which the book is replaced
	leastCalls  = 630 // calls in which each client has each scenario seven times
	callCost    = 4   // operations of workload.Options.Rate that a call counts for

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

// Workload is one run of the workload. The zero value is ready for Start.
type Workload struct {
	NaiveTimeouts bool // see apps.Config.Naive

	run           *workload.Run
	admin         *client.Client // retries, and bypasses the proxies
	apps          []apps.App     // in the order of history.Languages, as are the proxies
	proxies       []*proxy.Proxy
	reading       sync.Map     // the latest *call of each reader
	writing       sync.Map     // each running *call, by number
	schemas       atomic.Int64 // attempts to register a schema
	decided       atomic.Int64 // number of completed calls
	holds         *holds
	timeoutWrites atomic.Int64 // requests that set, cancel or perform the timeout of a hold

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

// Start starts the workload as part of r. It runs until ctx is done.
func (d *Workload) Start(ctx context.Context, r *workload.Run) error {
	d.run = r
	d.holds = newHolds()
	if err := d.open(ctx); err != nil {
		d.close()
		return err
	}
	pause := time.Duration(float64(time.Second) * callers * callCost / r.Options().Rate)
	var running sync.WaitGroup
	for range callers {
		a := r.NewActor(workload.Decisions)
		running.Go(func() {
			a.Run(ctx, pause, func(a *workload.Actor, operation context.Context) {
				number, b, err := d.next(ctx)
				if err != nil {
					return
				}
				defer b.users.Done()
				d.newCall(a, number, b).perform(operation)
				d.decided.Add(1)
			})
		})
	}
	for range customers {
		a := r.NewActor(workload.Decisions)
		running.Go(func() { a.Run(ctx, history.HoldTime/2, d.placeAndPay) })
	}
	r.Go(func() {
		running.Wait()
		d.drainHolds(ctx)
		d.close()
	})
	return nil
}

func (d *Workload) open(ctx context.Context) (err error) {
	var urls []string
	for _, n := range d.run.Options().Nodes {
		urls = append(urls, n.URL)
	}
	token := d.run.Options().Nodes[0].Token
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
		if err := d.defineWorkflow(ctx, language); err != nil {
			return err
		}
		p, err := proxy.Start(urls, d.filter(language))
		if err != nil {
			return err
		}
		d.proxies = append(d.proxies, p)
		app, err := apps.Start(language, apps.Config{Nodes: p.URLs, Token: token, Group: language, Naive: d.NaiveTimeouts})
		if err != nil {
			return err
		}
		d.apps = append(d.apps, app)
	}
	return nil
}

func (d *Workload) close() {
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

func (d *Workload) define(ctx context.Context, name, definition string) error {
	defined, err := d.admin.DefineProjection(ctx, name, []byte(definition))
	if err != nil {
		return err
	}
	return d.admin.WaitLive(ctx, name, defined.Generation, nil)
}

// next returns the number and the book of a new call, which it adds to the book's users.
func (d *Workload) next(ctx context.Context) (int, *book, error) {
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
			d.run.Go(func() {
				old.users.Wait()
				_ = d.admin.DeleteProjection(ctx, old.projection()) // End deletes those that remain
			})
		}
		d.book = b
	}
	d.book.users.Add(1)
	d.calls++
	return d.calls - 1, d.book, nil
}

// Await waits until the decisions workload has made enough calls for a verdict, or ctx is done. On a busy machine,
// that takes longer than a short run.
func (d *Workload) Await(ctx context.Context) {
	for d.decided.Load() < leastCalls || !d.holds.complete() {
		if sleep.For(ctx, time.Second) != nil {
			return
		}
	}
}

// End removes the expiry rule, the consumer groups and the projections of the stopped decisions workload, so that
// the log stops growing. It retries until ctx is done.
func End(ctx context.Context, c *client.Client) error {
	for {
		list, err := c.Projections(ctx)
		errs := []error{err, c.EndExpiry(ctx, history.ExpiringCategory)}
		for _, language := range history.Languages {
			errs = append(errs, c.DeleteGroup(ctx, language), c.DeleteGroup(ctx, history.HoldWorkflow+language))
		}
		for i := range list {
			if history.IsLedger(list[i].Name) || history.IsHoldWorkflow(list[i].Name) {
				errs = append(errs, c.DeleteProjection(ctx, list[i].Name))
			}
		}
		err = errors.Join(slices.DeleteFunc(errs, client.IsNotFound)...)
		if err == nil || sleep.For(ctx, time.Second) != nil {
			return err
		}
	}
}
