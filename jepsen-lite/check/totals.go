package check

import (
	"fmt"
)

var totals = checker{
	"totals",
	"After every append the sum of all accounts is what was paid in. No account is overdrawn, if the workload promises that.",
	checkTotals,
}

// The workloads whose amounts are added up.
const (
	transferWorkload = "transfer"
	bankWorkload     = "bank-guarded"
)

// checkTotals replays the log. Each append must change the total exactly once: by zero for a transfer, and by its amount for an external
// payment.
func checkTotals(v *evidence, _ Options, verdict *Verdict) {
	author := v.transfers()
	done := map[*group]bool{}
	balance := map[string]int64{}
	total := int64(0)
	appends := 0
	for i := 0; i < len(v.log); {
		g := author[keyOf(&v.log[i])]
		if g == nil {
			i++
			continue
		}
		events := v.events(g)
		want := total
		if !done[g] {
			for j := range events {
				want += events[j].Amount
			}
		}
		done[g] = true
		appends++
		begin := i
		for ; i < len(v.log) && i-begin < len(events) && author[keyOf(&v.log[i])] == g; i++ {
			total += v.log[i].Amount
			balance[v.log[i].Stream] += v.log[i].Amount
		}
		if total != want {
			verdict.problem("the total is %d after position %d and %s, not %d", total, i, opName(g.tries[0]), want)
			total = want // so that later differences are reported too
		}
		for j := begin; v.h.NoOverdraft && j < i; j++ {
			stream := v.log[j].Stream
			if balance[stream] < 0 {
				verdict.problem("stream %q is at %d after position %d", stream, balance[stream], i)
			}
		}
	}

	verdict.Detail = fmt.Sprintf("%s among %s, which hold %s", count(appends, "transfer"), count(len(balance), "account"), comma(int(total)))
}

// transfers returns the group of each event of the workloads with money.
func (v *evidence) transfers() map[eventKey]*group {
	author := map[eventKey]*group{}
	for _, g := range v.groups {
		w := g.tries[0].Workload
		if w == transferWorkload || w == bankWorkload {
			for _, e := range v.events(g) {
				author[keyOf(&e)] = g
			}
		}
	}
	return author
}
