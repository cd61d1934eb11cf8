package fsm_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// BenchmarkDelete_Others measures how deletions affect other streams: full reads, reads by type, and appends with an
// expected version. Either no stream or one in ten is deleted.
func BenchmarkDelete_Others(b *testing.B) {
	const streams, each = 1_000, 100
	for _, part := range []int{0, 10} {
		m, l := OpenMachine(b, vfs.NewMem(), nil), NewLedger(b)
		defer m.Close()
		Outcomes(b, m, l.Logs)
		for range each {
			c := event.Command{Kind: event.KindAppend}
			for n := range streams {
				c.Append.Events = append(c.Append.Events, One(fmt.Sprintf("s-%d", n), "Said").Events[0])
			}
			Outcomes(b, m, []*raft.Log{l.Add(c)})
		}
		for n := 0; part > 0 && n < streams; n += part {
			Deleted(b, l, m, removal.DeleteTarget{Stream: fmt.Sprintf("s-%d", n)})
		}
		for name, f := range map[string]event.Filter{"all": {}, "by type": {Query: event.Query{Items: []event.QueryItem{{Types: []string{"Said"}}}}}} {
			b.Run(fmt.Sprintf("%s, deleted %d", name, m.Deletions().Count()), func(b *testing.B) {
				events := 0
				for b.Loop() {
					v := m.View(0)
					err := v.Each(context.Background(), fsm.Selection{Filter: f}, func(*event.Event) (bool, error) {
						events++
						return true, nil
					})
					v.Close()
					if err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(events), "ns/event")
			})
		}
		version := uint64(each)
		b.Run(fmt.Sprintf("appends, deleted %d", m.Deletions().Count()), func(b *testing.B) {
			for b.Loop() {
				var commands []event.Command
				for n := range streams {
					if n%10 == 0 {
						continue
					}
					a := One(fmt.Sprintf("s-%d", n), "Said")
					a.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: a.Events[0].Stream, Version: version}}
					commands = append(commands, Appended(a))
				}
				for _, o := range Outcomes(b, m, []*raft.Log{l.Add(commands...)}) {
					if o.Code != event.Accepted {
						b.Fatalf("%+v", o)
					}
				}
				version++
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*streams*9/10), "ns/event")
		})
	}
}
