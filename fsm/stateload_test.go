package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// A start compiles only the current definition. Compiling it dominates the allocations, so they count the compilations.
func TestLoad_SkipsSupersededDefinitions(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	release := func(n int) {
		Define(t, l, m, "sums", fmt.Sprintf(`{"when":{"*":"{'n': [%s%d]}"}}`, strings.Repeat("event.data.amount + 1, ", 170), n))
	}
	load := func() {
		if _, err := m.LoadedCatalog(); err != nil {
			t.Fatal(err)
		}
	}
	release(0)
	one := testing.AllocsPerRun(3, load)
	for n := range 9 {
		release(n + 1)
	}
	if ten := testing.AllocsPerRun(3, load); ten > 2*one {
		t.Errorf("loading ten definitions takes %.0f allocations, want at most twice the %.0f of one", ten, one)
	}
}

// BenchmarkLoad_Erasures loads the state of ten projections of eight rules, after erasures that have each redefined all of them.
func BenchmarkLoad_Erasures(b *testing.B) {
	for _, erasures := range []int{10, 100} {
		b.Run(fmt.Sprint(erasures), func(b *testing.B) {
			m, l := OpenMachine(b, vfs.NewMem(), nil), NewLedger(b)
			defer m.Close()
			Outcomes(b, m, l.Logs)
			var rules []string
			for i := range 8 {
				rules = append(rules, fmt.Sprintf(`"T%d":"{'n': state.n + event.data.amount}"`, i))
			}
			for i := range 10 {
				Define(b, l, m, fmt.Sprint("p", i), `{"init":{"n":0},"when":{`+strings.Join(rules, ",")+`}}`)
			}
			for range erasures {
				position := Decided(b, m, l.Add(Appended(Amount("a-1", "T0", "1")))).First
				Decided(b, m, l.Add(Erasing(b, m, position)))
				for _, g := range m.Catalog().Erasing() {
					c, err := rows.EraseCommand(b.Context(), m.Machine, m.Catalog(), g)
					if err != nil {
						b.Fatal(err)
					}
					Decided(b, m, l.Add(c))
					Decided(b, m, l.Add(Enforced(b, m, g.Name)))
				}
			}
			defer ReportCPU(b)()
			for b.Loop() {
				if _, err := m.LoadedCatalog(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
