package workload

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// Erasure is the name of the workload that erases events.
const Erasure = "erasure"

const (
	personCategory = "person"
	// personSteps is the number of steps after which the clients write about other persons.
	personSteps = 100
	// eraseEvery is the average number of steps for one erasure. Each erasure makes the nodes
	// rebuild projections, one of them over all events of the run.
	eraseEvery = 40
)

// Both projections of the workload have texts in their rows. One accepts only a limited number of
// events for a person; events that are erased no longer count.
const (
	personNames = `{
		"match": {"category": "person"},
		"init": {"n": 0},
		"when": {"Named": "{'n': state.n + 1, 'name': event.data.name}"}
	}`
	personTags = `{
		"match": {"category": "person"},
		"key": "event.tags[0]",
		"init": {"n": 0, "names": {}},
		"when": {"Named": "{'n': state.n + 1, 'names': {event.stream: event.data.name}}"},
		"guards": {"Named": [{"rule": "state.n < 30", "message": "enough was said"}]}
	}`
)

// TextPrefix starts the marker of every event about a person.
const TextPrefix = "nomen-"

// Text returns the unique marker of the event with the given ID.
func Text(id string) string {
	sum := sha256.Sum256([]byte(id))
	return TextPrefix + hex.EncodeToString(sum[:16])
}

var personProjections = projections{{"person-names", personNames}, {"person-tags", personTags}}

// person returns the stream and the tag of a current or recent person. Two streams share a tag.
func (a *Actor) person() (stream, tag string) {
	round := a.group.next() / personSteps
	round -= min(round, a.rng.IntN(2))
	n := a.rng.IntN(6)
	return fmt.Sprintf("%s-%d-%d", personCategory, round, n), fmt.Sprintf("person:%d-%d", round, n/2)
}

// stepErasure appends an event about a person, reads, or erases.
func (a *Actor) stepErasure(ctx context.Context) {
	if a.open != nil { // also if it was erased meanwhile
		if _, outcome := a.Append(ctx, a.AnyNode(), *a.open); outcome != history.Unknown {
			a.open = nil
		}
		return
	}
	stream, tag := a.person()
	switch n := a.rng.IntN(eraseEvery); {
	case n == 0:
		a.forget(ctx, stream, tag)
	case n < 8:
		a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000, Raw: a.rng.IntN(2) == 0})
	case n < 16:
		r := history.StateRead{Projection: "person-names", Key: stream}
		if n < 12 {
			r.Projection, r.Key = "person-tags", tag
		}
		if a.rng.IntN(2) == 0 {
			a.chooseHistory(&r)
		}
		a.readState(ctx, a.AnyNode(), r)
	default:
		request := event.Append{}
		for range 1 + a.rng.IntN(2) {
			e := a.Event(stream, "Named", 0, 0)
			e.Tags = []string{tag}
			e.Data = fmt.Appendf(nil, `{"n":%d,"amount":0,"name":"%s","ballast":"%0*d"}`, a.made, Text(e.ID), ballast, 0)
			e.Meta = fmt.Appendf(nil, `{"by":"%s"}`, Text(e.ID))
			request.Events = append(request.Events, e)
		}
		result, outcome := a.Append(ctx, a.AnyNode(), request)
		if outcome == history.OK {
			a.last = result.First
		}
		if outcome == history.Unknown || a.rng.IntN(10) == 0 { // like a client that lost the response
			a.open = &request
		}
	}
}

// forget erases the events of a person or a stream, or one event, and then reads them at other
// nodes.
func (a *Actor) forget(ctx context.Context, stream, tag string) {
	a.made++
	request := history.Erase{Reason: fmt.Sprintf("request %d-%d", a.number, a.made)}
	switch n := a.rng.IntN(5); {
	case n < 2:
		request.Tag = tag
	case n < 4 || a.last == 0:
		request.Stream = stream
	default:
		request.Positions = []uint64{a.last}
	}
	if !a.Erase(ctx, a.AnyNode(), &request) {
		return
	}
	a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000})
	a.readState(ctx, a.AnyNode(), history.StateRead{Projection: "person-names", Key: stream})
	a.readState(ctx, a.AnyNode(), history.StateRead{Projection: "person-tags", Key: tag, Local: true, MinPosition: request.Position})
	a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000, Local: true, MinPosition: request.Position})
}

// Erase erases payloads and records the result.
func (a *Actor) Erase(ctx context.Context, node int, request *history.Erase) (done bool) {
	op := a.begin(node)
	result, err := a.of.clients[node].Erase(ctx, client.ErasureRequest{
		Positions: slices.Clone(request.Positions), Stream: request.Stream, Tag: request.Tag, Reason: request.Reason,
	})
	request.Position = result.Position
	op.Erase = request
	a.end(op, err)
	if err != nil {
		return false
	}
	a.of.hide(request.Position)
	return true
}
