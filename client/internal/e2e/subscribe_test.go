package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// ledger is a subscriber with transactions: it stores the events and the checkpoint together, or
// neither.
type ledger struct {
	at      client.Checkpoint
	got     []uint64
	batches []int
	crash   func(b client.Batch) error // called before anything is stored
	enough  func() bool
	stop    context.CancelFunc
}

func (l *ledger) Load(context.Context) (client.Checkpoint, error) { return l.at, nil }

func (l *ledger) Take(_ context.Context, b client.Batch) error {
	if l.crash != nil {
		if err := l.crash(b); err != nil {
			return err
		}
	}
	for i := range b.Events {
		l.got = append(l.got, b.Events[i].Position)
	}
	l.batches = append(l.batches, len(b.Events))
	l.at = b.Checkpoint
	if l.enough() {
		l.stop()
	}
	return nil
}

// subscribe runs until the ledger has n events.
func (l *ledger) subscribe(t *testing.T, c *client.Client, o client.SubscribeOptions, n int) error {
	t.Helper()
	ctx, stop := context.WithCancel(clienttest.Context(t))
	defer stop()
	l.stop, l.enough = stop, func() bool { return len(l.got) >= n }
	return c.Subscribe(ctx, l, o)
}

func addMany(f *memserver.Server, n int) {
	for range n {
		f.Add(moved("a", "Deposited", 1))
	}
}

var deposits = event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"Deposited"}}}}}

var errCrash = errors.New("crash")

// A subscriber with transactions processes each event once, whenever it crashes.
func TestSubscribe_ExactlyOnceInEffect(t *testing.T) {
	f := newNode(t)
	addMany(f, 30)
	c := newClient(t, nil, f.URL)
	taken := 0
	l := &ledger{crash: func(client.Batch) error {
		if taken++; taken%3 == 0 {
			return errCrash
		}
		return nil
	}}
	crashes := 0
	for target := 30; len(l.got) < 40; {
		err := l.subscribe(t, c, client.SubscribeOptions{Filter: deposits, MaxEvents: 4}, target)
		if errors.Is(err, errCrash) {
			crashes++
		} else if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if len(l.got) == 30 && target == 30 { // add events only once, even if the subscriber crashes here again
			addMany(f, 10)
			target = 40
		}
	}
	if !slices.Equal(l.got, clienttest.Positions(2, 41)) || crashes == 0 {
		t.Errorf("got %v, %d crashes", l.got, crashes)
	}
	if l.at != (client.Checkpoint{Log: memserver.LogID, Position: 41}) || slices.Max(l.batches) > 4 {
		t.Errorf("at %+v, batches %v", l.at, l.batches)
	}
}

// Without transactions, the batch that was being processed at the crash is redelivered, and no event is missing.
func TestSubscribe_AtLeastOnce(t *testing.T) {
	f := newNode(t)
	addMany(f, 10)
	c := newClient(t, nil, f.URL)
	file := client.CheckpointFile(filepath.Join(t.TempDir(), "checkpoint"))
	var got []uint64
	run := func(fail uint64) error {
		ctx, stop := context.WithCancel(clienttest.Context(t))
		defer stop()
		return c.Subscribe(ctx, client.AtLeastOnce(file, func(_ context.Context, events []event.Event) error {
			for i := range events {
				p := events[i].Position
				got = append(got, p)
				if p == fail {
					return errCrash
				}
				if p == 11 {
					stop()
				}
			}
			return nil
		}), client.SubscribeOptions{MaxEvents: 1})
	}
	err := run(5)
	if !errors.Is(err, errCrash) || !strings.HasPrefix(err.Error(), "after position 4: ") {
		t.Errorf("got %v", err)
	}
	if err := run(0); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if want := append(clienttest.Positions(1, 5), clienttest.Positions(5, 11)...); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The checkpoint also advances past events that the filter excludes.
func TestSubscribe_SparseFilter(t *testing.T) {
	f := newNode(t)
	addMany(f, 5)
	f.Add(event.Event{Stream: "b", Type: "Other"})
	l := &ledger{}
	ctx, stop := context.WithCancel(clienttest.Context(t))
	defer stop()
	l.stop, l.enough = stop, func() bool { return l.at.Position == 7 }
	err := newClient(t, nil, f.URL).Subscribe(ctx, l, client.SubscribeOptions{Filter: deposits})
	if !errors.Is(err, context.Canceled) || !slices.Equal(l.got, clienttest.Positions(2, 6)) {
		t.Errorf("got %v, %v", l.got, err)
	}
}

// Subscriptions support queries with several items, and type filters on one stream.
func TestFollow_Query(t *testing.T) {
	f := newNode(t)
	for _, e := range []event.Event{{Stream: "a", Type: "X"}, {Stream: "b", Type: "Y", Tags: []string{"t"}}, {Stream: "a", Type: "Z"}, {Stream: "a", Type: "X"}, {Stream: "b", Type: "X"}} {
		f.Add(e) // positions 2 to 6
	}
	c := newClient(t, nil, f.URL)
	for _, test := range []struct {
		filter event.Filter
		want   []uint64
	}{
		{event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"Z"}}, {Tags: []string{"t"}}}}}, []uint64{3, 4}},
		{event.Filter{Stream: "a", Query: event.Query{Items: []event.QueryItem{{Types: []string{"X"}}}}}, []uint64{2, 5}},
	} {
		if got, err := clienttest.Collect(t, c, client.FollowOptions{Filter: test.filter}, test.want[1]); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %v, %v", test.filter, got, err)
		}
		if test.filter.Stream != "" {
			page, err := c.Events(t.Context(), test.filter, client.ReadOptions{})
			if err != nil || len(page.Events) != 2 || page.Events[1].Position != 5 {
				t.Errorf("read %+v, %v", page, err)
			}
		}
	}
	var results []error
	for _, err := range c.Follow(t.Context(), client.FollowOptions{Filter: event.Filter{Stream: "a", Category: "a"}}) {
		results = append(results, err)
	}
	if len(results) != 1 || results[0] == nil {
		t.Errorf("a filter with a stream and a category yielded %v, want one error", results)
	}
}

// If the cluster's log is replaced, a subscriber does not apply its old checkpoint to the new log. It fails with an error that
// explains why.
func TestSubscribe_LogChanged(t *testing.T) {
	f := newNode(t)
	addMany(f, 3)
	c := newClient(t, nil, f.URL)
	l := &ledger{}
	if err := l.subscribe(t, c, client.SubscribeOptions{}, 4); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	f.Restore(otherLog, 1)
	err := l.subscribe(t, c, client.SubscribeOptions{}, 5)
	if !client.IsLogChanged(err) || len(l.got) != 4 {
		t.Errorf("got %v, %v", l.got, err)
	}
	for _, want := range []string{"no longer has log " + memserver.LogID + ", of which all events up to position 4 were processed",
		"begin again from the zero checkpoint, or undo the effects of all events after position 1, "} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not say %q: %v", want, err)
		}
	}
}

func TestSubscribe_Rejects(t *testing.T) {
	c := newClient(t, nil, deadNode(t))
	if err := c.Subscribe(t.Context(), &ledger{}, client.SubscribeOptions{MaxEvents: -1}); err == nil {
		t.Error("negative MaxEvents: no error")
	}
	file := client.CheckpointFile(filepath.Join(t.TempDir(), "bad"))
	if err := os.WriteFile(string(file), []byte("17\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := c.Subscribe(t.Context(), client.AtLeastOnce(file, nil), client.SubscribeOptions{})
	if err == nil || !strings.Contains(err.Error(), "has no checkpoint") {
		t.Errorf("got %v", err)
	}
}
