package clienttest

import (
	"context"
	"iter"
	"testing"
	"time"

	"cairn/client/internal/testhook"
	"cairn/event"
)

// Context returns a context that is canceled when the test ends, or after two minutes.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// Collect follows the log up to position last, and returns the positions that it received.
func Collect[O any](t *testing.T, c follower[O], o O, last uint64) ([]uint64, error) {
	t.Helper()
	var got []uint64
	for e, err := range c.Follow(Context(t), o) {
		if err != nil {
			return got, err
		}
		got = append(got, e.Position)
		if e.Position == last {
			break
		}
	}
	return got, nil
}

// ShareAppends opens the shared append connection of c, a *client.Client, and makes all appends use it.
func ShareAppends(t testing.TB, c any) {
	t.Helper()
	hooks := testhook.Of(c)
	hooks.Appending.Add(2) // simulates other appends that never end
	t.Cleanup(func() { hooks.Appending.Add(-2) })
	for ctx := Context(t); !hooks.ShareAppends(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the connection did not open")
		}
	}
}

// ShareReads opens the shared read connection of c, a *client.Client.
func ShareReads(t testing.TB, c any) {
	t.Helper()
	hooks := testhook.Of(c)
	hooks.ShareReads()
	for ctx := Context(t); !hooks.ReadConn().Usable(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the connection did not open")
		}
	}
}

// follower is a *client.Client, where O is client.FollowOptions.
type follower[O any] interface {
	Follow(context.Context, O) iter.Seq2[event.Event, error]
}
