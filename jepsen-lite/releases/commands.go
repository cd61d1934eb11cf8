package main

import (
	"context"
	"fmt"

	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

func (s *script) append(ctx context.Context, stream string, kind bank.Kind, amount int) {
	s.do(ctx, app.Command{Op: app.Append, Stream: stream, Kind: kind, Amount: amount})
}

// command performs the next business command of the script.
func (s *script) command(ctx context.Context) {
	account := fmt.Sprint(s.prefix, "account-", 1+s.random.IntN(2))
	amount := 1 + s.random.IntN(60)
	switch s.random.IntN(12) {
	case 0, 1:
		s.append(ctx, account, bank.Deposited, amount)
	case 2, 3:
		s.append(ctx, account, bank.Withdrawn, amount)
	case 4:
		s.append(ctx, account, bank.Pick(s.random, bank.Frozen, bank.Thawed, bank.Thawed), amount)
	case 5:
		s.append(ctx, account, bank.Scanned, amount)
	case 6:
		s.append(ctx, s.prefix+"ledger-1", bank.Booked, amount)
	case 7:
		s.refund(ctx, account)
	case 8:
		s.do(ctx, app.Command{Op: app.Read, Stream: account})
	case 9:
		s.place(ctx)
	case 10:
		s.pay(ctx)
	case 11:
		s.closeAccount(ctx, amount)
	}
}

// probe performs a command that fills the time of a release. The number of probes depends on timing, so they leave the
// accounts of the other commands alone.
func (s *script) probe(ctx context.Context) {
	switch s.jitter.IntN(8) {
	case 0, 1:
		s.append(ctx, s.prefix+"account-frozen", bank.Withdrawn, 1)
	case 2, 3:
		s.append(ctx, s.prefix+"account-poor", bank.Withdrawn, 6)
	case 4:
		s.append(ctx, s.prefix+"account-busy", bank.Pick(s.jitter, bank.Deposited, bank.Deposited, bank.Withdrawn), 3)
	case 5:
		s.do(ctx, app.Command{Op: app.List})
	case 6:
		s.do(ctx, app.Command{Op: app.Read, Stream: s.prefix + "account-frozen"})
	case 7:
		s.compareRows(ctx, bank.Pick(s.jitter, "totals", "freezes"))
	}
}

// refund requests the same refund twice, of which the second must have no effect.
func (s *script) refund(ctx context.Context, account string) {
	c := app.Command{
		Op:     app.Refund,
		Stream: account,
		Kind:   bank.Refunded,
		Amount: 1 + s.random.IntN(20),
		Query:  s.oneIn(2),
		Cached: s.oneIn(2),
	}
	s.do(ctx, c)
	s.do(ctx, c)
}

// closeAccount deletes a stream that a total counts, if the history has such deletions.
func (s *script) closeAccount(ctx context.Context, amount int) {
	if !s.history.deletedAccounts {
		return
	}
	stream := s.fresh("account-closed")
	s.do(ctx, app.Command{Op: app.Append, Stream: stream, Kind: bank.Deposited, Amount: amount, Note: bank.Pick(s.random, 0, wipedNote)})
	s.delete(ctx, stream, 0)
}

// schedule sets a timer that is due during the next release, or soon after it. The guard rejects some of the amounts.
func (s *script) schedule(ctx context.Context) {
	c := app.Command{Op: app.Schedule, Stream: s.prefix + "fee-1", Kind: bank.FeeDue, Key: s.fresh("timer")}
	c.Amount = 1 + s.random.IntN(60)
	c.Delay = 100 + s.random.IntN(2500)
	omit := bank.Pick(s.random, "note", "currency")
	switch {
	case !s.history.sparseTimers || s.isBeforeUpgrade():
	case !s.definitions.HasSchema(bank.FeeDue):
		c.Omit = omit
	case !s.definitions.Converts(bank.FeeDue):
		c.Omit = "note" // the schema does not require it, and no upcast reads it yet
	}
	s.do(ctx, c)
	s.timers = append(s.timers, c.Key+"/0")
}
