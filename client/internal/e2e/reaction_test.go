package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

// A subscriber crashes after appending a reaction but before saving its checkpoint. Each order that was not cancelled still
// gets one reaction, because the retry has the same ID.
func TestReactionID_DeduplicatesReactions(t *testing.T) {
	s := newNode(t)
	c := newClient(t, nil, s.URL)
	const orders = 12
	for i := range orders {
		stream := fmt.Sprint("order-", i)
		s.Add(event.Event{Stream: stream, Type: "OrderPlaced", ID: "placed"})
		if i == 5 {
			s.Add(event.Event{Stream: stream, Type: "OrderCancelled"})
		}
	}
	checkpoint := client.CheckpointFile(filepath.Join(t.TempDir(), "checkpoint"))
	errCrash := errors.New("crashed")
	repeated, handled := 0, 0
	run := func(crashAfter int) error {
		handle := func(ctx context.Context, events []event.Event) error {
			for i := range events {
				placed := &events[i]
				d, err := client.Decide(ctx, c, client.Decider[int]{
					Streams: []string{placed.Stream},
					Fold:    func(n *int, _ *event.Event) error { *n++; return nil },
					Decide: func(n *int) ([]event.Event, error) {
						if *n > 1 {
							return nil, nil // the order was cancelled
						}
						return []event.Event{{Stream: "mail-" + placed.Stream, Type: "ConfirmationRequested", ID: client.ReactionID(placed, "confirm", 0)}}, nil
					},
				})
				if err != nil {
					return err
				}
				if d.Result.Duplicate {
					repeated++
				}
				if handled++; handled == crashAfter || placed.Stream == fmt.Sprint("order-", orders-1) {
					return errCrash
				}
			}
			return nil
		}
		placed := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"OrderPlaced"}}}}}
		return c.Subscribe(clienttest.Context(t), client.AtLeastOnce(checkpoint, handle), client.SubscribeOptions{Filter: placed})
	}
	for _, after := range []int{3, 1, 5, orders} { // the last run may have fewer left, because single-event batches may have been checkpointed
		handled = 0
		if err := run(after); !errors.Is(err, errCrash) {
			t.Fatalf("got %v, want a crash", err)
		}
	}
	for i := range orders {
		want := 1
		if i == 5 {
			want = 0
		}
		if got := len(idsOf(s, fmt.Sprint("mail-order-", i))); got != want {
			t.Errorf("order %d has %d answers, not %d", i, got, want)
		}
	}
	if repeated == 0 {
		t.Error("no answer was repeated")
	}
}
