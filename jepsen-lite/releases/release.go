package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// interruption is what happens at a random moment of a release.
type interruption string

const (
	none     interruption = "none"
	killCLI  interruption = "kill"
	transfer interruption = "transfer"
	crash    interruption = "crash" // of the leader
	erasure  interruption = "erasure"
)

// A leader change also interrupts the releases of other seeds, so it is drawn less often.
var interruptions = []interruption{none, none, none, none, none, killCLI, killCLI, killCLI, killCLI, erasure, erasure, erasure, transfer, transfer, crash}

var errKilled = errors.New("the CLI was killed")

// commandsPerRelease is the number of scripted commands that a release overlaps with, if it lasts long enough.
const commandsPerRelease = 10

func (s *script) releaseOptions() bank.Options {
	// Prefer the types that have changed before, because running code is pinned to their intermediate versions.
	changed := slices.DeleteFunc(slices.Clone(s.kinds), func(kind bank.Kind) bool { return !s.definitions.HasChanged(kind) })
	return bank.Options{
		Changes:  s.changes,
		Kinds:    slices.Concat(s.kinds, changed, changed),
		Stepwise: s.oneIn(4),
		Atomic:   s.version >= atomicReleases,
		Pinned:   s.version >= pinnedProjections,
	}
}

// round makes one release while the application is in use, and then deploys code for it.
func (s *script) round(ctx context.Context, o bank.Options) {
	if s.failed() {
		return
	}
	before := s.definitions
	release := before.Release(s.random, o)
	if len(release.Steps) == 0 {
		return
	}
	s.retireMismatched(ctx, release.Steps[len(release.Steps)-1].After)
	s.place(ctx)
	r := &rollout{script: s, commands: commandsPerRelease}
	outcome := r.perform(ctx, release)
	if s.failed() {
		return
	}
	if s.isBeforeUpgrade() {
		outcome += " before the upgrade"
	}
	s.report.count(outcome)
	for range r.commands {
		s.command(ctx)
	}
	if s.definitions != before {
		s.deployLatest(ctx)
	}
	s.audit(ctx)
	if r.victim != "" {
		s.do(ctx, app.Command{Op: app.Read, Stream: r.victim})
	}
	s.closeOrders(ctx, len(s.orders)/2)
	// This leaves an SQL cache that later releases must not spoil. Release 0.7 cannot select by a new name.
	if s.oneIn(8) && !s.isBeforeUpgrade() {
		s.compareSQL(ctx)
	}
}

// rollout is one release in progress.
type rollout struct {
	*script
	commands int    // scripted commands that have yet to run
	victim   string // the stream to erase, if any
}

// perform returns countAccepted or countRefused.
func (r *rollout) perform(ctx context.Context, release bank.Release) string {
	interrupt := bank.Pick(r.random, r.interruptions...)
	if r.isBeforeUpgrade() {
		interrupt = none
	}
	planned := make([]interruption, len(release.Steps))
	planned[r.random.IntN(len(planned))] = interrupt
	if interrupt == erasure {
		r.victim = r.fresh("account-erased")
		r.append(ctx, r.victim, bank.Deposited, 7)
	}

	// Name all folders first, so that the names that commands use do not depend on timing.
	var folders []string
	for _, step := range release.Steps {
		folders = append(folders, r.write(step.After.Files()))
	}
	r.turns <- struct{}{}
	defer func() { <-r.turns }()
	r.schedule(ctx)
	r.announce("%s (%s, %s)", release.Summary, release.Steps[0].Args[0], interrupt)
	for i, step := range release.Steps {
		err := r.step(ctx, step, folders[i], planned[i])
		if err != nil && planned[i] == erasure {
			retryErr := r.step(ctx, step, folders[i], none)
			if retryErr == nil {
				r.failf("a release failed during an erasure, and succeeded without it: %v", err)
			}
		}
		if err != nil {
			r.released[len(r.released)-1] += " refused"
			if r.verbose && !r.failed() {
				r.report.printf("seed %d refused %s: %v", r.seed, release.Summary, err)
			}
			return countRefused
		}
		r.definitions = step.After
	}
	return countAccepted
}

