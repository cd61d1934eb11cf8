package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// Actor is one client. Except for group, its goroutine owns everything.
type Actor struct {
	of       *Run
	number   int
	workload string
	group    *group
	rng      *rand.Rand

	made  int               // number of events created, used in their IDs
	known map[string]uint64 // the last known versions of streams
	open  *event.Append     // an append whose outcome it does not know yet
	late  []event.Append    // appends that it may send again much later
	last  uint64            // position of its last append
	asOf  uint64            // position of its last read of events
	// moment is the time of that append, in nanoseconds since 1970.
	moment int64
	// accounts is what it has added up, by account.
	accounts [accounts]statement
	order    int  // the last order that the client placed
	shares   bool // the group of the workload is defined

	held []heldName // the oldest first

	session *session // nil except in the workload of that name
}

// Number identifies the client in the history.
func (a *Actor) Number() int { return a.number }

// Fork returns an actor that records its operations as the same client, but has its own state and draws from rng.
func (a *Actor) Fork(rng *rand.Rand) *Actor {
	fork := a.of.newActor(a.number, a.workload, a.group)
	fork.rng = rng
	return fork
}

// Run takes a step every pause until ctx is done. If a step takes longer, the next one is late.
func (a *Actor) Run(ctx context.Context, pause time.Duration, step func(*Actor, context.Context)) {
	// Operations in flight at the end of the run still get their response, or time out.
	operation := context.WithoutCancel(ctx)
	wait := time.Duration(a.rng.Int64N(int64(pause)))
	for sleep.For(ctx, wait) == nil && ctx.Err() == nil {
		began := time.Now()
		step(a, operation)
		wait = max(0, pause-time.Since(began))
	}
}

// AnyNode returns the number of a node, from 0.
func (a *Actor) AnyNode() int { return a.rng.IntN(len(a.of.clients)) }

// via returns the client for an operation on a node, and the node's name in the history.
func (a *Actor) via(node int) (*client.Client, string) {
	if a.session != nil {
		return a.session.active, history.AnyNode
	}
	return a.of.clients[node], a.of.opts.Nodes[node].Name
}

// Name makes the name of a stream, a tag or an id within the scope.
func (a *Actor) Name(format string, args ...any) string {
	return a.of.opts.Scope.Prefix() + fmt.Sprintf(format, args...)
}

// Event returns an event with a new ID and size bytes of padding.
func (a *Actor) Event(stream, typ string, amount int64, size int) event.Event {
	a.made++
	e := event.Event{
		Stream:   stream,
		Type:     a.of.opts.Scope.typeName(typ),
		ID:       a.Name("%s-%d-%d", a.workload, a.number, a.made),
		IDChosen: true,
	}
	ballast := make([]byte, size)
	for i := range ballast {
		ballast[i] = 'a' + byte(a.rng.IntN(26))
	}
	e.Data = fmt.Appendf(nil, `{"n":%d,"amount":%d,"ballast":"%s"}`, a.made, amount, ballast)
	return e
}

// Append sends an append to a node and records the result.
func (a *Actor) Append(ctx context.Context, node int, request event.Append) (client.Result, history.Outcome) {
	c, name := a.via(node)
	result, op := a.AppendWith(ctx, c, name, request)
	return result, op.Outcome
}

// AppendWith is Append for any client.
func (a *Actor) AppendWith(ctx context.Context, c *client.Client, node string, request event.Append) (client.Result, history.Op) {
	sent := &history.Append{Conditions: conditions(request.Conditions), Settles: request.Settles}
	for i := range request.Events {
		sent.Events = append(sent.Events, Seen(&request.Events[i]))
	}
	op := history.Op{Client: a.number, Workload: a.workload, Node: node, Append: sent, Start: a.of.opts.Recorder.Now()}
	result, err := c.AppendMany(ctx, request)
	op.Refusal = refusal(err)
	if err == nil {
		sent.First = result.First
		sent.Last = result.Last
		sent.Versions = result.Versions
		sent.Duplicate = result.Duplicate
		sent.Deleted = result.Deleted
		maps.Copy(a.known, result.Versions)
	}
	return result, a.end(op, err)
}

