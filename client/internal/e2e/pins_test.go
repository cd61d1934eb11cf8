package e2e

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"cairn/client"
	"cairn/event"
)

// The pin of a renaming version applies to events with the new name, however they are appended.
func TestAppend_PinsOfRenamedType(t *testing.T) {
	ctx := t.Context()
	s, unpinned := newProcessNode(t)
	connect := func(pins map[string]uint32) *client.Client {
		return newClient(t, func(cfg *client.Config) { cfg.Schemas = pins }, s.URL)
	}
	succeeds := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Errorf("got %v, want success", err)
		}
	}
	charged := func() []event.Event { return []event.Event{{Stream: "order-1", Type: "Charged", Data: []byte("7")}} }
	charge := client.Decider[int]{
		Streams: []string{"order-1"},
		Fold:    func(*int, *event.Event) error { return nil },
		Decide:  func(*int) ([]event.Event, error) { return charged(), nil },
	}
	succeeds(unpinned.RegisterSchema(ctx, "Paid", 1, []byte(`{"schema":{}}`)))
	succeeds(unpinned.RegisterSchema(ctx, "Paid", 2, []byte(`{"schema":{},"renamed":"Charged","upcast":"data","unnamed":1,"examples":[{"old":1,"new":1}]}`)))
	_, err := client.Decide(ctx, unpinned, charge)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Code != client.CodeSchemaViolation {
		t.Errorf("decision without pins: got %v, want schema-violation", err)
	}
	succeeds(client.Decide(ctx, connect(map[string]uint32{"Paid": 2}), charge))

	succeeds(unpinned.RegisterSchema(ctx, "Charged", 1, []byte(`{"schema":{},"upcast":"data * 100","downcast":"data / 100","examples":[{"old":1,"new":100}]}`)))
	early := connect(map[string]uint32{"Paid": 2, "Später, 100%": 1})
	succeeds(early.Append(ctx, "order-1", charged()))
	for line, err := range early.AppendStream(ctx, slices.Values([]event.Append{{Events: charged()}}), client.PipelineOptions{}) {
		succeeds(line, errors.Join(err, line.Err))
	}
	var concurrent sync.WaitGroup
	for range 32 {
		concurrent.Go(func() { succeeds(early.AppendMany(ctx, event.Append{Events: charged()})) })
	}
	concurrent.Wait()

	page, err := connect(map[string]uint32{"Charged": 1}).ReadStream(ctx, "order-1", client.ReadOptions{})
	if err != nil || len(page.Events) != 35 {
		t.Fatalf("got %d events and error %v, want 35 events", len(page.Events), err)
	}
	for _, e := range page.Events {
		if string(e.Data) != "700" {
			t.Errorf("version %d: got %s cents, want 700", e.Version, e.Data)
		}
	}
}
