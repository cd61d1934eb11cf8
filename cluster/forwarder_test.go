package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster/wire"
	"cairn/event"
)

func TestForward_RoundTrip(t *testing.T) {
	commands, err := decodeForward(encodeForward([]*proposal{{command: []byte("first")}, {}, {command: []byte("third")}}))
	if err != nil || fmt.Sprintf("%s", commands) != "[first  third]" {
		t.Fatalf("decoded %q, %v", commands, err)
	}
	results := []result{
		{outcome: event.Outcome{Code: event.Accepted, First: 5, Last: 7, Time: 9, Versions: []event.StreamVersion{{Stream: "a", Version: 3}}}},
		{err: &wire.UnknownError{Cause: errors.New("lost")}},
		{outcome: event.Outcome{Code: event.Refused, Reason: "no"}},
	}
	got, err := decodeForwarded(encodeForwarded(results), 3)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got[0], results[0]) || !reflect.DeepEqual(got[2], results[2]) || !isUnknown(got[1].err) {
		t.Errorf("got %+v, want %+v", got, results)
	}
}

// Each error means the same on the follower that forwards an append as on the leader.
func TestForward_Errors(t *testing.T) {
	retry, unknown, peer := (*retryError)(nil), (*wire.UnknownError)(nil), (*wire.PeerError)(nil)
	for _, tt := range []struct {
		err  error
		same func(error) bool
	}{
		{&retryError{wire.ErrNoLeader}, func(err error) bool { return errors.As(err, &retry) }},
		{&wire.UnknownError{Cause: context.Canceled}, func(err error) bool { return errors.As(err, &unknown) }},
		{wire.ErrOverloaded, func(err error) bool { return errors.Is(err, wire.ErrOverloaded) }},
		{fmt.Errorf("%w: too slow", wire.ErrTimeout), func(err error) bool { return errors.Is(err, wire.ErrTimeout) }},
		{errors.New("damaged"), func(err error) bool { return errors.As(err, &peer) && peer.Message == "damaged" }},
	} {
		got, err := decodeForwarded(encodeForwarded([]result{{err: tt.err}}), 1)
		if err != nil {
			t.Fatal(err)
		}
		if !tt.same(got[0].err) {
			t.Errorf("%v became %v", tt.err, got[0].err)
		}
	}
}

func FuzzForward(f *testing.F) {
	f.Add(encodeForward([]*proposal{{command: []byte("a")}, {command: []byte("bc")}}))
	f.Add(encodeForwarded([]result{{err: wire.ErrTimeout}, {outcome: event.Outcome{Code: event.Accepted}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if commands, err := decodeForward(b); err == nil {
			batch := make([]*proposal, len(commands))
			for i, c := range commands {
				batch[i] = &proposal{command: c}
			}
			again, err := decodeForward(encodeForward(batch))
			if err != nil || !reflect.DeepEqual(again, commands) {
				t.Errorf("%q, %v", again, err)
			}
		}
		_, _ = decodeForwarded(b, 2)
	})
}

// fakePeers is a network in which a function answers the calls.
type fakePeers struct {
	wire.Network
	answer func(ctx context.Context, name string, body []byte) ([]byte, error)
}

func (f *fakePeers) Call(ctx context.Context, _, name string, body []byte) ([]byte, error) {
	return f.answer(ctx, name, body)
}

func newTestForwarder(answer func(ctx context.Context, name string, body []byte) ([]byte, error)) *forwarder {
	f := &forwarder{
		pinned: func(call string) string { return call + "/run" },
		queue:  newTestQueue(1000, 1<<20, 1, entryBytes), peers: wire.NewClient(&fakePeers{answer: answer}),
		addr: func() string { return "leader" }, timeout: 5 * time.Second, stats: newMetrics(),
	}
	f.start(&sync.WaitGroup{})
	return f
}

// Appends that wait while a batch is in flight are sent together in the next call.
func TestForwarder_Batches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sizes []int
		release := make(chan struct{})
		f := newTestForwarder(func(_ context.Context, name string, body []byte) ([]byte, error) {
			commands, err := decodeForward(body)
			if err != nil || name != callForward+"/run" {
				t.Errorf("call %s: %v", name, err)
			}
			sizes = append(sizes, len(commands))
			<-release
			results := make([]result, len(commands))
			for i, c := range commands {
				results[i].outcome = event.Outcome{Code: event.Refused, Reason: string(c)}
			}
			return encodeForwarded(results), nil
		})
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				if r := f.queue.proposeAll(context.Background(), commands(fmt.Sprint(i))...)[0]; r.err != nil || r.outcome.Reason != fmt.Sprint(i) {
					t.Errorf("append %d got the outcome of %s, %v", i, r.outcome.Reason, r.err)
				}
			})
			synctest.Wait()
		}
		close(release)
		wg.Wait()
		if fmt.Sprint(sizes) != "[1 49]" {
			t.Errorf("batches of %v", sizes)
		}
	})
}

func TestForwarder_Errors(t *testing.T) {
	retry, unknown := (*retryError)(nil), (*wire.UnknownError)(nil)
	for name, tt := range map[string]struct {
		err    error
		answer []byte
		want   any
	}{
		"not sent":       {err: wire.NotSent(errors.New("refused")), want: &retry},
		"not the leader": {err: &wire.PeerError{Code: wire.CodeFailed, Message: "no leader"}, want: &retry},
		"broken off":     {err: errors.New("connection reset"), want: &unknown},
		"nonsense":       {answer: []byte("nonsense"), want: &unknown},
		"too few":        {answer: encodeForwarded(nil), want: &unknown},
	} {
		f := newTestForwarder(func(context.Context, string, []byte) ([]byte, error) { return tt.answer, tt.err })
		if err := f.queue.proposeAll(context.Background(), commands("x")...)[0].err; !errors.As(err, tt.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An append from a peer is added to an entry only if every node can decode it and a client may send
// it.
func TestServeForward_RejectsInvalidCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		defer c.closeAll()
		good := event.EncodeCommand(nil, &event.Command{Kind: event.KindAppend, Append: *one("good")})
		system, err := event.SystemCommand(event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: nodeID(0)})
		if err != nil {
			t.Fatal(err)
		}
		batch := []*proposal{
			{command: []byte("rubbish")}, {command: good}, {command: append(bytes.Clone(good), 0)},
			{command: event.EncodeCommand(nil, &system)},
		}
		answer, err := c.nodes[0].serveForward(context.Background(), encodeForward(batch))
		if err != nil {
			t.Fatal(err)
		}
		results, err := decodeForwarded(answer, len(batch))
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []bool{false, true, false, false} {
			if ok := results[i].err == nil && results[i].outcome.OK(); ok != want {
				t.Errorf("command %d: %+v", i, results[i])
			}
		}
		if got := c.machines[0].events(); fmt.Sprint(got) != "[good]" {
			t.Errorf("the log has %v", got)
		}
	})
}
