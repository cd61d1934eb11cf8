package fsm_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// BenchmarkApply measures each node's cost per event, including savepoints. It applies entries of 100 events of 256 bytes to
// a machine on disk.
func BenchmarkApply(b *testing.B) {
	for _, streams := range []int{1, 1_000, 1_000_000} {
		b.Run(fmt.Sprintf("%d streams", streams), func(b *testing.B) {
			fs := vfs.Default
			b.Chdir(b.TempDir())
			m := OpenMachine(b, fs, func(o *fsm.Options) { o.SavepointBytes = 16 << 20 })
			defer m.Close()
			Outcomes(b, m, []*raft.Log{birth(64 << 20)})
			data := append(append([]byte(`"`), bytes.Repeat([]byte("x"), 254)...), '"')
			n := 0
			b.ReportAllocs()
			for i := uint64(FirstIndex); n < b.N; i++ {
				c := event.Command{Kind: event.KindAppend}
				for range 100 {
					n++
					c.Append.Events = append(c.Append.Events, event.Event{
						Stream: fmt.Sprintf("account-%d", n%streams), Type: "Deposited", ID: event.NewID(), Data: data,
						Tags: []string{"customer:9", fmt.Sprintf("day:%d", n/1000)},
					})
				}
				Outcomes(b, m, []*raft.Log{{Index: i, Term: 1, Data: event.EncodeEntry(nil, int64(i), [][]byte{event.EncodeCommand(nil, &c)})}})
			}
		})
	}
}

// BenchmarkGuard applies the same single-event appends alternately to machines with and without a guarded projection. Each
// event passes one guard and is merged into a small row.
func BenchmarkGuard(b *testing.B) {
	plain, guarded := OpenMachine(b, vfs.NewMem(), nil), OpenMachine(b, vfs.NewMem(), nil)
	defer plain.Close()
	defer guarded.Close()
	l := NewLedger(b)
	Outcomes(b, plain, l.Logs)
	Outcomes(b, guarded, l.Logs)
	Define(b, l, guarded, "account", `{"match":{"category":"a"},"init":{"balance":0},
		"when":{"Booked":"{'balance': state.balance + event.data.amount}"},
		"guards":{"Booked":[{"rule":"state.balance + event.data.amount >= 0"}]}}`)
	var events int
	var without, with time.Duration
	for b.Loop() {
		var commands []event.Command
		for range 100 {
			events++
			commands = append(commands, Appended(Amount(fmt.Sprintf("a-%d", events%1000), "Booked", "5")))
		}
		entry := []*raft.Log{l.Add(commands...)}
		begun := time.Now()
		Outcomes(b, plain, entry)
		half := time.Now()
		Outcomes(b, guarded, entry)
		without, with = without+half.Sub(begun), with+time.Since(half)
		l.Logs = l.Logs[:0]
	}
	b.ReportMetric(float64(without.Nanoseconds())/float64(events), "ns/event")
	b.ReportMetric(float64((with-without).Nanoseconds())/float64(events), "guard-ns/event")
}
