package main

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/launch"
	"cairn/jepsen-lite/releases/bank"
)

// upgrade makes releases on the older nodes, and replaces these one by one. No stage may change a row on any node.
func (b *batch) upgrade(ctx context.Context) error {
	b.each(func(s *script) { s.beforeUpgrade(ctx) })
	b.subject.programs = b.current
	b.upgraded = true
	for i := range b.nodes {
		// A killed node replays its log with the new code, whereas a stopped one loads its saved state.
		signal := []os.Signal{os.Kill, syscall.SIGTERM}[(i+b.journals[0].seed/batchSize)%2]
		if err := b.subject.restart(ctx, i, signal); err != nil {
			return err
		}
	}
	b.each(func(s *script) { s.compareKeptRows(ctx, "replacing the nodes") })
	if err := launch.Await(ctx, patience, 200*time.Millisecond, b.subject.client.Upgrade); err != nil {
		return fmt.Errorf("raise the cluster version: %w", err)
	}
	if err := b.readVersion(ctx); err != nil {
		return err
	}
	b.each(func(s *script) { s.compareKeptRows(ctx, "raising the cluster version") })
	return nil
}

// isBeforeUpgrade reports whether the subject still runs the older release.
func (b *batch) isBeforeUpgrade() bool { return b.upgradeFrom != "" && !b.upgraded }

// beforeUpgrade renames and upcasts types, and records the resulting rows.
func (s *script) beforeUpgrade(ctx context.Context) {
	// These are the types that release 0.7 changes correctly, one definition at a time.
	renamed := []bank.Kind{bank.Frozen, bank.Thawed, bank.Placed, bank.Paid, bank.FeeDue}
	if !s.history.deletedAccounts && !s.history.legacyDeposits {
		renamed = append(renamed, bank.Deposited, bank.Deposited)
	}
	if !s.history.truncatedLedger && !s.history.legacyBookings {
		renamed = append(renamed, bank.Booked)
	}
	converted := append([]bank.Kind{bank.Refunded, bank.Charged, bank.Withdrawn}, renamed...)
	if s.relic {
		renamed = []bank.Kind{bank.Deposited, bank.Withdrawn, bank.Refunded, bank.Booked}
		converted = []bank.Kind{bank.Deposited, bank.Booked}
	}
	renames := bank.Options{Changes: []bank.Change{bank.Rename, bank.Chain}, Kinds: renamed, Stepwise: true}
	upcasts := bank.Options{Changes: []bank.Change{bank.Unit, bank.Move}, Kinds: converted, Stepwise: true}
	for _, o := range []bank.Options{bank.Pick(s.random, renames, upcasts), renames, upcasts} {
		s.round(ctx, o)
	}
	s.awaitTimers(ctx)
	rows, err := s.rows(ctx, s.subject.client, bank.Projections...)
	s.must("read the rows before the upgrade", err)
	s.keptRows = rows
}

func (s *script) compareKeptRows(ctx context.Context, stage string) {
	s.compareNodes(ctx, "rows after "+stage, s.keptRows)
	s.report.count("upgrade stages with rows compared")
}

// refold makes the upgraded nodes recompute rows of the older release, by appending events to them and erasing these.
func (s *script) refold(ctx context.Context) {
	tag := s.fresh("refold:")
	for _, e := range []event.Event{
		{Stream: s.prefix + "ledger-1", Type: s.prefix + string(bank.Booked)},
		{Stream: s.prefix + "account-1", Type: s.prefix + string(bank.Deposited)},
	} {
		e.Tags = []string{tag}
		e.Data = []byte(`{"amount":1,"currency":"EUR","note":""}`)
		_, err := s.subject.client.Append(ctx, e.Stream, []event.Event{e})
		s.must("append after the upgrade", err)
	}
	_, err := s.subject.client.Erase(ctx, client.ErasureRequest{Tag: tag, Reason: "release checker"})
	s.must("erase after the upgrade", err)
	s.compareKeptRows(ctx, "a refold")
}
