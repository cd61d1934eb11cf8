package workload

import (
	"context"
	"fmt"
	"time"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// appendsOfAStream limits the appends per stream, because the cost of checking linearizability grows quickly with their number.
const appendsOfAStream = 60

// crowd is the number of streams to which the workload append writes at a time.
const crowd = 5

// ballast is the default padding of an event, in bytes.
const ballast = 120

// stepAppend reads one of the current streams or appends to it, mostly on the condition that its
// version is the last known one.
func (a *Actor) stepAppend(ctx context.Context) {
	round := a.group.next() / (crowd * appendsOfAStream)
	stream := a.Name("append-%d-%d", round, a.rng.IntN(crowd))
	node := a.AnyNode()
	if a.rng.IntN(10) < 4 {
		a.Read(ctx, node, history.Read{Stream: stream, Limit: 1000})
		return
	}
	request := event.Append{}
	for range 1 + a.rng.IntN(3) {
		request.Events = append(request.Events, a.Event(stream, "Noted", 0, ballast))
	}
	if a.rng.IntN(10) < 7 {
		request.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: a.known[stream]}}
	}
	if _, outcome := a.Append(ctx, node, request); outcome == history.Refused && a.rng.IntN(2) == 0 {
		a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000})
	}
}

const (
	accounts = 12
	payment  = 1000
)

func account(i int) string { return fmt.Sprintf("transfer-%d", i) }

// payIn pays the starting balance into every account.
func (a *Actor) payIn(ctx context.Context) error {
	for i := range accounts {
		request := event.Append{
			Events:     []event.Event{a.Event(account(i), "PaidIn", payment, 0)},
			Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: account(i)}},
		}
		for deadline := time.Now().Add(20 * time.Second); ; {
			_, outcome := a.Append(ctx, a.AnyNode(), request)
			if outcome == history.OK {
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("nothing could be paid into %s", account(i))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return nil
}

// stepTransfer moves money between two accounts on the condition that neither has changed since it
// was read. No account is ever overdrawn.
func (a *Actor) stepTransfer(ctx context.Context) {
	from := a.rng.IntN(accounts)
	to := (from + 1 + a.rng.IntN(accounts-1)) % accounts
	node := a.AnyNode()
	balance, fromVersion, ok := a.balance(ctx, node, from)
	if !ok {
		return
	}
	_, toVersion, ok := a.balance(ctx, node, to)
	if !ok {
		return
	}
	sum := 1 + a.rng.Int64N(300)
	if sum > balance {
		return
	}
	a.Append(ctx, a.AnyNode(), event.Append{
		Events: []event.Event{a.Event(account(from), "Left", -sum, 0), a.Event(account(to), "Arrived", sum, 0)},
		Conditions: []event.Condition{
			{Kind: event.StreamAtVersion, Stream: account(from), Version: fromVersion},
			{Kind: event.StreamAtVersion, Stream: account(to), Version: toVersion},
		},
	})
}

// balance reads the new events of an account and returns its balance.
func (a *Actor) balance(ctx context.Context, node, number int) (sum int64, version uint64, ok bool) {
	s := &a.accounts[number]
	events, ok := a.Read(ctx, node, history.Read{Stream: account(number), After: s.version, Limit: 1000})
	for _, e := range events {
		s.sum += e.Amount
		s.version = e.Version
	}
	return s.sum, s.version, ok
}

// statement is a client's knowledge of an account.
type statement struct {
	sum     int64
	version uint64
}

// stepUnique tries to take a name for which other clients compete.
func (a *Actor) stepUnique(ctx context.Context) {
	name := a.Name("name:%d", a.group.next()/4)
	taken := a.Event(a.Name("unique-%d", a.number), "NameTaken", 0, ballast)
	taken.Tags = []string{name}
	a.Append(ctx, a.AnyNode(), event.Append{
		Events: []event.Event{taken},
		Conditions: []event.Condition{{
			Kind: event.NoMatch, Query: event.Query{Category: a.of.opts.Scope.Filter().Category, Items: []event.QueryItem{{Tags: []string{name}}}},
		}},
	})
}

// stepRetry sends a new append, or retries one whose outcome is unknown.
func (a *Actor) stepRetry(ctx context.Context) {
	if a.open == nil {
		stream := a.Name("retry-%d-%d", a.number, a.made/appendsOfAStream)
		request := event.Append{Events: []event.Event{a.Event(stream, "Tried", 0, ballast)}}
		if a.rng.IntN(2) == 0 {
			request.Events = append(request.Events, a.Event(stream+"-too", "Tried", 0, ballast))
		}
		if a.rng.IntN(2) == 0 { // no other client writes to this stream, and a retry must not be refused because of its own events
			request.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: a.known[stream]}}
		}
		a.open = &request
	}
	_, outcome := a.Append(ctx, a.AnyNode(), *a.open)
	// Repeat some acknowledged appends, as a client that lost the response would.
	if outcome == history.OK && a.rng.IntN(4) != 0 {
		a.open = nil
	}
}

// stepReadback appends, and reads the result at another node as of its position.
func (a *Actor) stepReadback(ctx context.Context) {
	node := a.AnyNode()
	request := event.Append{Events: []event.Event{a.Event(a.Name("readback-%d-%d", a.number, a.made/appendsOfAStream), "Written", 0, ballast)}}
	result, outcome := a.Append(ctx, node, request)
	if outcome != history.OK {
		return
	}
	other := (node + 1 + a.rng.IntN(max(1, len(a.of.clients)-1))) % len(a.of.clients) // one address may be a proxy
	a.Read(ctx, other, history.Read{Stream: request.Events[0].Stream, Local: true, MinPosition: result.Last, Limit: 1000})
	// It also reads the end of the whole log, at any node.
	a.Read(ctx, a.AnyNode(), history.Read{After: max(result.Last, 20) - 20, Limit: 100, Local: a.rng.IntN(2) == 0})
}

// stepBig sends an event or an append of the largest allowed size.
func (a *Actor) stepBig(ctx context.Context) {
	stream := fmt.Sprintf("big-%d", a.made/appendsOfAStream)
	request := event.Append{}
	switch a.rng.IntN(3) {
	case 0: // one event
		request.Events = []event.Event{a.Event(stream, "Large", 0, 1<<20-200)}
	case 1: // two of nearly that size
		request.Events = []event.Event{a.Event(stream, "Large", 0, 1<<20-1000), a.Event(stream, "Large", 0, 1<<20-1000)}
	default: // very many
		for range 2000 {
			request.Events = append(request.Events, a.Event(stream, "Small", 0, 10))
		}
	}
	a.Append(ctx, a.AnyNode(), request)
}

// stepStreams begins a new stream.
func (a *Actor) stepStreams(ctx context.Context) {
	stream := fmt.Sprintf("streams-%d-%d", a.number, a.made)
	e := a.Event(stream, "Begun", 0, ballast)
	e.Tags = []string{"streams", fmt.Sprintf("kind:%d", a.rng.IntN(5))}
	a.Append(ctx, a.AnyNode(), event.Append{
		Events:     []event.Event{e},
		Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: stream}},
	})
}
