package client

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
)

// A batch ends when it is full or its time is over, whichever comes first.
func TestBatcher_Gather(t *testing.T) {
	at := func(p uint64) arrival { return arrival{event: event.Event{Position: p}, at: Checkpoint{"L", p}} }
	tests := []struct {
		name   string
		wait   time.Duration
		want   []int
		last   time.Duration // when the last batch was complete
		ending bool
	}{
		{"no wait", 0, []int{1, 1, 1, 1, 1}, 4 * time.Second, false},
		{"wait", 2500 * time.Millisecond, []int{3, 2}, 4500*time.Millisecond + time.Second, false},
		{"full", time.Hour, []int{3, 2}, 4 * time.Second, true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &batcher{o: SubscribeOptions{MaxEvents: 3, MaxWait: test.wait}, arrived: make(chan arrival)}
				go func() {
					for p := range uint64(5) {
						b.arrived <- at(p + 1)
						if p < 4 {
							time.Sleep(time.Second)
						}
					}
					if !test.ending {
						time.Sleep(10 * time.Second)
					}
					close(b.arrived)
				}()
				l := &batchRecorder{}
				start := time.Now()
				if err := b.deliver(t.Context(), l); err != nil {
					t.Fatal(err)
				}
				last := l.taken.Sub(start)
				if !slices.Equal(l.batches, test.want) || last != test.last || l.at.Position != 5 {
					t.Errorf("batches %v, the last after %s", l.batches, last)
				}
			})
		})
	}
}

func TestCheckpointFile(t *testing.T) {
	dir := t.TempDir()
	f := CheckpointFile(filepath.Join(dir, "c"))
	if p, err := f.Load(t.Context()); err != nil || p != (Checkpoint{}) {
		t.Errorf("got %+v, %v", p, err)
	}
	for _, want := range []Checkpoint{{"L", 7}, {"L@x", 1 << 63}} {
		if err := f.Save(t.Context(), want); err != nil {
			t.Fatal(err)
		}
		if p, err := f.Load(t.Context()); err != nil || p != want {
			t.Errorf("got %+v, %v", p, err)
		}
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("remaining: %v, %v", files, err)
	}
	if err := CheckpointFile(filepath.Join(dir, "missing", "c")).Save(t.Context(), Checkpoint{}); err == nil {
		t.Error("no directory: no error")
	}
}

func TestReactionID(t *testing.T) {
	e := &event.Event{Stream: "order-7", ID: "x", Position: 9}
	id := ReactionID(e, "confirm", 0)
	if want := "B6sFbJ3ytBYf2-DQd4hOHPqgt4J65j0W4dMRv3YO-RY"; id != want {
		t.Errorf("got %s, want %s: these ids must never change", id, want)
	}
	moved := *e
	moved.Position = 12 // the same event after an import into another log
	if ReactionID(&moved, "confirm", 0) != id {
		t.Error("the id depends on the position")
	}
	for _, other := range []string{ReactionID(e, "confirm", 1), ReactionID(e, "remind", 0),
		ReactionID(&event.Event{Stream: "order-", ID: "7x"}, "confirm", 0), ReactionID(&event.Event{Stream: "order-7", ID: "xc"}, "onfirm", 0)} {
		if other == id {
			t.Error("two events have the same id")
		}
	}
}

// batchRecorder records the size of every batch, and the checkpoint and arrival time of the last one.
type batchRecorder struct {
	batches []int
	at      Checkpoint
	taken   time.Time
}

func (r *batchRecorder) Load(context.Context) (Checkpoint, error) { return r.at, nil }

func (r *batchRecorder) Take(_ context.Context, b Batch) error {
	r.batches, r.at, r.taken = append(r.batches, len(b.Events)), b.Checkpoint, time.Now()
	return nil
}
