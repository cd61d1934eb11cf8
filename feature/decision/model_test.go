package decision_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/feature/decision"
	"cairn/fsm/access"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// seen is the state of a decision. The projection builds the same value.
type seen struct{ Read []uint64 }

const rowDefinition = `{"match":{"tags":["any"]},"init":{"Read":[],"release":%d},"when":{"*":"{'Read': state.Read + [event.position]}"}}`

// made is a committed decision, with what its function actually received.
type made struct {
	client.Decider[seen]
	first, last uint64
	read        []uint64
}

// world is a node and a model of its history. The model dates each change by the log's position just after it.
type world struct {
	t      *testing.T
	random *rand.Rand
	node   *nodetest.Node
	c      *client.Client

	events          map[uint64]event.Event
	erased, deleted map[uint64]uint64
	schemaChanged   map[string]uint64
	schemas         uint32 // of type Paid
	redefined       uint64
	decisions       []made
}

// Whatever happens later, an event leads to what its decision received, or the summary reports the difference.
func TestDecision_Model(t *testing.T) {
	for history := range uint64(sample.Size(2, 20)) {
		t.Run(fmt.Sprint(history), func(t *testing.T) {
			t.Parallel()
			runHistory(t, history)
		})
	}
}

func runHistory(t *testing.T, history uint64) {
	w := &world{
		t: t, random: rand.New(rand.NewPCG(sample.Seed(t), history)),
		events: map[uint64]event.Event{}, erased: map[uint64]uint64{}, deleted: map[uint64]uint64{}, schemaChanged: map[string]uint64{},
	}
	w.use(nodetest.Start(t, "a", nil))
	w.redefine()
	changes := []func(){w.erase, w.erase, w.delete, w.delete, w.truncate, w.truncate, w.upcast, w.upcast, w.rename, w.redefine, w.restore}
	for _, i := range w.random.Perm(len(changes)) {
		for range 5 {
			w.decide()
		}
		changes[i]()
		for _, d := range w.decisions {
			w.check(d)
		}
	}
}

func (w *world) use(n *nodetest.Node) {
	w.node = n
	w.c = must(client.New(client.Config{Nodes: []string{n.URL()}, Fixed: true, RecordDecisions: true}))
	w.t.Cleanup(w.c.Close)
}

func (w *world) oneOf(names ...string) string { return names[w.random.IntN(len(names))] }

func (w *world) stream() string { return w.oneOf("acme.a", "acme.b", "other.a") }

func (w *world) now() uint64 {
	_, position := w.node.Machine().Applied()
	return position
}

func (w *world) decide() {
	d := client.Decider[seen]{Fold: func(s *seen, e *event.Event) error {
		s.Read = append(s.Read, e.Position)
		return nil
	}}
	items := []event.QueryItem{{Types: []string{w.oneOf("Paid", "Done", "Completed")}}, {Tags: []string{"x"}}}
	switch w.random.IntN(4) {
	case 0:
		d = client.Decider[seen]{Row: client.RowKey{Projection: "read", Key: w.stream()}}
	case 1:
		d.Streams = []string{"acme.a", w.oneOf("acme.b", "other.a")}
	case 2:
		d.Streams = []string{w.stream()}
		fallthrough
	default:
		d.Query = event.Query{Items: items[:1+w.random.IntN(2)], StreamPrefix: w.oneOf("", "acme.")}
	}
	done := "Done"
	if w.schemaChanged[done] > 0 {
		done = "Completed"
	}
	var events []event.Event
	for range 1 + w.random.IntN(3) {
		events = append(events, event.Event{Stream: w.stream(), Type: w.oneOf("Paid", done), Data: []byte("1"), Tags: []string{"any", w.oneOf("x", "y", "z")}})
	}
	d.Decide = func(*seen) ([]event.Event, error) { return events, nil }
	result := must(client.Decide(w.t.Context(), w.c, d))
	for position := result.Result.First; position <= result.Result.Last; position++ {
		w.events[position] = must(w.c.Event(w.t.Context(), position))
	}
	w.decisions = append(w.decisions, made{d, result.Result.First, result.Result.Last, result.State.Read})
}

// recent returns one of the newest events, none of which is removed.
func (w *world) recent() event.Event { return w.events[w.decisions[len(w.decisions)-3].last] }

func (w *world) date(changed map[uint64]uint64, isAffected func(event.Event) bool) {
	for position, e := range w.events {
		if changed[position] == 0 && isAffected(e) {
			changed[position] = w.now()
		}
	}
}

func (w *world) erase() {
	tag := w.recent().Tags[1]
	must(w.c.Erase(w.t.Context(), client.ErasureRequest{Tag: tag, Reason: "test"}))
	w.date(w.erased, func(e event.Event) bool { return e.Tags[1] == tag })
}

func (w *world) delete() {
	stream := w.recent().Stream
	must(w.c.Delete(w.t.Context(), stream, client.DeleteOptions{}))
	w.date(w.deleted, func(e event.Event) bool { return e.Stream == stream })
}

func (w *world) truncate() {
	kept := w.recent()
	if kept.Version > 1 {
		must(w.c.Truncate(w.t.Context(), kept.Stream, kept.Version))
	}
	w.date(w.deleted, func(e event.Event) bool { return e.Stream == kept.Stream && e.Version < kept.Version })
}

func (w *world) upcast() {
	registration := []string{`{"schema":{}}`, `{"schema":{},"upcast":"data + 1","examples":[{"old":1,"new":2}]}`}[w.schemas]
	w.schemas++
	must(w.c.RegisterSchema(w.t.Context(), "Paid", w.schemas, []byte(registration)))
	w.schemaChanged["Paid"] = w.now()
}

