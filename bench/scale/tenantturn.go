package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// action indexes actionNames.
type action int

const (
	appending action = iota
	paging
	expiringSession
	planning
	releasing
	idling
	scrubbing
	restarting
)

var actionNames = [...]string{
	appending: "one tenant's append", paging: "one tenant's page of rows", expiringSession: "expiry of one stream",
	planning: "plan of one tenant's erasure", releasing: "release of an optional field", idling: "idling for one second",
	scrubbing: "the same with the scrubber", restarting: "restart",
}

const (
	// activeTenant appends, reads its page and lets a session expire. It has no live page. The plans are for the next tenants.
	activeTenant = 0

	// A turn repeats an action this often, but starts no repetition after repeatTime.
	requestsPerTurn = 15
	plansPerTurn    = 3
	repeatTime      = 2 * time.Second

	// The node is quiet if it uses less than quietCPU within quietWindow.
	quietWindow = 20 * time.Millisecond
	quietCPU    = 2 * time.Millisecond

	// expiryPoll is long, so that the reads add little to the cost of an expiry.
	expiryPoll = 250 * time.Millisecond
	// Idling with the scrubber is measured for this many periods of -idle. By default that is a minute, the pause between its passes.
	scrubbingPeriods = 30

	optionalFieldSchema = `{"schema":{"type":"object","properties":{"title":{"type":"string"},"color":{"type":"string"}},"required":["title"]},
		"upcast":"data","examples":[{"old":{"title":"Memo"},"new":{"title":"Memo"}}]}`
)

// errOver means that an action has exceeded the bound.
var errOver = errors.New("the action has exceeded its time")

// turn adds samples of every action to a board.
type turn struct {
	*board
	idle, bound time.Duration
	progress    io.Writer

	isDone      [len(actionNames)]bool
	choresAdded int // since the node was started
}

// take measures the actions that every turn repeats. An abandoned action may keep the node busy, so the next ones get a fresh
// copy of the data.
func (t *turn) take(ctx context.Context) error {
	for {
		t.choresAdded = 0
		err := t.onCopy(ctx, t.builtDir(), t.startNode, t.withPages(t.measureActions, t.checkState))
		if !errors.Is(err, errOver) {
			return err
		}
	}
}

// takeExpiries measures some expiries on a node that has been running since its first rule was set. After a restart, the node
// would delay them by the time for which it cannot vouch, because that looks like a jump of its clock (removed.Expiry.SteadyTime).
func (t *turn) takeExpiries(ctx context.Context, count int) error {
	steps := slices.Repeat([]step{t.measureExpiry}, count)
	err := t.onCopy(ctx, t.dirWithoutRules(), t.start, t.addRules, t.catchUp, t.withPages(append(steps, t.checkState)...))
	if errors.Is(err, errOver) {
		return nil
	}
	return err
}

func (t *turn) measureExpiry(ctx context.Context) error {
	t.isDone[expiringSession] = false
	return t.repeat(ctx, expiringSession, 1, t.sampleExpiry)
}

// takeScrubbing measures idling with the default settings. The scrubber then reads all files from the start, and again after
// each pause.
func (t *turn) takeScrubbing(ctx context.Context) error {
	startWithScrubber := func(ctx context.Context) error { return t.startWith(ctx) }
	return t.onCopy(ctx, t.builtDir(), startWithScrubber, t.withPages(func(ctx context.Context) error {
		used, err := t.usagePerSecond(ctx, scrubbingPeriods*t.idle)
		if err == nil {
			t.results[scrubbing].samples = append(t.results[scrubbing].samples, used)
		}
		return err
	}))
}

// startNode measures the start, unless the turn has done so or a start has exceeded the bound.
func (t *turn) startNode(ctx context.Context) error {
	if t.isDone[restarting] || t.results[restarting].isOver {
		return t.start(ctx)
	}
	return t.repeat(ctx, restarting, 1, t.sampleRestart)
}

// withPages returns a step that performs steps while the live pages are open.
func (t *turn) withPages(steps ...step) step {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancelCause(ctx)
		var pages sync.WaitGroup
		defer pages.Wait()
		defer cancel(nil)
		err := t.openPages(ctx, &pages, cancel)
		if err == nil {
			err = inSequence(ctx, steps...)
		}
		return cmp.Or(context.Cause(ctx), err) // the failure of a live page causes the other errors
	}
}

func (t *turn) measureActions(ctx context.Context) error {
	for _, m := range []struct {
		action action
		times  int
		sample sampler
	}{
		{idling, 1, t.sampleIdling},
		{paging, requestsPerTurn, t.samplerOf(t.readPage)},
		{appending, requestsPerTurn, t.samplerOf(t.addChore)},
		{planning, plansPerTurn, t.samplerOf(t.planErasure)},
		{releasing, 1, t.samplerOf(t.releaseField)},
	} {
		if err := t.repeat(ctx, m.action, m.times, m.sample); err != nil {
			return err
		}
	}
	return nil
}

