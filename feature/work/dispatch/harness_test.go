package dispatch_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/httpapi/memnode"
)

const workStream = event.StreamGroupPrefix + "mailer"

// workshop is an in-memory state machine with the consumer group mailer, which matches category k.
type workshop struct {
	t    testing.TB
	m    *fsm.Machine
	node *memnode.Node
	now  time.Duration
}

func newGroupModel(t testing.TB) *workshop {
	t.Helper()
	n, err := memnode.Open(vfs.NewMem())
	if err == nil {
		err = n.GiveBirth("0190a5b6-7c00-7000-8000-000000000001")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	w := &workshop{t, n.Machine, n, time.Hour}
	w.define("mailer", `{"match":{"category":"k"},"lease":"40s","attempts":4}`)
	return w
}

func (w *workshop) define(name, definition string) {
	w.t.Helper()
	w.apply(systemCommand(w.t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{Name: name, Definition: []byte(definition)}))
}

func (w *workshop) group() *group.Group { return w.m.Groups().Find("mailer") }

// apply applies a command at the current time and requires it to be accepted.
func (w *workshop) apply(c event.Command) event.Outcome {
	w.t.Helper()
	o, err := w.ProposeSystem(context.Background(), c)
	if err != nil || !o.OK() {
		w.t.Fatalf("%+v, %v", o, err)
	}
	return o
}

func (w *workshop) ProposeSystem(_ context.Context, c event.Command) (event.Outcome, error) {
	outcomes, err := w.node.Apply(int64(w.now), c)
	if err != nil {
		return event.Outcome{}, err
	}
	return outcomes[0], nil
}

func (w *workshop) LogTime() int64 { return int64(w.now) }

// dispatch leases events as the leader does.
func (w *workshop) dispatch(g *group.Group, r dispatch.Request) *dispatch.Lease {
	w.t.Helper()
	leases, err := dispatch.Dispatch(w.t.Context(), w.m, w, g, []dispatch.Request{r})
	if err != nil || leases[0] == nil {
		w.t.Fatalf("%+v, %v", leases, err)
	}
	return leases[0]
}

// hand leases the first pending event and returns its delivery.
func (w *workshop) hand() event.Settlement {
	w.t.Helper()
	found, err := dispatch.Find(w.t.Context(), w.m, w.group(), []dispatch.Request{{Max: 1, Run: 1}}, int64(w.now), math.MaxInt64)
	if err != nil || found.Command == nil {
		w.t.Fatalf("%+v, %v", found, err)
	}
	k := found.Leases[0].Keys[0]
	return event.Settlement{Group: "mailer", Key: k.Key, Position: k.Positions[0], Fence: w.apply(*found.Command).First}
}

// settle records the result for a leased event.
func (w *workshop) settle(job event.Settlement, result string) {
	w.t.Helper()
	r := event.Result{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: result}
	w.apply(systemCommand(w.t, workStream, event.TypeSettled, event.Settled{Begin: w.group().Begin, Results: []event.Result{r}}))
}

func systemCommand(t testing.TB, stream, typ string, body any) event.Command {
	t.Helper()
	c, err := event.SystemCommand(stream, typ, body)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func one(stream string) event.Append {
	return event.Append{Events: []event.Event{{Stream: stream, Type: "T", ID: event.NewID(), Data: []byte(`{}`)}}}
}

func appended(a event.Append) event.Command {
	return event.Command{Kind: event.KindAppend, Seed: event.NewSeed(), Append: a}
}
