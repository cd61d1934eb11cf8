package workload

import (
	"context"
	"fmt"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// Deletion is the name of the workload that deletes streams.
const Deletion = "deletion"

const (
	visitCategory = "visit"
	// visitSteps is the number of steps after which the clients write to other streams.
	visitSteps = 200
	visitors   = 4
	// lateRetries is how many appends a client remembers, to send one of them again much later.
	lateRetries = 30
)

// The first projection drops a stream's row on deletion, which resets its guard. The total keeps counting deleted events. The third
// projection is redefined repeatedly, and never sees events that were deleted before.
const (
	visitRows = `{
		"match": {"category": "visit"},
		"init": {"n": 0, "sum": 0},
		"when": {"Seen": "{'n': state.n + 1, 'sum': state.sum + event.data.amount}"},
		"guards": {"Seen": [{"rule": "state.n < 10", "message": "the visit was long enough"}]}
	}`
	visitTotal = `{
		"match": {"category": "visit"},
		"key": "'all'",
		"init": {"n": 0, "sum": 0},
		"when": {"Seen": "{'n': state.n + 1, 'sum': state.sum + event.data.amount}"}
	}`
	visitLaterName = "visit-later"
)

func visitLater(round int) string {
	return fmt.Sprintf(`{
		"match": {"category": "visit"},
		"key": "'all'",
		"init": {"round": %d, "n": 0},
		"when": {"Seen": "{'n': state.n + 1}"}
	}`, round)
}

var visitProjections = projections{{"visit-rows", visitRows}, {"visit-total", visitTotal}, {visitLaterName, visitLater(0)}, {"passing-total", passingTotal}}

// stepDeletion appends to a stream, reads it, or deletes it.
func (a *Actor) stepDeletion(ctx context.Context) {
	step := a.group.next()
	if step%visitSteps == 0 {
		_, _ = a.define(ctx, a.AnyNode(), visitLaterName, visitLater(step/visitSteps)) // the result is recorded
		return
	}
	stream := fmt.Sprintf("%s-%d-%d", visitCategory, step/visitSteps, a.rng.IntN(visitors))
	switch n := a.rng.IntN(40); {
	case n < 4:
		a.leave(ctx, stream)
	case n < 6:
		a.passBy(ctx)
	case n < 9 && len(a.late) > 0: // its stream may have been deleted and recreated
		a.Append(ctx, a.AnyNode(), a.late[a.rng.IntN(len(a.late))])
	case n < 14:
		a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000, Local: a.rng.IntN(4) == 0})
	case n < 18: // like an application that caches the stream's state
		a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, After: a.known[stream], Limit: 1000})
	case n < 22:
		r := history.StateRead{Projection: "visit-rows", Key: stream}
		if n < 20 {
			r.Projection, r.Key = []string{"visit-total", visitLaterName}[a.rng.IntN(2)], "all"
		}
		a.readState(ctx, a.AnyNode(), r)
	default:
		a.visit(ctx, stream)
	}
}

// visit appends unconditionally, with the last known version, or on the condition that no event has the stream's tag. Both conditions allow
// recreating a deleted stream.
func (a *Actor) visit(ctx context.Context, stream string) {
	request := event.Append{}
	for range 1 + a.rng.IntN(2) {
		e := a.Event(stream, "Seen", 1+a.rng.Int64N(9), ballast)
		e.Tags = []string{stream}
		request.Events = append(request.Events, e)
	}
	switch a.rng.IntN(4) {
	case 0:
		request.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: a.known[stream]}}
	case 1:
		request.Conditions = []event.Condition{{Kind: event.NoMatch, Query: event.Query{Items: []event.QueryItem{{Tags: []string{stream}}}}}}
	}
	if _, outcome := a.Append(ctx, a.AnyNode(), request); outcome == history.Refused {
		return
	}
	if len(a.late) < lateRetries {
		a.late = append(a.late, request)
	} else {
		a.late[a.rng.IntN(lateRetries)] = request
	}
}

// leave deletes a stream or its first versions, and then reads it at other nodes.
func (a *Actor) leave(ctx context.Context, stream string) {
	request := history.Delete{Stream: stream}
	if version := a.known[stream]; version > 1 && a.rng.IntN(3) == 0 {
		request.Before = 2 + a.rng.Uint64N(version-1)
	}
	if !a.Delete(ctx, a.AnyNode(), request) {
		return
	}
	if _, ok := a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000}); !ok {
		return
	}
	a.of.hide(a.asOf)
	a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000, Local: true, MinPosition: a.asOf})
	a.readState(ctx, a.AnyNode(), history.StateRead{Projection: "visit-rows", Key: stream, Local: true, MinPosition: a.asOf})
}
