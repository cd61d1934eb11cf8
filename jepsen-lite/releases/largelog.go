package main

import (
	"context"
	"fmt"

	"cairn/event"
	"cairn/jepsen-lite/releases/bank"
)

const (
	largeLogAccounts = 300
	eventsPerAccount = 1000
)

// largeLog is the scenario that registers an upcast which fails for one event in the middle of a log that is too large
// for a dry run. The account of that event must keep working, and the corrected schema must be accepted.
type largeLog struct{ *journal }

func (l largeLog) begin(ctx context.Context) {
	// The client has no pins, so the projection follows the latest schema version.
	const definition = `{"match": {"category": "%[1]saccount"}, "init": {"balance": 0},
		"when": {"%[1]sDeposited": "{'balance': state.balance + event.data.amount}"},
		"guards": {"%[1]sDeposited": [{"rule": "event.data.amount > 0"}]}}`
	c := l.subject.client
	_, err := c.RegisterSchema(ctx, l.prefix+"Deposited", 1, []byte(`{"schema": {"type": "object"}}`))
	l.must("register the first schema", err)
	defined, err := c.DefineProjection(ctx, l.prefix+"accounts", fmt.Appendf(nil, definition, l.prefix))
	l.must("define the projection", err)
	l.must("build the projection", c.WaitLive(ctx, l.prefix+"accounts", defined.Generation, nil))
}

func (l largeLog) deleteHistory(context.Context) {}
func (l largeLog) stop(context.Context)          {}

func (l largeLog) play(ctx context.Context) {
	const complete = `{"amount": 1, "note": "n"}`
	victim := largeLogAccounts/3 + l.random.IntN(largeLogAccounts/3)
	for account := range largeLogAccounts {
		l.deposit(ctx, account, eventsPerAccount, complete)
		if account == victim {
			l.deposit(ctx, account, 1, `{"amount": 1}`)
		}
	}
	err := l.put(ctx, "data.note")
	l.deposit(ctx, victim, 1, complete)
	if err == nil {
		l.failf("an upcast was accepted, although it fails for an event of a guarded projection")
	}
	if l.failed() {
		return
	}
	if err := l.put(ctx, "data.?note.orValue('')"); err != nil {
		l.report.count(countOrdinaryRefused)
		l.failf("the corrected upcast was refused: %v", err)
		return
	}
	l.report.count(countOrdinaryAccepted)
	l.deposit(ctx, victim, 1, complete)
}

func (l largeLog) deposit(ctx context.Context, account, count int, data string) {
	if l.failed() {
		return
	}
	events := make([]event.Event, count)
	for i := range events {
		events[i] = event.Event{Type: l.prefix + "Deposited", Data: []byte(data)}
	}
	stream := fmt.Sprint(l.prefix, "account-", account)
	_, err := l.subject.client.Append(ctx, stream, events)
	l.must("deposit to "+stream, err)
}

// put registers a second schema version, which computes the field memo with an expression.
func (l largeLog) put(ctx context.Context, memo string) error {
	type object = map[string]any
	l.announce("an upcast that reads %s (schema put)", memo)
	folder := l.write(bank.Files{"2.json": object{
		"schema":   object{"type": "object"},
		"upcast":   "{'amount': data.amount, 'memo': " + memo + "}",
		"downcast": "{'amount': data.amount, 'note': data.memo}",
		"unnamed":  1,
		"examples": []object{{"old": object{"amount": 1, "note": "n"}, "new": object{"amount": 1, "memo": "n"}}},
	}})
	return l.cli(ctx, folder, "schema", "put", l.prefix+"Deposited", "2", "-f", "2.json")
}
