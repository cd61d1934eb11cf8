package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
)

// aging is a machine that collects erasures and expiry checkpoints.
type aging struct {
	t  *testing.T
	fs vfs.FS
	m  *Node
	l  *Ledger
}

func newAging(t *testing.T) *aging {
	a := &aging{t: t, fs: vfs.NewMem(), l: NewLedger(t)}
	a.m = OpenMachine(t, a.fs, nil)
	t.Cleanup(func() { _ = a.m.Close() })
	Outcomes(t, a.m, a.l.Logs)
	Define(t, a.l, a.m, "all", `{"when":{"*":"{'n': event.data.amount}"}}`)
	Define(t, a.l, a.m, "rare", `{"match":{"category":"b"},"when":{"*":"{'n': event.data.amount}"}}`)
	Define(t, a.l, a.m, "guarded", `{"when":{"*":"{'n': event.data.amount}"},"guards":{"*":[{"rule":"event.type != 'Closed'"}]}}`)
	a.record(event.StreamDeletions, event.TypeExpirySet, event.ExpirySet{Category: "k", After: "30d"})
	return a
}

func (a *aging) apply(c event.Command) event.Outcome { return Decided(a.t, a.m, a.l.Add(c)) }

func (a *aging) record(stream, typ string, body any) { a.apply(SystemCommand(a.t, stream, typ, body)) }

// planErasure appends an event, and returns the command that erases it.
func (a *aging) planErasure(stream string) event.Command {
	return Erasing(a.t, a.m, a.apply(Appended(Amount(stream, "T", "1"))).First)
}

// planRefolds returns the commands that define the projections again after erasures.
func (a *aging) planRefolds() (commands []event.Command) {
	for _, g := range a.m.Catalog().Erasing() {
		c, err := rows.EraseCommand(a.t.Context(), a.m.Machine, a.m.Catalog(), g)
		if err != nil {
			a.t.Fatal(err)
		}
		commands = append(commands, c)
	}
	return commands
}

func (a *aging) activate(name string) {
	if _, next := a.m.Catalog().Find(name); next != nil {
		a.apply(Enforced(a.t, a.m, name))
	}
}

// finishErasures refolds the projections, and releases the erasures.
func (a *aging) finishErasures() {
	for !a.m.Catalog().Complete() {
		for _, c := range a.planRefolds() {
			a.apply(c)
		}
		for _, name := range a.m.Catalog().Names() {
			a.activate(name)
		}
	}
	a.record(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: NextErasureToPermit(a.m)})
}

// passExpiry records a checkpoint of a period, one of a category as release 0.8 did, and a clock reading.
func (a *aging) passExpiry() {
	position := a.m.Position()
	a.record(event.StreamDeletions, event.TypeExpiryPassed, event.ExpiryPassed{After: "30d", Through: position, RulesThrough: position})
	a.record(event.StreamDeletions, event.TypeExpiryPassed, event.ExpiryPassed{Category: "k", Through: position})
	a.record(event.StreamDeletions, event.TypeExpiryClock, event.ExpiryClock{Clock: time.Unix(int64(position), 0), Ran: "5h"})
}

// describe returns what a start derives from the events that a summary may replace.
func (a *aging) describe() string {
	var b strings.Builder
	c, erasures := a.m.Catalog(), a.m.Erasures()
	fmt.Fprintln(&b, deletionState(a.m), c.ErasedPayloadsNeededUntil(), c.ErasuresAppliedBefore(), c.Edited(), *a.m.Expiry())
	for _, g := range c.Generations() {
		fmt.Fprintln(&b, g.Name, g.ID, g.Defined, g.Live, g.Refolds, g.Origin(), g.Version, g.Schemas, g.UnseenThrough, c.Erased(g.Name))
	}
	for part := range erasures.PartsAfter(0) {
		fmt.Fprintln(&b, part)
	}
	for _, position := range erasures.Positions() {
		by, _ := erasures.FirstErasure(position)
		fmt.Fprintln(&b, position, by)
	}
	if through, since := erasures.LastPermit(); since > 0 {
		fmt.Fprintln(&b, through, since, erasures.LastPermittedPayloads())
	}
	return b.String()
}

func (a *aging) restart() {
	a.t.Helper()
	want := a.describe()
	if err := a.m.Close(); err != nil {
		a.t.Fatal(err)
	}
	a.m = OpenMachine(a.t, a.fs, nil)
	if got := a.describe(); got != want {
		a.t.Fatalf("after a restart, got\n%swant\n%s", got, want)
	}
}

func TestSummary_RestartReadsNoSupersededEvents(t *testing.T) {
	a := newAging(t)
	// Each round adds 11 system events. A start reads the current ones, and up to 7 rounds after the last summary.
	const rounds, limit = 60, 110
	for range rounds {
		a.apply(a.planErasure("b-1"))
		a.finishErasures()
		a.passExpiry()
	}
	a.restart()
	if got := a.m.EventsLoaded(); got > limit {
		t.Errorf("a start reads %d events after %d erasures and expiry checkpoints, want at most %d", got, rounds, limit)
	}
}

// Erasures overlap with refolds, redefinitions and deletions, and a restart may come at any point.
func TestSummary_RestartReachesSameState(t *testing.T) {
	for seed := range uint64(sample.Size(4, 20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			a := newAging(t)
			var planned []event.Command // these may be stale when they are applied
			for step := range 300 {
				switch choice := rng.IntN(40); {
				case choice < 8:
					planned = append(planned, a.planErasure([]string{"a-1", "a-2", "a-3", "b-1"}[rng.IntN(4)]))
				case choice < 11:
					planned = append(planned, a.planRefolds()...)
				case choice < 23 && len(planned) > 0:
					i := rng.IntN(len(planned))
					a.apply(planned[i])
					planned = append(planned[:i], planned[i+1:]...)
				case choice < 27:
					a.activate(a.m.Catalog().Names()[rng.IntN(3)])
				case choice < 32:
					a.finishErasures()
				case choice < 35:
					a.passExpiry()
				case choice == 35:
					a.apply(Appended(Amount("a-9", "T", "1")))
					Deleted(t, a.l, a.m, removal.DeleteTarget{Stream: "a-9"})
				case choice == 36:
					Define(t, a.l, a.m, "rare", fmt.Sprintf(`{"match":{"category":"b"},"when":{"*":"{'n': %d}"}}`, step))
				default:
					a.restart()
				}
			}
			a.restart()
		})
	}
}