// sampler performs repetition i of an action, and returns the CPU time that the node needed.
type sampler func(ctx context.Context, i int) (time.Duration, error)

// repeat takes samples of an action unless the turn has them already, and prints the result. It returns errOver if one sample
// exceeds the bound.
func (t *turn) repeat(ctx context.Context, a action, times int, sample sampler) error {
	r := &t.results[a]
	if t.isDone[a] || r.isOver {
		return nil
	}
	t.isDone[a] = true
	bound := t.bound
	if a == idling {
		bound += 2 * t.idle // for the time that it sleeps
	}

	begun := time.Now()
	for i := 0; i < times && time.Since(begun) < repeatTime && !r.isOver; i++ {
		bounded, cancel := context.WithTimeoutCause(ctx, bound, errOver)
		used, err := sample(bounded, i)
		cancel()
		switch {
		case err == nil:
			r.samples = append(r.samples, used)
		case errors.Is(context.Cause(bounded), errOver):
			r.isOver = true
		default:
			return fmt.Errorf("%s: %w", actionNames[a], err)
		}
	}
	fmt.Fprintf(t.progress, "  %s: %s, measured in %s\n", actionNames[a], r.text(t.bound), measure.Short(time.Since(begun)))
	if r.isOver {
		return errOver
	}
	return nil
}

// awaitQuiet waits until the node has finished its present work, and returns the CPU time that it has used since its start.
func (b *board) awaitQuiet(ctx context.Context) (time.Duration, error) {
	previous := -quietCPU
	for {
		if err := local.Check(b.node); err != nil {
			return 0, err
		}
		used, err := local.CPUTime(b.node.PID())
		if err != nil || used-previous < quietCPU {
			return used, err
		}
		previous = used
		if err := measure.Sleep(ctx, quietWindow); err != nil {
			return 0, fmt.Errorf("wait until the node is quiet: %w", err)
		}
	}
}

// samplerOf returns a sampler of the CPU time from the start of do until the node is quiet again.
func (t *turn) samplerOf(do func(ctx context.Context, i int) error) sampler {
	return func(ctx context.Context, i int) (time.Duration, error) {
		before, err := t.awaitQuiet(ctx)
		if err != nil {
			return 0, err
		}
		if err := do(ctx, i); err != nil {
			return 0, err
		}
		after, err := t.awaitQuiet(ctx)
		return after - before, err
	}
}

func (t *turn) sampleRestart(ctx context.Context, _ int) (time.Duration, error) {
	if err := t.start(ctx); err != nil {
		return 0, err
	}
	return t.awaitQuiet(ctx)
}

// sampleIdling first waits for half of the period, because some tasks take their first step a second after the start.
func (t *turn) sampleIdling(ctx context.Context, _ int) (time.Duration, error) {
	if err := measure.Sleep(ctx, t.idle/2); err != nil {
		return 0, err
	}
	if _, err := t.awaitQuiet(ctx); err != nil {
		return 0, err
	}
	return t.usagePerSecond(ctx, t.idle)
}

// usagePerSecond returns the average CPU time that the node uses per second of the coming period.
func (b *board) usagePerSecond(ctx context.Context, period time.Duration) (time.Duration, error) {
	before, err := local.CPUTime(b.node.PID())
	if err != nil {
		return 0, err
	}
	begun := time.Now()
	if err := measure.Sleep(ctx, period); err != nil {
		return 0, err
	}
	after, err := local.CPUTime(b.node.PID())
	return time.Duration(float64(after-before) / time.Since(begun).Seconds()), err
}

// rowPage is a page of rows or of their changes.
type rowPage struct {
	Rows       []struct{ Key string }
	Checkpoint string
}

// readRows requests a tenant's rows from a route of the projection, and checks their number and their keys.
func (b *board) readRows(ctx context.Context, tenant int, route string, query url.Values, want int) (page rowPage, err error) {
	prefix := tenantID(tenant) + "."
	query.Set("prefix", prefix)
	if err := b.do(ctx, call{token: b.tokens[tenant], method: "GET", path: "/v1/projections/chores/" + route + "?" + query.Encode()}, &page); err != nil {
		return page, err
	}
	for _, row := range page.Rows {
		if !strings.HasPrefix(row.Key, prefix) {
			return page, fmt.Errorf("the %s of %s include %s", route, prefix, row.Key)
		}
	}
	if len(page.Rows) != want {
		return page, fmt.Errorf("the %s of %s list %d rows, want %d", route, prefix, len(page.Rows), want)
	}
	return page, nil
}

