package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"

	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// weightedKinds favours the types on which most rules depend.
var weightedKinds = slices.Concat(bank.Kinds, []bank.Kind{bank.Deposited, bank.Deposited, bank.Withdrawn, bank.Booked, bank.Refunded, bank.Paid})

// script is the scenario that changes only the representation of events. It runs its commands on both clusters in lockstep.
type script struct {
	*journal
	// A relic is an additional script that provokes the faults of the older release before an upgrade. Its results may be
	// wrong, but the upgrade must keep its rows.
	relic bool

	jitter *rand.Rand // makes the choices whose number depends on timing

	history     history
	definitions *bank.Definitions // active in the subject
	deployments []*deployment     // the first one is the reference's, and the second the subject's original code
	appends     int               // the last idempotency key

	orders   []order  // workflows whose outcome has not been compared yet
	timers   []string // IDs of timers, likewise
	rewards  uint64   // number of accepted withdrawals
	keptRows string   // the rows before the upgrade
}

func newScript(b *batch, seed int, relic bool) *script {
	name := "s"
	if relic {
		name = "relic"
	}
	return &script{journal: b.newJournal(name, seed, 1), relic: relic, jitter: rand.New(rand.NewPCG(uint64(seed), 2))}
}

func (s *script) play(ctx context.Context) {
	if s.relic {
		s.refold(ctx)
		return
	}
	for range s.releases {
		s.round(ctx, s.releaseOptions())
	}
	s.finish(ctx)
}

func (s *script) stop(ctx context.Context) { s.retire(ctx, s.deployments...) }

// judge compares a result of the subject with that of the reference.
func (s *script) judge(what, got, want string) {
	s.tracef("%s: %s", what, got)
	if s.relic {
		return
	}
	s.report.count("results compared")
	if s.releasing {
		s.report.count(countDuring)
	}
	switch {
	case app.IsFailure(want):
		s.failf("%s fails without any release: %s", what, want)
	case got != want:
		s.failf("%s\n    got  %s\n    want %s", what, got, want)
	}
}

// compare makes the same observation in both clusters.
func (s *script) compare(what string, observe func(*cluster) (string, error)) {
	if s.failed() {
		return
	}
	result := func(c *cluster) string {
		text, err := observe(c)
		if err != nil {
			return app.Failure(err)
		}
		return text
	}
	s.judge(what, result(s.subject), result(s.reference))
}

// do performs a command in both clusters. In the subject, any version of the code in any language may receive it.
func (s *script) do(ctx context.Context, c app.Command) {
	if s.failed() {
		return
	}
	d := s.route(c)
	if c.Op == app.Append {
		s.appends++
		c.Key = fmt.Sprint(s.appends)
	}
	got := d.do(ctx, c)
	for retries := 0; got == app.Unknown && c.Key != "" && retries < 3; retries++ {
		got = d.do(ctx, c) // a guard's rejection is not conclusive if an earlier attempt was lost with the leader
	}
	if slices.Contains(d.mismatched, c.Kind) && app.IsFailure(got) {
		// The cluster may reject a name that the decision would not read back. If it has stored the event nonetheless, the
		// repetition differs from the reference.
		s.tracef("%s: %s", d.ID, got)
		s.report.count("decisions rejected for a missing pin")
		d = s.deployments[1]
		got = d.do(ctx, c)
	}
	want := s.deployments[0].do(ctx, c)
	if c.Kind == bank.Withdrawn && want == app.OK {
		s.rewards++
	}
	text, err := json.Marshal(c)
	s.must("describe the command", err)
	s.judge(fmt.Sprintf("%s by %s", text, d.ID), got, want)
}