// Read reads from a node and records the result. Stream "" is the whole log, or all of the scope.
func (a *Actor) Read(ctx context.Context, node int, request history.Read) (seen []history.Event, ok bool) {
	c, _ := a.via(node)
	o := client.ReadOptions{Limit: request.Limit, Local: request.Local, MinPosition: request.MinPosition, Raw: request.Raw}
	op := a.begin(node)
	request.Local = request.Local || a.session != nil
	op.Read = &request
	var page client.Page
	var err error
	if request.Stream == "" {
		o.After = request.After
		page, err = c.Events(ctx, a.of.opts.Scope.Filter(), o)
	} else {
		o.From = request.After + 1
		page, err = c.ReadStream(ctx, request.Stream, o)
	}
	op.End = a.of.opts.Recorder.Now()
	if request.Stream != "" && client.IsNotFound(err) {
		// The stream has no events as of the position in the response.
		var absent *client.Problem
		if errors.As(err, &absent) && absent.Position > 0 {
			page, err = client.Page{Position: absent.Position}, nil
		}
	}
	op.Outcome, op.Code, op.Detail = outcome(err)
	if err == nil {
		request.Position = page.Position
		request.Version = page.Version
		a.asOf = page.Position
		if page.Next != "" { // the page ended before the limit, because it got too large
			request.Limit = len(page.Events)
		}
		for i := range page.Events {
			request.Events = append(request.Events, Seen(&page.Events[i]))
		}
		if request.Stream != "" {
			a.known[request.Stream] = page.Version
		}
	}
	a.of.opts.Recorder.Op(op)
	return request.Events, err == nil
}

// ReadEvents reads all pages of events that match a filter. It also returns the position as of which the last page is.
func ReadEvents(ctx context.Context, c *client.Client, filter event.Filter, o client.ReadOptions) (n history.Node, position uint64, err error) {
	o.Limit = 1000
	page, err := c.Events(ctx, filter, o)
	for ; err == nil; page, err = c.NextPage(ctx, page) {
		for i := range page.Events {
			n.Events = append(n.Events, Seen(&page.Events[i]))
		}
		n.LogID = page.Log
		if page.Next == "" {
			return n, page.Position, nil
		}
	}
	return n, 0, err
}

// outcome translates an error of the client.
func outcome(err error) (o history.Outcome, code, detail string) {
	var problem *client.Problem
	switch {
	case err == nil:
		return history.OK, "", ""
	case client.IsUnknown(err):
		o, code = history.Unknown, client.CodeOutcomeUnknown
	case client.IsUnavailable(err):
		o, code = history.Refused, "unavailable"
	case errors.As(err, &problem):
		o = history.Refused
	default:
		o, code = history.Unknown, "broken"
	}
	if errors.As(err, &problem) {
		code = problem.Code
	}
	return o, code, err.Error()
}

// refusal returns the reason for which an append was refused, nil if the error has none.
func refusal(err error) *history.Refusal {
	var p *client.Problem
	if !errors.As(err, &p) {
		return nil
	}
	switch p.Code {
	case client.CodeGuardFailed, client.CodeFoldFailed, client.CodeSchemaViolation:
		return &history.Refusal{
			Event:      p.Event,
			Projection: p.Projection,
			Key:        p.Key,
			Guard:      p.Guard,
			State:      p.StatePosition,
			Schema:     p.Schema,
		}
	}
	return nil
}

// Seen converts an event for the history.
func Seen(e *event.Event) history.Event {
	seen := history.Event{
		Position: e.Position, Version: e.Version, Time: e.Time, Stream: e.Stream, Type: e.Type, ID: e.ID, Tags: e.Tags,
		Sum: history.Sum(e.Data), Amount: amount(e.Data), Schema: e.Schema, Erased: e.Erased,
	}
	seen.Settles = e.Settles
	if folded(e.Stream) && e.ContentType == "" {
		seen.Data = slices.Clone(e.Data)
	}
	return seen
}

// folded reports whether the checkers need the data of a stream's events. That includes every category that a projection
// reads, because the model of its rows would otherwise stop at the first event.
func folded(stream string) bool {
	category, _, _ := strings.Cut(stream, "-")
	categories := []string{bankCategory, rowCategory, schemaCategory, personCategory, visitCategory, PassingCategory, orderGroup}
	return event.IsSystem(stream) || history.IsLedger(stream) || slices.Contains(categories, category)
}

// amount reads the amount from data that Actor.Event has made.
func amount(data []byte) int64 {
	_, rest, _ := bytes.Cut(data[:min(len(data), 64)], []byte(`,"amount":`))
	digits, _, found := bytes.Cut(rest, []byte(","))
	n, err := strconv.ParseInt(string(digits), 10, 64)
	if !found || err != nil {
		return 0 // another program's event
	}
	return n
}

func conditions(sent []event.Condition) []history.Condition {
	var found []history.Condition
	for _, c := range sent {
		switch c.Kind {
		case event.StreamAtVersion:
			found = append(found, history.Condition{Stream: c.Stream, Version: c.Version})
		case event.NoMatch:
			found = append(found, history.Condition{Tag: c.Query.Items[0].Tags[0], After: c.After})
		}
	}
	return found
}
