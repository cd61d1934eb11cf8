package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// issuing returns a decider that issues the next invoice, with its number as the event ID. All invoices have the same data.
func issuing() client.Decider[int] {
	return client.Decider[int]{
		Streams: []string{"invoices"}, Tries: 200,
		Fold: func(n *int, _ *event.Event) error { *n++; return nil },
		Decide: func(n *int) ([]event.Event, error) {
			return []event.Event{{Type: "Issued", ID: fmt.Sprintf("invoice-%d", *n+1), Data: []byte(`{"total":1}`)}}, nil
		},
	}
}

// Clients that number their events never both succeed with the same number, although their events are identical.
func TestDecide_ClientSuppliedIDs(t *testing.T) {
	s := memserver.New(t, nil)
	var mu sync.Mutex
	var issued []string
	var wg sync.WaitGroup
	for range 8 {
		c, err := client.New(client.Config{Nodes: []string{s.URL}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		wg.Go(func() {
			for range 8 {
				made, err := client.Decide(t.Context(), c, issuing())
				if err != nil || made.Result.Duplicate {
					t.Errorf("%+v, %v", made, err)
					return
				}
				mu.Lock()
				issued = append(issued, made.Events[0].ID)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(issued)
	if n := len(slices.Compact(issued)); n != 64 {
		t.Errorf("%d different numbers: %s", n, strings.Join(issued, " "))
	}
}
