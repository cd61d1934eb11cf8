package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/fsm/projection/schema"
	"cairn/fsm/removed"
	"cairn/internal/testutil/sample"
)

// aging is a machine that collects definitions, erasures and expiry checkpoints.
type aging struct {
	t  *testing.T
	fs vfs.FS
	m  *Node
	l  *Ledger

	replaysDeletions bool // a restart finds no checkpoint of the deletions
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

// stage stages a release that redefines the projection "all", and adds a schema that may rename its type.
func (a *aging) stage(constant int, renames bool) {
	body, err := rows.Definition(a.m.Machine, "all", fmt.Appendf(nil, `{"when":{"*":"{'n': %d, 'type': event.type}"}}`, constant))
	if err != nil {
		a.t.Fatal(err)
	}
	body.KeepsDeleted = constant%4 > 0

	types := a.m.Catalog().Types()
	typ := types.Current("Noted")
	text := `{"schema":{}}`
	if types.Newest(typ) > 0 {
		text = `{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`
	}
	if types.Newest(typ) > 0 && renames {
		text = fmt.Sprintf(`{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}],"renamed":"Noted%d"}`, constant)
	}
	r, err := schema.Parse(typ, types.Newest(typ)+1, []byte(text))
	if err == nil {
		err = rows.PrepareSchema(a.m.Machine, r)
	}
	if err != nil {
		a.t.Fatal(err)
	}
	a.mustRecord(event.StreamTypes, event.TypeReleaseStaged, event.ReleaseStaged{
		Checked: a.m.Catalog().Edited(), Schemas: []event.SchemaRegistered{r.Event()}, Projections: []event.ProjectionDefined{body},
	})
}

// endRelease activates or abandons the staged release, if there is one.
func (a *aging) endRelease(abandons bool) {
	pending, lacking, _ := a.m.Catalog().Pending()
	switch {
	case pending == nil:
	case abandons:
		a.mustRecord(event.StreamTypes, event.TypeReleaseAbandoned, event.ReleaseAbandoned{Release: pending.ID, Reason: "test"})
	default:
		for _, name := range lacking {
			c, err := rows.RedefineCommand(a.m.Machine, a.m.Catalog().Newest(name))
			if err != nil {
				a.t.Fatal(err)
			}
			if name == "rare" || a.m.Catalog().LacksAliases(name) { // the others keep their rows
				a.apply(c)
			}
		}
		_, keeps, _ := a.m.Catalog().Pending()
		a.mustRecord(event.StreamTypes, event.TypeReleaseLive, event.ReleaseLive{Release: pending.ID, Built: a.m.Position(), Keeps: keeps})
	}
}

func (a *aging) mustRecord(stream, typ string, body any) {
	a.t.Helper()
	if outcome := a.apply(SystemCommand(a.t, stream, typ, body)); !outcome.OK() {
		a.t.Fatalf("%s: got %+v, want success", typ, outcome)
	}
}

// finishErasures refolds the projections, and releases the erasures.
func (a *aging) finishErasures() {
	a.endRelease(true /* abandons */)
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
	erasures := a.m.Erasures()
	fmt.Fprintln(&b, deletionState(a.m), *a.m.Expiry())
	b.WriteString(DescribeCatalog(a.m.Catalog()))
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
	if a.replaysDeletions {
		if err := a.fs.RemoveAll(a.fs.PathJoin(a.m.Images.Dir(), "DELETIONS")); err != nil {
			a.t.Fatal(err)
		}
	}
	a.m = OpenMachine(a.t, a.fs, nil)
	got := a.describe()
	if got == want {
		return
	}
	missingFrom := func(text, other string) []string {
		lines := strings.Split(text, "\n")
		return slices.DeleteFunc(strings.Split(other, "\n"), func(line string) bool { return slices.Contains(lines, line) })
	}
	a.t.Fatalf("after a restart, got %q, want %q", missingFrom(want, got), missingFrom(got, want))
}

func TestSummary_RestartReadsNoSupersededEvents(t *testing.T) {
	for name, round := range map[string]func(a *aging, i int){
		"expiry checkpoints": func(a *aging, _ int) { a.passExpiry() },
		"refolds": func(a *aging, _ int) {
			a.apply(a.planErasure("b-1"))
			a.finishErasures()
		},
		"rebuilds": func(a *aging, _ int) {
			a.apply(a.planErasure("b-1"))
			for _, g := range a.m.Catalog().Erasing() {
				c, err := rows.RedefineCommand(a.m.Machine, g)
				if err != nil {
					a.t.Fatal(err)
				}
				a.apply(c)
				a.activate(g.Name)
			}
			a.finishErasures()
		},
		"definitions": func(a *aging, i int) { Define(a.t, a.l, a.m, "rare", fmt.Sprintf(`{"when":{"*":"{'n': %d}"}}`, i)) },
		"abandoned releases": func(a *aging, i int) {
			a.stage(i, false /* renames */)
			a.endRelease(true /* abandons */)
		},
	} {
		t.Run(name, func(t *testing.T) {
			// Each round adds at least two system events. A start reads the current ones, and up to 31 after the last summary.
			const rounds, limit = 60, 50
			a := newAging(t)
			for i := range rounds {
				round(a, i)
			}
			a.restart()
			if got := a.m.EventsLoaded(); got > limit {
				t.Errorf("a start reads %d events after %d rounds, want at most %d", got, rounds, limit)
			}
		})
	}
}

// A start replays the events if it cannot use the summary.
func TestSummary_UnusableIsIgnored(t *testing.T) {
	for name, change := range map[string]func(stored []byte, logID string) []byte{
		"damaged": func(stored []byte, _ string) []byte { return stored[:len(stored)-1] },
		"of another log": func(stored []byte, logID string) []byte {
			summary := removed.DecodeSummary(stored, logID)
			summary.Erasures = nil
			return summary.Encode("other")
		},
		"ahead of the state": func(stored []byte, logID string) []byte {
			summary := removed.DecodeSummary(stored, logID)
			summary.Position += 1 << 20
			return summary.Encode(logID)
		},
		"with an unreadable catalog": func(stored []byte, logID string) []byte {
			summary := removed.DecodeSummary(stored, logID)
			summary.Catalog = []byte("[]")
			return summary.Encode(logID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			const rounds = 20
			a := newAging(t)
			for range rounds {
				a.apply(a.planErasure("b-1"))
				a.finishErasures()
			}
			a.restart()
			key := fold.Keys{}.Prefix('S')
			stored, _, err := a.m.RawIndex().Row(key)
			if err != nil || stored == nil {
				t.Fatalf("got the summary %q, %v, want one", stored, err)
			}
			if err := a.m.RawIndex().WriteRows([]index.Pair{{Key: key, Value: change(stored, a.m.LogID())}}); err != nil {
				t.Fatal(err)
			}
			a.restart()
			if got := a.m.EventsLoaded(); got < 2*rounds {
				t.Errorf("the start has read %d events, want at least the %d of the erasures", got, 2*rounds)
			}
		})
	}
}

// Erasures overlap with refolds, redefinitions, releases and deletions, and a restart may come at any point.
func TestSummary_RestartReachesSameState(t *testing.T) {
	for seed := range uint64(sample.Size(4, 20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			a := newAging(t)
			a.replaysDeletions = seed%2 == 1
			var planned []event.Command // these may be stale when they are applied
			for step := range 300 {
				switch choice := rng.IntN(48); {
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
				case choice >= 44 && a.m.Catalog().Staged() == nil:
					a.stage(step, rng.IntN(3) == 0)
				case choice >= 40:
					a.endRelease(rng.IntN(4) == 0)
				case choice == 36:
					a.endRelease(false /* abandons */)
					Define(t, a.l, a.m, "rare", fmt.Sprintf(`{"match":{"category":"b"},"when":{"*":"{'n': %d}"}}`, step))
				default:
					a.restart()
				}
			}
			a.restart()
		})
	}
}
