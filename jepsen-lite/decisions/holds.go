package decisions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/apps"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/workload"
)

const (
	customers = 6                     // concurrent holds
	drainTime = time.Minute           // how long the applications may take to end the last holds
	ampleTime = 8 * time.Second       // the delay of a timer that a payment beats even on a busy machine
	leadStep  = 40 * time.Millisecond // how much one payment changes the lead
)

// holds records the holds of a run.
//
// A hold is a reservation that expires unless it is paid in time. Its recipe implements the timeout with a timer or with a
// workflow. The workload aims most payments at the deadline, so that they race with the expiry.
type holds struct {
	mu      sync.Mutex
	all     []history.Hold           // guarded by mu
	covered map[holdKind]bool        // the kinds that have certainly occurred; guarded by mu
	leads   map[string]time.Duration // by recipe; guarded by mu
}

type holdKind struct {
	language, recipe string
	paid             bool
}

func newHolds() *holds {
	return &holds{covered: map[holdKind]bool{}, leads: map[string]time.Duration{}}
}

// lead returns how long before the deadline a payment must start to arrive together with the expiry. It may be negative.
func (h *holds) lead(recipe string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leads[recipe]
}

// adjustLead makes payments start later after one has won, and earlier after one has lost. About half of them therefore
// win on a machine of any speed.
func (h *holds) adjustLead(recipe string, result history.Result) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch result {
	case history.Committed:
		h.leads[recipe] -= leadStep
	case history.Rejected:
		h.leads[recipe] += leadStep
	}
}

// next returns a new hold and its number. Languages and recipes take turns.
func (h *holds) next() (history.Hold, int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	number := len(h.all)
	hold := history.Hold{
		Stream:   fmt.Sprintf("%s-%d", history.HoldCategory, number),
		Language: history.Languages[number%len(history.Languages)],
		Recipe:   history.Recipes[number/len(history.Languages)%len(history.Recipes)],
	}
	h.all = append(h.all, hold)
	return hold, number
}

func (h *holds) cover(hold history.Hold, paid bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.covered[holdKind{hold.Language, hold.Recipe, paid}] = true
}

// complete reports whether each recipe in each language has had a paid and an unpaid hold.
func (h *holds) complete() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.covered) == 2*len(history.Languages)*len(history.Recipes)
}

// defineWorkflow creates the consumer group of an application's workflow, with a lease that suits a short run.
func (d *Workload) defineWorkflow(ctx context.Context, language string) error {
	name := history.HoldWorkflow + language
	suffix := history.Hold{Language: language, Recipe: history.WorkflowRecipe}.Suffix()
	match := fmt.Appendf(nil, `{"types":[%q,%q,%q]}`, history.HoldPlaced+suffix, name+".Woken", history.HoldPaid+suffix)
	_, err := d.admin.DefineGroup(ctx, name, client.GroupDefinition{
		Match:    match,
		Key:      "tag:" + history.HoldCategory,
		Lease:    "3s",
		Attempts: 1000,
	})
	return err
}

// placeAndPay runs one hold. Of six holds of a kind, one is paid at once, one never, and four at the deadline. The
// payment goes through any application.
func (d *Workload) placeAndPay(a *workload.Actor, ctx context.Context) {
	hold, number := d.holds.next()
	rng := rand.New(rand.NewPCG(d.run.Options().Seed+2, uint64(number)))
	round := number / (len(history.Languages) * len(history.Recipes)) % 6
	paysAtOnce := round == 0
	neverPays := round == 1
	lead := d.holds.lead(hold.Recipe)
	timeout := history.HoldTime
	place := history.HoldCommand{Type: history.HoldPlaced}
	if hold.Recipe == history.TimerRecipe {
		timeout += max(lead, 0)
		if paysAtOnce {
			timeout = ampleTime
		}
		place.Timer = fmt.Sprintf("%dms", timeout.Milliseconds())
	}
	if d.command(ctx, a, d.apps[number%len(d.apps)], hold, place) != history.Committed {
		return
	}
	if neverPays {
		d.holds.cover(hold, false /* paid */)
		return
	}
	if !paysAtOnce {
		jitter := time.Duration(rng.Int64N(int64(leadStep)))
		time.Sleep(timeout - lead + jitter)
	}

	pay := history.HoldCommand{After: 1, Type: history.HoldPaid, CancelsTimer: place.Timer != "" && rng.IntN(3) == 0}
	result := d.command(ctx, a, d.apps[rng.IntN(len(d.apps))], hold, pay)
	if result == history.Committed {
		d.holds.cover(hold, true /* paid */)
	}
	if !paysAtOnce {
		d.holds.adjustLead(hold.Recipe, result)
	}
}

// command completes a command for a hold, passes it to an application, and records the result.
func (d *Workload) command(ctx context.Context, a *workload.Actor, app apps.App, hold history.Hold, c history.HoldCommand) history.Result {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	call := &history.HoldCall{Hold: hold, Type: c.Type}
	c.Stream = hold.Stream
	c.Tag = hold.Tag()
	c.Type += hold.Suffix()
	recorder := d.run.Options().Recorder
	op := history.Op{Start: recorder.Now(), Client: a.Number(), Workload: workload.Decisions, Node: history.AnyNode, Hold: call}
	call.Return = app.Call(ctx, history.Call{Hold: &c}, nil)
	op.End = recorder.Now()
	op.Outcome = outcomeOf(call.Result)
	recorder.Op(op)
	return call.Result
}

// drainHolds waits until all timers and workflows of the holds have finished. If that takes too long, the checker
// reports the holds that never ended.
func (d *Workload) drainHolds(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTime)
	defer cancel()
	d.holds.mu.Lock()
	all := d.holds.all
	d.holds.mu.Unlock()
	for _, hold := range all {
		for !d.hasFinished(ctx, hold) {
			if sleep.For(ctx, 100*time.Millisecond) != nil {
				return
			}
		}
	}
}

func (d *Workload) hasFinished(ctx context.Context, hold history.Hold) bool {
	if hold.Recipe == history.TimerRecipe {
		timer, err := d.admin.Timer(ctx, hold.Stream+"/0")
		return client.IsNotFound(err) || err == nil && timer.State != api.TimerWaiting
	}
	newest := client.ReadOptions{Descending: true, Limit: 1}
	if _, err := d.admin.ReadStream(ctx, hold.Stream, newest); err != nil {
		return client.IsNotFound(err)
	}
	page, err := d.admin.ReadStream(ctx, hold.WorkflowStream(), newest)
	return err == nil && len(page.Events) > 0 && strings.HasSuffix(page.Events[0].Type, ".Ended")
}
