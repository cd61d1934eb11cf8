package removal_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client/api"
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

// The removal of deleted data is throttled, and compresses each segment. It must do neither while an erasure waits for it.
func TestErase_HurriesRemovalOfDeletedData(t *testing.T) {
	t.Parallel()
	for _, arrival := range []string{"never", "before", "during"} {
		t.Run(arrival, func(t *testing.T) {
			t.Parallel()
			w := startWithPermittedDeletion(t)
			storage := w.Machine().Storage()
			_, uncompressed := storage.Packed()
			eraser := w.Parts().Eraser.ByHand()

			var erasure api.Erasure
			wantCompressed := uncompressed
			switch arrival {
			case "before":
				wantCompressed = 0
				erasure = w.Erase("customer:9")
			case "during":
				wantCompressed = 1 // the segment that is being rewritten
				eraser.OnPace(sync.OnceFunc(func() {
					wasUrgent := eraser.NeedsSegments()
					erasure = w.Erase("customer:9")
					if wasUrgent || !eraser.NeedsSegments() {
						t.Errorf("NeedsSegments() = %t before the erasure and %t after it", wasUrgent, eraser.NeedsSegments())
					}
					if got := eraser.LocalProgress(erasure.Position).Waiting; !strings.Contains(got, "deleted") {
						t.Errorf("the erasure waits because %q, want the removal of deleted data", got)
					}
				}))
			}

			eventually.Succeeds(t, func() error {
				err := eraser.Step(t.Context())
				if storage.WipedPosition() < max(erasure.Position, w.Machine().Deletions().LastPermitPosition()) {
					return errors.Join(errors.New("the removal is incomplete"), err)
				}
				return nil
			})
			if _, left := storage.Packed(); uncompressed < 3 || uncompressed-left != wantCompressed {
				t.Errorf("the removal compressed %d of %d segments, want %d of at least 3", uncompressed-left, uncompressed, wantCompressed)
			}
			nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
			if arrival != "never" {
				nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
			}
		})
	}
}

// startWithPermittedDeletion starts a node without an eraser or compression. Each of its segments has deleted payloads that may be wiped.
func startWithPermittedDeletion(t *testing.T) *nodetest.Node {
	t.Helper()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); o.Cluster.SegmentSize = 64 << 10 })
	w.Parts().Eraser.Close()
	w.Parts().Packer.Close()
	w.Name("Secretia", "customer:9", 1)
	for range 27 {
		appendTo(t, w.Node, 10, func(int) string { return "s-1" }, fmt.Appendf(nil, `{"name":"Deleta","more":"%01000d"}`, 0))
	}
	w.Delete("s-1")

	found, err := removal.FindPermitCandidates(t.Context(), w.Machine(), 0, w.Machine().Deletions().NewestPosition(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	permit, err := found.PermitCommand()
	if err == nil {
		err = w.Parts().Eraser.Propose(t.Context(), permit)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Compact()
	return w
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
