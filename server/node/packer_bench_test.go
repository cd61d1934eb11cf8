package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// BenchmarkPacker appends to a node for two seconds with segment compression and two seconds without, per operation. Compression
// should cost at most 3% of the append throughput:
//
//	go test ./server/node -run '^$' -bench Packer -benchtime 20x
func BenchmarkPacker(b *testing.B) {
	const turn, clients, batch, filled = 2 * time.Second, 8, 100, 128 << 20
	n, err := Start(b.Context(), Options{
		Dir: filepath.Join(b.TempDir(), "data"), ID: "n1", Version: "test", Logger: slog.New(slog.DiscardHandler),
		Cluster: cluster.Config{Members: cluster.Members{
			HTTP: "http://n1", Raft: cluster.Endpoint{Bind: "127.0.0.1:0"}, Gossip: cluster.Endpoint{Bind: "127.0.0.1:0"}, Expect: 1,
		}, SegmentSize: 1 << 20}, // small enough that segments are compressed in each round
		OnFatal: func(err error) { b.Errorf("fatal: %v", err) },
	})
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := n.Stop(); err != nil {
			b.Error(err)
		}
	}()
	n.packer.Close()
	eventually.True(b, "it to lead", func() bool { return n.Cluster().Ready() == nil })
	appends := func(until func() bool) (events int64) {
		var count atomic.Int64
		var work sync.WaitGroup
		for client := range clients {
			work.Go(func() {
				random := rand.New(rand.NewPCG(uint64(client), uint64(time.Now().UnixNano())))
				for !until() {
					a := &event.Append{}
					for range batch {
						a.Events = append(a.Events, event.Event{Stream: fmt.Sprintf("cart-%d", random.IntN(100_000)), Type: "ItemAdded", ID: event.NewID(),
							Data: fmt.Appendf(nil, `{"line":"%016x","sku":"%08d","name":"a mug of enamel, blue and white","quantity":%d,"price":{"amount":%d,"currency":"EUR"}}`,
								random.Uint64(), random.IntN(1e8), 1+random.IntN(9), random.IntN(20_000))})
					}
					ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
					out, err := n.Cluster().Propose(ctx, a)
					cancel()
					if err != nil || !out.OK() {
						b.Errorf("%+v, %v", out, err)
						return
					}
					count.Add(batch)
				}
			})
		}
		work.Wait()
		return count.Load()
	}
	appends(func() bool {
		segments, _, err := n.Machine().Sealed()
		size := int64(0)
		for _, s := range segments {
			size += s.Size
		}
		return size >= filled || err != nil || b.Failed()
	})
	var events [2]int64 // without compression, and with it
	before, _ := n.Machine().Storage().Packed()
	for first := 0; b.Loop(); first = 1 - first { // alternates which mode runs first
		for _, packing := range []int{first, 1 - first} {
			if packing == 1 {
				startPacker(n.tasks, n.packer)
			}
			end := time.Now().Add(turn)
			events[packing] += appends(func() bool { return time.Now().After(end) || b.Failed() })
			if packing == 1 {
				n.packer.Close()
			}
		}
	}
	saved, left := n.Machine().Storage().Packed()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(events[0])/float64(b.N)/turn.Seconds(), "events/s")
	b.ReportMetric(100-100*float64(events[1])/float64(events[0]), "%slower")
	b.ReportMetric(float64(saved-before)/(1<<20), "MiB-saved")
	if left == 0 {
		b.Error("there was nothing left to pack")
	}
}