// step runs one CLI command until it succeeds or is refused, and returns the refusal. A success must have activated all
// definitions, a refusal none, and an interrupted command either.
func (r *rollout) step(ctx context.Context, step bank.Step, folder string, interrupt interruption) error {
	for !r.failed() {
		failovers := r.subject.failovers.Load()
		cliErr := r.attempt(ctx, step, folder, interrupt)
		interrupt = none
		// The counter is odd while a leader change is in progress.
		lostLeader := failovers%2 == 1 || r.subject.failovers.Load() != failovers
		exit, exited := errors.AsType[*exec.ExitError](cliErr)
		switch {
		case cliErr == nil:
			r.requireCatalog(ctx, "the CLI succeeded, but the release is not active", step.After)
			return nil
		case errors.Is(cliErr, errKilled) || exited && lostLeader:
			r.requireCatalog(ctx, "an interrupted release is partly active", r.definitions, step.After)
			hasLeader := func() (bool, error) { return r.subject.failovers.Load()%2 == 0, nil }
			r.must("wait for the leader", await(ctx, "a leader", hasLeader))
		case exited && exit.Exited() && isRefusal(cliErr):
			r.requireCatalog(ctx, fmt.Sprintf("the CLI failed (%v), but changed definitions", cliErr), r.definitions)
			return cliErr
		default:
			r.must("release", cliErr)
		}
	}
	return errors.New(r.violation)
}

// isRefusal reports whether the CLI has failed for another reason than an internal error of its own or of a node.
func isRefusal(err error) bool {
	return !strings.Contains(err.Error(), "panic: ") && !strings.Contains(err.Error(), "see the node's log")
}

// attempt runs the CLI once, and business commands for as long as that takes.
func (r *rollout) attempt(ctx context.Context, step bank.Step, folder string, interrupt interruption) (cliErr error) {
	r.tracef("in %s: cairn %s", filepath.Base(folder), strings.Join(step.Args, " "))
	expected := max(time.Duration(r.lastTook.Load()), 100*time.Millisecond)
	delay := time.Duration(r.jitter.Float64() * float64(expected))
	begun := time.Now()
	running, stop := context.WithCancelCause(ctx)
	var background sync.WaitGroup
	var output string
	var strikeErr error
	background.Go(func() {
		output, cliErr = r.subject.cli(running, folder, append([]string{"-o", "text"}, step.Args...)...)
		stop(nil)
	})
	background.Go(func() {
		if sleep.For(running, delay) == nil {
			strikeErr = r.strike(ctx, interrupt, stop)
		}
	})
	r.releasing = true
	erasurePending := interrupt == erasure
	for running.Err() == nil && !r.failed() {
		switch {
		case erasurePending && time.Since(begun) >= delay:
			erasurePending = false
			r.erase(ctx, r.victim)
			r.report.count("interruptions: " + string(erasure))
		case r.commands > 0 && r.jitter.IntN(3) == 0:
			r.commands--
			r.command(ctx)
		default:
			r.probe(ctx)
		}
		// The pauses grow, so that a slow release does not starve itself of CPU time.
		_ = sleep.For(running, 2*time.Millisecond+time.Since(begun)/30) // the loop checks for the end
	}
	r.releasing = false
	if !errors.Is(context.Cause(running), errKilled) {
		r.lastTook.Store(int64(min(time.Since(begun), 2*expected)))
	}
	background.Wait()
	r.must("change the leader", strikeErr)
	r.tracef("the CLI ended with error %v and this output:\n%s", cliErr, output)
	if erasurePending {
		r.erase(ctx, r.victim)
	}
	return cliErr
}

// strike kills the CLI or changes the leader. It may run concurrently with the script.
func (b *batch) strike(ctx context.Context, interrupt interruption, stopCLI context.CancelCauseFunc) (err error) {
	struck := false
	switch interrupt {
	case killCLI:
		stopCLI(errKilled)
		struck = true
	case transfer, crash:
		struck, err = b.subject.changeLeader(ctx, interrupt == crash)
	}
	if struck {
		b.report.count("interruptions: " + string(interrupt))
	}
	return err
}
