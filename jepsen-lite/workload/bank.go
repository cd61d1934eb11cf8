package workload

import (
	"context"
	"fmt"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

const (
	bankCategory   = "bank"
	bankProjection = "bank"
	bankAccounts   = 8
)

// bankDefinition keeps every account at 0 or above.
const bankDefinition = `{
	"match": {"category": "bank"},
	"init": {"balance": 0, "moves": 0},
	"when": {"*": "{'balance': state.balance + event.data.amount, 'moves': state.moves + 1}"},
	"guards": {"Withdrawn": [{"rule": "state.balance + event.data.amount >= 0", "message": "insufficient funds"}]}
}`

func bankAccount(i int) string { return fmt.Sprintf("%s-%d", bankCategory, i) }

var bankProjections = projections{{bankProjection, bankDefinition}}

// stepBank moves money without reading the balance and without a condition. Only the guard prevents
// debts.
func (a *Actor) stepBank(ctx context.Context) {
	if a.open != nil { // send it again with the same ids until the outcome is known
		if _, outcome := a.Append(ctx, a.AnyNode(), *a.open); outcome != history.Unknown {
			a.open = nil
		}
		return
	}
	from := a.rng.IntN(bankAccounts)
	to := (from + 1 + a.rng.IntN(bankAccounts-1)) % bankAccounts
	sum := 1 + a.rng.Int64N(100)
	var events []event.Event
	switch n := a.rng.IntN(20); {
	case n < 5:
		events = []event.Event{a.Event(bankAccount(to), "Deposited", sum, ballast)}
	case n < 11:
		events = []event.Event{a.Event(bankAccount(from), "Withdrawn", -sum, ballast)}
	case n < 16:
		events = []event.Event{a.Event(bankAccount(from), "Withdrawn", -sum, 0), a.Event(bankAccount(to), "Deposited", sum, 0)}
	case n < 17: // withdraw money that the same append deposits
		events = []event.Event{a.Event(bankAccount(from), "Deposited", sum, 0), a.Event(bankAccount(from), "Withdrawn", -2*sum, 0)}
	case n < 18: // the second event can't be folded, so the first must be refused too
		events = []event.Event{a.Event(bankAccount(to), "Deposited", sum, 0), a.text(bankAccount(from), "Deposited")}
	default:
		a.readState(ctx, a.AnyNode(), history.StateRead{Projection: bankProjection, Key: bankAccount(to)})
		return
	}
	what := event.Append{Events: events}
	if _, outcome := a.Append(ctx, a.AnyNode(), what); outcome == history.Unknown && a.rng.IntN(2) == 0 {
		a.open = &what
	}
}

// text returns an event whose amount is a string instead of a number.
func (a *Actor) text(stream, typ string) event.Event {
	e := a.Event(stream, typ, 0, 0)
	e.Data = fmt.Appendf(nil, `{"n":%d,"amount":"much"}`, a.made)
	return e
}
