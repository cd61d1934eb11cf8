package fsm_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// BenchmarkRow_WhileBuilding appends to an active projection and reads the row, while other projections are built from a million events.
func BenchmarkRow_WhileBuilding(b *testing.B) {
	for _, building := range []int{0, 10, 100} {
		b.Run(fmt.Sprintf("%d being built", building), func(b *testing.B) {
			b.Chdir(b.TempDir())
			m := OpenMachine(b, vfs.Default, nil)
			defer m.Close()
			l := NewLedger(b)
			Outcomes(b, m, l.Logs)
			const definition = `{"match":{"category":"%s"},"init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`
			Define(b, l, m, "live", fmt.Sprintf(definition, "live"))
			for n := 0; n < 1_000_000; {
				a := event.Append{}
				for range 1000 {
					n++
					a.Events = append(a.Events, One(fmt.Sprintf("a-%d", n%1000), "T").Events...)
				}
				l.Logs = nil
				Outcomes(b, m, []*raft.Log{l.Add(Appended(a))})
			}
			for i := range building {
				c, err := rows.DefineCommand(m.Machine, fmt.Sprintf("p%d", i), fmt.Appendf(nil, definition, "a"))
				if err != nil {
					b.Fatal(err)
				}
				Decided(b, m, l.Add(c))
			}
			var took []time.Duration
			for b.Loop() {
				l.Logs = nil
				Outcomes(b, m, []*raft.Log{l.Add(Appended(One("live-1", "T")))})
				_, position := m.Applied()
				begun := time.Now()
				if _, err := m.Row(context.Background(), "live", "live-1", rows.Moment{}, position); err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(begun))
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(took[len(took)-1].Microseconds()), "max-µs")
		})
	}
}

// BenchmarkFold_Idle appends events that match no projection, one at a time, and waits until all projections have passed each.
func BenchmarkFold_Idle(b *testing.B) {
	for _, idle := range []int{1, 100} {
		b.Run(fmt.Sprint(idle), func(b *testing.B) {
			b.Chdir(b.TempDir())
			m := OpenMachine(b, vfs.Default, nil)
			defer m.Close()
			l := NewLedger(b)
			Outcomes(b, m, l.Logs)
			for i := range idle {
				Define(b, l, m, fmt.Sprint("p", i), fmt.Sprintf(`{"match":{"category":"c%d"}}`, i))
			}
			for b.Loop() {
				l.Logs = nil
				Outcomes(b, m, []*raft.Log{l.Add(Appended(One("a-1", "T")))})
				_, position := m.Applied()
				for _, g := range m.Catalog().Generations() {
					if err := m.Folds().WaitFolded(context.Background(), g, position); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
