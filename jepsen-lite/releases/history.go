package main

import (
	"context"

	"cairn/client"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// history lists what makes a script's log hard to convert. Each entry justifies some refusals, so each is rare.
type history struct {
	deletedAccounts bool // a total counts deleted streams
	truncatedLedger bool // a row counts the truncated events of its own stream
	legacyDeposits  bool // an event precedes its first schema, and violates it
	legacyBookings  bool // likewise, but no guard reads it
	sparseTimers    bool // timers hold events that lack a field
}

// wipedNote is the length of a note that makes a deleted event worth wiping.
const wipedNote = 600

// begin releases the first definitions in both clusters, deploys the original code, and appends events of every kind.
func (s *script) begin(ctx context.Context) {
	rarity := 5
	if s.relic {
		rarity = 2
	}
	s.history = history{s.oneIn(rarity), s.oneIn(3), s.oneIn(rarity), s.oneIn(rarity), s.oneIn(3)}
	s.tracef("history: %+v", s.history)
	schemaless := map[bank.Kind]bool{bank.Scanned: true, bank.Deposited: s.history.legacyDeposits, bank.Booked: s.history.legacyBookings}
	var withSchema []bank.Kind
	for _, kind := range bank.Kinds {
		if s.oneIn(3) && !schemaless[kind] {
			withSchema = append(withSchema, kind)
		}
	}
	s.definitions = bank.New(s.prefix, s.random, withSchema)
	folder := s.write(s.definitions.Files())
	s.compare("release the first definitions", func(c *cluster) (string, error) {
		_, err := c.cli(ctx, folder, s.definitions.Apply().Args...)
		return app.OK, err
	})
	original := s.definitions.Code()
	clear(original.Pins)
	s.deploy(ctx, s.reference, original, nil, "go")
	s.deploy(ctx, s.subject, original, nil, app.Languages...)

	for _, c := range s.firstEvents() {
		c.Op = app.Append
		c.Stream = s.prefix + c.Stream
		s.do(ctx, c)
	}
	s.refund(ctx, s.prefix+"account-1")
}

func (s *script) firstEvents() []app.Command {
	events := []app.Command{
		{Stream: "account-1", Kind: bank.Deposited, Amount: 100},
		{Stream: "account-1", Kind: bank.Withdrawn, Amount: 30},
		{Stream: "account-2", Kind: bank.Deposited, Amount: 40},
		{Stream: "account-2", Kind: bank.Scanned, Amount: 1},
		{Stream: "account-frozen", Kind: bank.Deposited, Amount: 500},
		{Stream: "account-frozen", Kind: bank.Frozen, Amount: 1},
		{Stream: "account-poor", Kind: bank.Deposited, Amount: 5},
		{Stream: "account-closed", Kind: bank.Deposited, Amount: 100, Note: wipedNote},
		{Stream: "ledger-1", Kind: bank.Booked, Amount: 100, Note: wipedNote},
		{Stream: "ledger-1", Kind: bank.Booked, Amount: -30},
		{Stream: "fee-1", Kind: bank.FeeDue, Amount: 2},
	}
	if s.history.legacyDeposits {
		events = append(events, app.Command{Stream: "account-2", Kind: bank.Deposited, Amount: 5, Omit: "currency"})
	}
	if s.history.legacyBookings {
		events = append(events, app.Command{Stream: "ledger-1", Kind: bank.Booked, Amount: 5, Omit: "currency"})
	}
	return events
}

// deleteHistory makes the deletions that are wiped before the first release.
func (s *script) deleteHistory(ctx context.Context) {
	if s.history.deletedAccounts {
		s.delete(ctx, s.prefix+"account-closed", 0)
	}
	if s.history.truncatedLedger {
		s.delete(ctx, s.prefix+"ledger-1", 2)
	}
}

func (s *script) delete(ctx context.Context, stream string, before uint64) {
	s.compare("delete from "+stream, func(c *cluster) (string, error) {
		_, err := c.client.Delete(ctx, stream, client.DeleteOptions{Before: before})
		return app.OK, err
	})
}

func (s *script) erase(ctx context.Context, stream string) {
	s.compare("erase "+stream, func(c *cluster) (string, error) {
		_, err := c.client.Erase(ctx, client.ErasureRequest{Stream: stream, Reason: "release checker"})
		return app.OK, err
	})
}