// openPages lets the last tenants wait for changes of their rows until ctx ends. They must receive none, or else it calls fail.
func (b *board) openPages(ctx context.Context, pages *sync.WaitGroup, fail func(error)) error {
	return inParallel(ctx, b.tenants*pagesPerUnit/tenantsPerUnit, func(loading context.Context, i int) error {
		tenant := b.tenants - 1 - i
		page, err := b.readRows(loading, tenant, "changes", url.Values{}, 0) // returns the present checkpoint
		if err != nil {
			return err
		}
		pages.Go(func() {
			var err error
			for err == nil {
				page, err = b.readRows(ctx, tenant, "changes", url.Values{"after": {page.Checkpoint}, "wait": {"60s"}}, 0)
			}
			fail(fmt.Errorf("live page: %w", err)) // this has no effect once ctx has ended
		})
		return nil
	})
}

func (b *board) readIndex(ctx context.Context, want int) error {
	query := url.Values{"index": {"by_title"}, "match": {fmt.Sprintf(`{"tenant":%q}`, tenantID(activeTenant))}}
	_, err := b.readRows(ctx, activeTenant, "rows", query, want)
	return err
}

func (b *board) readPage(ctx context.Context, _ int) error { return b.readIndex(ctx, choresPerTenant) }

func (t *turn) addChore(ctx context.Context, i int) error {
	t.choresAdded++
	return t.appendEvents(ctx, t.tokens[activeTenant], choreEvent(tenantID(activeTenant), choresPerTenant+i, "ChoreAdded"))
}

func (b *board) planErasure(ctx context.Context, i int) error {
	var plan struct{ Events int }
	target := fmt.Sprintf(`{"stream_prefix":"%s.","reason":"benchmark"}`, tenantID(activeTenant+1+i))
	if err := b.asAdmin(ctx, "POST", "/v1/erasures?dry_run=true", target, &plan); err != nil {
		return err
	}
	if want := 2*choresPerTenant + 1 + timersPerTenant; plan.Events != want {
		return fmt.Errorf("the plan has %d events, want %d", plan.Events, want)
	}
	return nil
}

func (b *board) releaseField(ctx context.Context, _ int) error {
	return b.release(ctx, releaseStep("schema", "MemoPinned", 2, optionalFieldSchema))
}

// sampleExpiry measures from shortly before a session is due.
func (t *turn) sampleExpiry(ctx context.Context, _ int) (time.Duration, error) {
	if _, err := t.awaitQuiet(ctx); err != nil {
		return 0, err
	}
	almostDue := time.Now().Add(sessionLifetime - expiryPoll)
	if err := t.appendEvents(ctx, t.tokens[activeTenant], sessionEvent(tenantID(activeTenant))); err != nil {
		return 0, err
	}
	if err := measure.Sleep(ctx, time.Until(almostDue)); err != nil {
		return 0, err
	}
	before, err := local.CPUTime(t.node.PID())
	if err != nil {
		return 0, err
	}
	if err := t.awaitExpiry(ctx); err != nil {
		return 0, err
	}
	after, err := t.awaitQuiet(ctx)
	return after - before, err
}

func (b *board) awaitExpiry(ctx context.Context) error {
	for {
		if err := measure.Sleep(ctx, expiryPoll); err != nil {
			return err
		}
		if exists, err := b.hasSession(ctx, activeTenant); !exists || err != nil {
			return err
		}
	}
}

func (b *board) hasSession(ctx context.Context, tenant int) (bool, error) {
	var page struct{ Events []struct{} }
	err := b.do(ctx, call{token: b.tokens[tenant], method: "GET", path: "/v1/events?category=" + tenantID(tenant) + ".session"}, &page)
	return len(page.Events) > 0, err
}

// checkState verifies that the appends have reached the rows, that no other session has expired, and that the tag guard is active.
func (t *turn) checkState(ctx context.Context) error {
	if err := t.readIndex(ctx, choresPerTenant+t.choresAdded); err != nil {
		return err
	}
	if exists, err := t.hasSession(ctx, activeTenant+1); !exists {
		return cmp.Or(err, errors.New("the session of another tenant has expired"))
	}
	foreignTag := fmt.Sprintf(`{"stream":"%s.memo-2","type":"MemoRead","tags":["memo:other.1"]}`, tenantID(activeTenant))
	err := t.appendEvents(ctx, t.tokens[activeTenant], foreignTag)
	if rejection, ok := errors.AsType[*statusError](err); ok && strings.Contains(rejection.body, "guard-failed") {
		return nil
	}
	return cmp.Or(err, errors.New("the guard has accepted another tenant's tag"))
}
