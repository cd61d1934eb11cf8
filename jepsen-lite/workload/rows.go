package workload

import (
	"context"
	"fmt"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

const (
	rowCategory = "row"
	rowStreams  = 12
	rowGroups   = 6
	// changeEvery is the number of steps after which the changing projection is replaced. The
	// passing one is defined or deleted halfway between.
	changeEvery = 100
)

// The projections of the workload: by stream, where a row may be stopped; by tag; by a member of
// the data, with a guard; and by type, over all events of the run.
const (
	byStream = `{
	"match": {"category": "row"},
	"init": {"n": 0, "sum": 0},
	"when": {"Put": "{'n': state.n + 1, 'sum': state.sum + event.data.amount, 'id': event.id}", "Cleared": "{'n': state.n + 1, 'id': null}"}
}`
	byTag = `{
	"match": {"stream_prefix": "row-", "types": ["Put"]},
	"key": "size(event.tags) > 0 ? event.tags[0] : null",
	"init": {"count": 0, "streams": {}},
	"when": {"*": "{'count': state.count + 1, 'streams': {event.stream: event.version}}"}
}`
	byGroup = `{
	"match": {"stream_prefix": "row-g"},
	"key": "event.data.group",
	"init": {"sum": 0, "n": 0},
	"when": {"Put": "{'sum': state.sum + event.data.amount, 'n': state.n + 1}"},
	"guards": {"*": [{"rule": "state.sum + event.data.amount <= 500 && state.sum + event.data.amount >= -500", "message": "out of bounds"}]}
}`
	byType = `{"key": "event.type", "init": {"n": 0}, "when": {"*": "{'n': state.n + 1, 'at': event.position}"}}`
)

// changing returns the definition of the projection that is replaced again and again.
func changing(round int) string {
	return fmt.Sprintf(`{
	"match": {"category": "row", "types": ["Put"]},
	"key": "'%s:' + event.stream",
	"init": {"round": %d},
	"when": {"*": "has(state.%[3]s) ? {'%[3]s': state.%[3]s + 1} : {'%[3]s': 1}"}
}`, []string{"odd", "even"}[round%2], round, fmt.Sprintf("n%d", round%3))
}

const changingName = "row-changing"

// passing is a projection that is repeatedly defined and deleted. While it exists, its guard limits
// the sum of a stream. Without it the sum may exceed that limit.
const (
	passingName = "row-passing"
	passing     = `{
	"match": {"stream_prefix": "row-g"},
	"init": {"sum": 0},
	"when": {"Put": "{'sum': state.sum + event.data.amount}"},
	"guards": {"Put": [{"rule": "event.data.amount <= 0 || state.sum + event.data.amount <= 300", "message": "too much"}]}
}`
)

var rowProjections = projections{{"row-stream", byStream}, {"row-tag", byTag}, {"row-group", byGroup}, {"row-type", byType}, {changingName, changing(0)}}

// stepRows appends events for the projections, reads rows, or changes a definition.
func (a *Actor) stepRows(ctx context.Context) {
	n := a.group.next()
	switch n % (2 * changeEvery) {
	case 0, changeEvery:
		_, _ = a.define(ctx, a.AnyNode(), changingName, changing(n/changeEvery)) // the result is recorded
		return
	case changeEvery / 2:
		_, _ = a.define(ctx, a.AnyNode(), passingName, passing)
		return
	case changeEvery * 3 / 2:
		a.remove(ctx, a.AnyNode(), passingName)
		return
	}

	if a.rng.IntN(10) < 4 {
		a.readRows(ctx)
		return
	}
	events := a.rowEvents()
	result, outcome := a.Append(ctx, a.AnyNode(), event.Append{Events: events})
	if outcome != history.OK {
		return
	}
	a.last = result.Last
	a.moment = result.Time.UnixNano()
	if a.rng.IntN(3) == 0 {
		a.readOwn(ctx, events[0].Stream, &result)
	}
}

// rowEvents makes the events of one append.
func (a *Actor) rowEvents() []event.Event {
	kind := []string{"g", "f"}[a.rng.IntN(2)]
	var events []event.Event
	for range 1 + a.rng.IntN(3) {
		stream := fmt.Sprintf("%s-%s%d", rowCategory, kind, a.rng.IntN(rowStreams))
		typ := "Put"
		if kind == "f" && a.rng.IntN(8) == 0 {
			typ = "Cleared"
		}
		e := a.Event(stream, typ, 0, 0)
		e.Data = fmt.Appendf(nil, `{"n":%d,"amount":%d,"group":"group-%d","ballast":"%0*d"}`, a.made, a.rng.Int64N(200)-90, a.rng.IntN(rowGroups), ballast, 0)
		if a.rng.IntN(3) > 0 {
			e.Tags = []string{fmt.Sprintf("tag:%d", a.rng.IntN(rowGroups))}
		}
		events = append(events, e)
	}
	if kind == "f" && a.rng.IntN(30) == 0 { // a row that is stopped here
		stream := fmt.Sprintf("%s-f%d-bad", rowCategory, a.rng.IntN(3*rowStreams))
		events = append(events, a.Event(stream, "Put", 1, 0), a.text(stream, "Put"), a.Event(stream, "Put", 1, 0))
	}
	return events
}

// readOwn reads the row that an append has changed at another node: as it is now, or as of the
// version, time or position of the append.
func (a *Actor) readOwn(ctx context.Context, stream string, result *client.Result) {
	r := history.StateRead{Projection: "row-stream", Key: stream, Local: true, MinPosition: result.Last}
	switch a.rng.IntN(5) {
	case 0:
		r.AtVersion = result.Versions[stream]
	case 1:
		r.AtTime = result.Time.UnixNano()
	case 2:
		r.AtPosition = result.Last
	case 3:
		r.History = true
		r.After = result.First - 1
		r.Limit = 10
	}
	a.readState(ctx, a.AnyNode(), r)
}

// readRows reads one or several rows, as of now or an earlier point in time.
func (a *Actor) readRows(ctx context.Context) {
	var r history.StateRead
	switch a.rng.IntN(6) {
	case 0:
		r.Projection = "row-stream"
		r.Key = fmt.Sprintf("%s-%s%d", rowCategory, []string{"g", "f"}[a.rng.IntN(2)], a.rng.IntN(rowStreams))
	case 1:
		r.Projection = "row-tag"
		r.Key = fmt.Sprintf("tag:%d", a.rng.IntN(rowGroups))
	case 2:
		r.Projection = "row-group"
		r.Key = fmt.Sprintf("group-%d", a.rng.IntN(rowGroups))
	case 3:
		r.Projection = "row-type"
		r.Key = []string{"Put", "Cleared", "Noted"}[a.rng.IntN(3)]
	case 4:
		r.Projection = passingName
		r.Key = fmt.Sprintf("%s-g%d", rowCategory, a.rng.IntN(rowStreams))
	default:
		r.Projection = []string{changingName, passingName, "row-stream", "row-type"}[a.rng.IntN(4)]
		r.Limit = 5
		r.Prefix = []string{"", rowCategory + "-f"}[a.rng.IntN(2)]
	}

	r.Local = a.rng.IntN(4) == 0
	switch {
	case r.Key != "" && a.rng.IntN(2) == 0:
		a.chooseHistory(&r)
	case a.last > 0:
		a.chooseMoment(&r)
	}

	a.readState(ctx, a.AnyNode(), r)
}

// chooseHistory makes it a read of the row's history: of any part, or of the end, where an event
// that was just appended could be missing.
func (a *Actor) chooseHistory(r *history.StateRead) {
	r.History = true
	r.After = a.last - min(a.last, 100)
	r.Limit = 1000
	if a.rng.IntN(3) == 0 {
		r.After = a.rng.Uint64N(a.last + 1)
		r.Limit = 1 + a.rng.IntN(20)
	}
}

// chooseMoment turns half of the reads into reads of the past.
func (a *Actor) chooseMoment(r *history.StateRead) {
	switch a.rng.IntN(10) {
	case 0, 1:
		r.AtPosition = 1 + a.rng.Uint64N(a.last)
	case 2:
		r.AtTime = a.moment
	case 3:
		version := a.known[r.Key]
		if version > 0 { // the key is the name of a stream
			r.AtVersion = 1 + a.rng.Uint64N(version+2) // may not exist yet
		}
	}
}
