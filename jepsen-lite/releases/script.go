package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// weightedKinds favours the types on which most rules depend.
var weightedKinds = slices.Concat(bank.Kinds, []bank.Kind{bank.Deposited, bank.Deposited, bank.Withdrawn, bank.Booked, bank.Refunded, bank.Paid})

// script runs the commands of one seed on both clusters in lockstep. After its first violation, it skips all further
// commands. One goroutine at a time owns it.
type script struct {
	*batch
	seed   int
	prefix string
	// A relic is an additional script that provokes the faults of the older release before an upgrade. Its results may be
	// wrong, but the upgrade must keep its rows.
	relic bool

	random *rand.Rand // determines the history, the commands and the releases
	jitter *rand.Rand // makes the choices whose number depends on timing

	history     history
	definitions *bank.Definitions // active in the subject
	deployments []*deployment     // the first one is the reference's, and the second the subject's original code
	serial      int               // the last number used in a name
	appends     int               // the last idempotency key

	orders   []order  // workflows whose outcome has not been compared yet
	timers   []string // IDs of timers, likewise
	rewards  uint64   // number of accepted withdrawals
	keptRows string   // the rows before the upgrade

	released  []string // summaries of the releases so far
	releasing bool     // the CLI is running
	trace     bytes.Buffer
	violation string
}

func newScript(b *batch, seed int, relic bool) *script {
	s := &script{batch: b, seed: seed, prefix: fmt.Sprintf("s%d_", seed), relic: relic}
	s.random = rand.New(rand.NewPCG(uint64(seed), 1))
	s.jitter = rand.New(rand.NewPCG(uint64(seed), 2))
	if relic {
		s.prefix = fmt.Sprintf("relic%d_", seed)
	}
	return s
}

func (s *script) oneIn(n int) bool { return s.random.IntN(n) == 0 }

// fresh returns a name that the script has not used yet.
func (s *script) fresh(base string) string {
	s.serial++
	return fmt.Sprint(s.prefix, base, s.serial)
}

func (s *script) tracef(format string, args ...any) {
	fmt.Fprintf(&s.trace, "%s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (s *script) failed() bool { return s.violation != "" }

func (s *script) failf(format string, args ...any) {
	if s.failed() {
		return
	}
	when := "after"
	if s.releasing {
		when = "during the last of"
	}
	s.violation = fmt.Sprintf("%s\n    %s these releases: %s", fmt.Sprintf(format, args...), when, strings.Join(s.released, "; "))
	s.tracef("VIOLATION: %s", s.violation)
}

func (s *script) must(what string, err error) {
	if err != nil {
		s.failf("%s: %v", what, err)
	}
}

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
