package removal_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Removing deleted payloads from disk rewrites all projection rows. One pass must therefore cover all pending deletions,
// even if the leader needs several commands to permit their removal.
func TestReleaser_ReleasesWholeBacklog(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Cluster.SegmentSize, o.SavepointBytes = 64<<20, 40<<20 })
	w.Parts().Eraser.Close()
	w.Define("notes", `{"match":{"category":"s"},"key":"'all'","when":{"*":"{'same': event.data.a == 'x'}"}}`)
	data := fmt.Appendf(nil, `{"a":"%0*d","b":"%0*d"}`, 100_000, 0, 110_000, 0)
	for i := range 10 { // the fields that are retained for the projection take 10 MB, which is too much for one command
		stream := fmt.Sprint("s-", i)
		appendTo(t, w.Node, 10, func(int) string { return stream }, data)
		w.Delete(stream)
	}
	r := w.Parts().Eraser.ByHand()
	eventually.Succeeds(t, func() error {
		if err := r.Step(t.Context()); !w.Machine().Deletions().AnyWipeable() {
			return errors.Join(errors.New("nothing is released"), err)
		}
		return nil
	})
	if d := w.Machine().Deletions(); !d.IsPermitted(d.NewestPosition()) {
		t.Error("the first round left deletions for the next")
	}
}

// While deletions keep arriving, a round waits for enough garbage or for the deadline. Otherwise it begins within minutes.
func TestBacklog_IsDue(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Cluster.SegmentSize, o.SavepointBytes = 64<<20, 40<<20 })
	w.Parts().Eraser.Close()
	appendTo(t, w.Node, 50, func(i int) string { return fmt.Sprint("s-", i) }, []byte("{}"))
	var backlog removal.Backlog
	now := time.Unix(1e9, 0)
	expect := func(what string, after time.Duration, want bool) {
		t.Helper()
		now = now.Add(after)
		if got, err := backlog.IsDue(t.Context(), w.Machine(), now); got != want || err != nil {
			t.Fatalf("%s: due = %t, %v; want %t", what, got, err, want)
		}
	}
	deleted := 0
	deleteOne := func() {
		w.Delete(fmt.Sprint("s-", deleted))
		deleted++
	}

	deleteOne()
	expect("the first deletion of a leader", 0, true)
	deleteOne()
	expect("a deletion in a small segment", time.Second, true)
	backlog.EndRound(now.Add(time.Second))
	deleteOne()
	expect("a deletion soon after a round of one second", 5*time.Second, false)
	expect("the end of the pause", 6*time.Second, true)
	backlog.EndRound(now.Add(time.Hour))
	deleteOne()
	expect("a deletion after a slow round", time.Second, false)
	expect("a quiet period within the pause", removal.QuietTime, true)

	for range 10 {
		appendTo(t, w.Node, 50, func(int) string { return "large-1" }, fmt.Appendf(nil, `"%010000d"`, 0))
	}
	for minute := 1; minute <= 30; minute++ {
		deleteOne()
		expect(fmt.Sprintf("minute %d of a trickle", minute), time.Minute, minute == 30)
	}
	deleteOne()
	expect("the last deletion of the trickle", time.Second, false)
	expect("a quiet period after it", removal.QuietTime, true)
	expect("no deletion", time.Second, false)
	deleteOne()
	expect("a deletion after a quiet period", time.Second, true)
	deleteOne()
	expect("the next deletion", time.Second, false)
	w.Delete("large-1")
	expect("the deletion of most of the segment", time.Second, true)
}

func appendTo(t testing.TB, w *node.Node, events int, stream func(int) string, data []byte) {
	var a event.Append
	for i := range events {
		a.Events = append(a.Events, event.Event{Stream: stream(i), Type: "Said", ID: event.NewID(), IDChosen: true, Data: data})
	}
	eventually.True(t, "an append", func() bool {
		o, err := w.Cluster().Propose(t.Context(), &a)
		return err == nil && o.OK()
	})
}

// BenchmarkExpiry appends 1,000 streams per iteration. With expiry, it also waits until all of them are removed from disk,
// and includes that in the CPU time. Use a fixed count, such as -benchtime 100x.
func BenchmarkExpiry(b *testing.B) {
	data := fmt.Appendf(nil, `{"amount":1,"text":"%0300d"}`, 0)
	for _, expires := range []bool{false, true} {
		b.Run(fmt.Sprint("expiry=", expires), func(b *testing.B) {
			w := startWithDefaults(b)
			const total = `{"match":{"category":"s"},"key":"'all'","init":{"n":0},"when":{"*":"{'n': state.n + event.data.amount}"}}`
			if status := nodetest.Ask(b, w, "PUT", "/v1/projections/total", total, nil); status >= 300 {
				b.Fatalf("define the projection: status %d", status)
			}
			if expires {
				c, err := removal.ExpiryCommand("s", time.Second)
				if o, failed := w.Cluster().ProposeSystem(b.Context(), c); err != nil || failed != nil || !o.OK() {
					b.Fatal(o, err, failed)
				}
			}
			defer fsmtest.ReportCPU(b)()
			streams := uint64(0)
			for b.Loop() {
				appendTo(b, w, 1000, func(int) string { streams++; return fmt.Sprint("s-", streams) }, data)
			}
			loaded, tick := time.Now(), time.Tick(100*time.Millisecond)
			for done := !expires; !done; <-tick {
				d := w.Machine().Deletions()
				done = d.Count() == streams && d.IsPermitted(d.NewestPosition()) && w.Machine().Storage().WipedPosition() >= d.LastPermitPosition()
				if time.Since(loaded) > 20*time.Minute {
					b.Fatal("the removal did not complete")
				}
			}
			b.ReportMetric(time.Since(loaded).Seconds(), "s-until-removed")
		})
	}
}

func startWithDefaults(b *testing.B) *node.Node {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	o := node.Options{
		Dir: filepath.Join(b.TempDir(), "data"), ID: "n1", Version: "test", Logger: slog.New(slog.DiscardHandler), Listener: l,
		OnFatal: func(err error) { b.Error(err) },
	}
	o.Cluster.Members = cluster.Members{Raft: cluster.Endpoint{Bind: testnode.FreeAddress(b)}, Gossip: cluster.Endpoint{Bind: testnode.FreeAddress(b)}}
	o.Cluster.Expect, o.Cluster.HTTP = 1, "http://"+l.Addr().String()
	n, err := node.Start(b.Context(), o)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Stop() })
	return n
}
