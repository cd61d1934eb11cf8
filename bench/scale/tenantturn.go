package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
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
	restarting
)

var actionNames = [...]string{
	appending: "one tenant's append", paging: "one tenant's page of rows", expiringSession: "expiry of one stream",
	planning: "plan of one tenant's erasure", releasing: "release of an optional field", idling: "idling for one second", restarting: "restart",
}

const (
	// activeTenant appends, reads its page and lets a session expire. It has no live page. The plans are for the next tenants.
	activeTenant = 0

	requestsPerTurn = 15
	plansPerTurn    = 3

	// The node is quiet if it uses less than quietCPU within quietWindow. It may stay busy for quietLimit.
	quietWindow = 20 * time.Millisecond
	quietCPU    = 2 * time.Millisecond
	quietLimit  = time.Minute

	optionalFieldSchema = `{"schema":{"type":"object","properties":{"title":{"type":"string"},"color":{"type":"string"}},"required":["title"]},
		"upcast":"data","examples":[{"old":{"title":"Memo"},"new":{"title":"Memo"}}]}`
)

// takeTurn starts the node from a copy of the built data, and adds samples of every action.
func (b *board) takeTurn(ctx context.Context, idle time.Duration) error {
	if out, err := exec.CommandContext(ctx, "cp", "-a", b.builtDir(), b.node.Dir).CombinedOutput(); err != nil { // keeps hard links
		return fmt.Errorf("copy the data: %w: %s", err, out)
	}
	err := b.measureActions(ctx, idle)
	b.stop()
	if err != nil {
		return err
	}
	return os.RemoveAll(b.node.Dir)
}

func (b *board) measureActions(ctx context.Context, idle time.Duration) error {
	if err := b.start(ctx); err != nil {
		return err
	}
	used, err := b.awaitQuiet(ctx)
	if err != nil {
		return err
	}
	b.samples[restarting] = append(b.samples[restarting], used)

	ctx, cancel := context.WithCancelCause(ctx)
	var pages sync.WaitGroup
	defer pages.Wait()
	defer cancel(nil)
	err = b.openPages(ctx, &pages, cancel)
	if err == nil {
		err = b.measureIdling(ctx, idle)
	}

	// The expiry comes last, because the node later removes the deleted stream from its files.
	for _, m := range []struct {
		action action
		times  int
		do     func(ctx context.Context, i int) error
	}{
		{paging, requestsPerTurn, b.readPage},
		{appending, requestsPerTurn, b.addChore},
		{planning, plansPerTurn, b.planErasure},
		{releasing, 1, b.releaseField},
		{expiringSession, 1, b.expireSession},
	} {
		for i := 0; i < m.times && err == nil; i++ {
			err = b.sample(ctx, m.action, func() error { return m.do(ctx, i) })
		}
	}
	if err == nil {
		err = b.checkState(ctx)
	}
	return cmp.Or(context.Cause(ctx), err) // the failure of a live page causes the other errors
}

// awaitQuiet waits until the node has finished its present work, and returns the CPU time that it has used since its start.
func (b *board) awaitQuiet(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, quietLimit)
	defer cancel()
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

// sample records the CPU time that the node needs for do.
func (b *board) sample(ctx context.Context, a action, do func() error) error {
	before, err := b.awaitQuiet(ctx)
	if err != nil {
		return err
	}
	if err := do(); err != nil {
		return fmt.Errorf("%s: %w", actionNames[a], err)
	}
	after, err := b.awaitQuiet(ctx)
	b.samples[a] = append(b.samples[a], after-before)
	return err
}

// measureIdling first waits for a third of the period, because some tasks take their first step a second after the start.
func (b *board) measureIdling(ctx context.Context, period time.Duration) error {
	if err := measure.Sleep(ctx, period/3); err != nil {
		return err
	}
	before, err := b.awaitQuiet(ctx)
	if err != nil {
		return err
	}
	begun := time.Now()
	if err := measure.Sleep(ctx, period); err != nil {
		return err
	}
	after, err := local.CPUTime(b.node.PID())
	b.samples[idling] = append(b.samples[idling], time.Duration(float64(after-before)/time.Since(begun).Seconds()))
	return err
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

func (b *board) addChore(ctx context.Context, i int) error {
	return b.appendEvents(ctx, b.tokens[activeTenant], choreEvent(tenantID(activeTenant), choresPerTenant+i, "ChoreAdded"))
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

func (b *board) expireSession(ctx context.Context, _ int) error {
	if err := b.appendEvents(ctx, b.tokens[activeTenant], sessionEvent(tenantID(activeTenant))); err != nil {
		return err
	}
	return until(ctx, func() (bool, error) {
		exists, err := b.hasSession(ctx, activeTenant)
		return !exists, err
	})
}

func (b *board) hasSession(ctx context.Context, tenant int) (bool, error) {
	var page struct{ Events []struct{} }
	err := b.do(ctx, call{token: b.tokens[tenant], method: "GET", path: "/v1/events?category=" + tenantID(tenant) + ".session"}, &page)
	return len(page.Events) > 0, err
}

// checkState verifies that the appends have reached the rows, that no other session has expired, and that the tag guard is active.
func (b *board) checkState(ctx context.Context) error {
	if err := b.readIndex(ctx, choresPerTenant+requestsPerTurn); err != nil {
		return err
	}
	if exists, err := b.hasSession(ctx, activeTenant+1); !exists {
		return cmp.Or(err, errors.New("the session of another tenant has expired"))
	}
	foreignTag := fmt.Sprintf(`{"stream":"%s.memo-2","type":"MemoRead","tags":["memo:other.1"]}`, tenantID(activeTenant))
	err := b.appendEvents(ctx, b.tokens[activeTenant], foreignTag)
	if rejection, ok := errors.AsType[*statusError](err); ok && strings.Contains(rejection.body, "guard-failed") {
		return nil
	}
	return cmp.Or(err, errors.New("the guard has accepted another tenant's tag"))
}