func (w *world) rename() {
	must(w.c.RegisterSchema(w.t.Context(), "Done", 1, []byte(`{"schema":{}}`)))
	must(w.c.RegisterSchema(w.t.Context(), "Done", 2, []byte(`{"schema":{},"renamed":"Completed","upcast":"data","examples":[{"old":1,"new":1}]}`)))
	w.schemaChanged["Done"] = w.now()
}

func (w *world) redefine() {
	eventually.True(w.t, "a definition", func() bool {
		return w.node.Ask(w.t, "PUT", "/v1/projections/read?force=true&drop_deleted=true", fmt.Sprintf(rowDefinition, w.redefined), nil) < 300
	})
	eventually.True(w.t, "its activation", func() bool {
		live, next := w.node.Machine().Catalog().Find("read")
		return live != nil && next == nil
	})
	w.redefined = w.now()
}

// restore loses the last decision, so that its positions are used again.
func (w *world) restore() {
	lost := w.decisions[len(w.decisions)-1]
	w.decisions = w.decisions[:len(w.decisions)-1]
	for position := lost.first; position <= lost.last; position++ {
		delete(w.events, position)
	}
	dir, _ := w.node.Save()
	w.node.Stop()
	restored, _ := nodetest.RestoreTo(w.t, "b", dir, lost.first-1)
	w.use(restored)
}

func (w *world) check(d made) {
	o := client.DecisionOptions{Limit: 7}
	page, err := w.c.EventDecision(w.t.Context(), d.last, o)
	s := page.Summary
	if w.deleted[d.last] > 0 {
		w.want(d, "not found", client.IsNotFound(err), true)
		return
	}
	w.want(d, "error", err, nil)
	w.want(d, "as of", s.AsOf, d.first-1)
	w.want(d, "recorded", s.DecidedOn != nil, w.erased[d.last] == 0)
	if s.DecidedOn == nil {
		return
	}
	var remaining []uint64
	var erased, deleted, upcast int
	for _, position := range slices.Backward(d.read) {
		switch {
		case w.deleted[position] > 0:
			deleted++
			continue
		case w.erased[position] >= d.first:
			erased++
		case w.erased[position] == 0 && w.events[position].Type == "Paid" && w.schemaChanged["Paid"] >= d.first: // Done is merely renamed
			upcast++
		}
		remaining = append(remaining, position)
	}
	if d.Row.Key != "" {
		w.checkRow(d, &s)
		return
	}
	w.want(d, "read, erased, deleted and upcast", []uint64{s.Count, s.Erased, s.Deleted, s.Upcast}, []int{len(d.read), erased, deleted, upcast})
	hasVersions := slices.ContainsFunc(remaining, func(position uint64) bool {
		return w.events[position].Type == "Paid" && w.erased[position] == 0 && w.schemas > 1
	})
	others := slices.DeleteFunc(slices.Clone(s.Notes), func(note string) bool { return strings.Contains(note, "pinned") })
	w.want(d, "has a note on versions", len(others) < len(s.Notes), hasVersions)
	w.want(d, "has other notes", len(others) > 0, erased+deleted+upcast > 0)
	var listed []uint64
	for {
		for _, e := range page.Events {
			listed = append(listed, e.Position)
			w.want(d, "payload hidden", string(e.Data) == "null", w.erased[e.Position] > 0)
		}
		if page.Next == 0 {
			break
		}
		o.Before = page.Next
		page = must(w.c.EventDecision(w.t.Context(), d.last, o))
	}
	w.want(d, "events", listed, remaining)
	w.checkTenant(d, remaining)
}

func (w *world) checkRow(d made, s *client.DecisionSummary) {
	w.want(d, "redefined", s.Redefined, w.redefined >= d.first)
	isRemoved := func(position uint64) bool { return max(w.erased[position], w.deleted[position]) >= d.first }
	if s.Redefined || slices.ContainsFunc(d.read, isRemoved) {
		w.want(d, "has notes", len(s.Notes) > 0, true)
		return
	}
	if s.Row == nil { // all of the row's events were erased or truncated before the decision
		w.want(d, "unavailable because of a deletion", s.Deleted > 0, true)
		return
	}
	var state seen
	w.want(d, "error", json.Unmarshal(s.Row.State, &state), nil)
	w.want(d, "row", state.Read, d.read)
}

// checkTenant checks what a reader of one tenant gets: its streams, and the query only if that is confined to the tenant.
func (w *world) checkTenant(d made, remaining []uint64) {
	v := w.node.Machine().View(0)
	defer v.Close()
	tenant := &access.Caller{Rights: event.Rights{Read: []string{"acme.*"}}}
	var listed []uint64
	err := must(decision.Of(v, w.node.Machine().Catalog(), d.last, tenant)).Each(w.t.Context(), 0, func(e *event.Event) (bool, error) {
		listed = append(listed, e.Position)
		return true, nil
	})
	w.want(d, "error", err, nil)
	w.want(d, "events of the tenant", listed, slices.DeleteFunc(remaining, func(position uint64) bool {
		stream := w.events[position].Stream
		return !strings.HasPrefix(stream, "acme.") || d.Query.StreamPrefix == "" && !slices.Contains(d.Streams, stream)
	}))
}

func (w *world) want(d made, what string, got, want any) {
	w.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Fatalf("decision at %d on %v %v %v: %s = %v, want %v", d.first, d.Streams, d.Query, d.Row, what, got, want)
	}
}
