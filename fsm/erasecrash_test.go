package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

const countingGuard = `{"match":{"category":"account"},"key":"event.stream","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"},
 "guards":{"Paid":[{"rule":"state.sum < 4","message":"enough"}]}}`

// Three machines must agree after any sequence of appends, erasures, deletions, generations and releases: one that never
// wipes its files, one that wipes eagerly and crashes, and one rebuilt from the wiped log.
func TestErase_WipingDoesNotChangeOutcomes(t *testing.T) {
	sample.Checks(t, 25)
	var wiped, crashes, refused, released int
	check := func(t *rapid.T) {
		whole, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer whole.Close()
		fs := crashfs.New()
		small := func(o *fsm.Options) { o.SavepointEvents = 3 }
		other := OpenMachine(t, fs, small)
		defer func() { _ = other.Close() }()
		both := func(entry *raft.Log) event.Outcome {
			want := Decided(t, whole, entry)
			if got := Decided(t, other, entry); !reflect.DeepEqual(got, want) {
				t.Fatalf("entry %d: the machine that wipes decides %+v, the other %+v", entry.Index, got, want)
			}
			return want
		}
		both(l.Logs[0])
		c, err := rows.DefineCommand(whole.Machine, "ledger", []byte(countingGuard))
		if err != nil {
			t.Fatalf("define: %v", err)
		}
		both(l.Add(c))
		for i := range rapid.IntRange(20, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 10).Draw(t, "step") {
			default:
				if both(l.Add(Appended(Paid(fmt.Sprintf("account-%d", rapid.IntRange(0, 2).Draw(t, "account")), fmt.Sprint(i))))).Code == event.GuardFailed {
					refused++
				}
			case 4:
				var positions []uint64
				for p := uint64(1); p <= whole.Position(); p++ {
					if e, err := whole.Log().Read(p); err == nil && !event.IsSystem(e.Stream) && rapid.IntRange(0, 3).Draw(t, "erased") == 0 {
						positions = append(positions, p)
					}
				}
				if plan, err := whole.PlanErasure(context.Background(), removal.EraseTarget{Positions: positions}); err == nil && len(plan.Positions) > 0 {
					both(l.Add(Erasing(t, whole, positions...)))
				}
			case 5:
				for _, g := range whole.Catalog().Erasing() {
					again, err := rows.RedefineCommand(whole.Machine, g)
					if err != nil {
						t.Fatalf("define again: %v", err)
					}
					both(l.Add(again))
				}
			case 6:
				if _, next := whole.Catalog().Find("ledger"); next != nil {
					both(l.Add(Enforced(t, whole, "ledger")))
				}
			case 7:
				if through := NextErasureToPermit(whole); through > 0 {
					release, err := event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: through})
					if err != nil {
						t.Fatalf("release: %v", err)
					}
					both(l.Add(release))
				}
			case 9:
				for _, c := range Deleting(t, whole, removal.DeleteTarget{Stream: fmt.Sprintf("account-%d", rapid.IntRange(0, 2).Draw(t, "deleted"))}) {
					both(l.Add(c))
				}
			case 10:
				found, err := removal.FindPermitCandidates(context.Background(), whole.Machine, 0, whole.Position(), time.Hour)
				if err != nil {
					t.Fatalf("look for deletions to release: %v", err)
				}
				if len(found.Positions) > 0 {
					released++
					release, err := event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{Deletions: found.Positions})
					if err != nil {
						t.Fatalf("release: %v", err)
					}
					both(l.Add(release))
				}
			case 8:
				crashes++
				after := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng(t)})
				_ = other.Close()
				fs = after
				other = OpenMachine(t, fs, small)
				Outcomes(t, other, l.Logs)
			}
			through, since := other.Storage().WipeTarget()
			if _, durable := other.Durable(); since > 0 && durable >= since && other.Storage().WipedPosition() < through {
				wiped++
				if err := WipeSegments(other.Storage(), through); err != nil {
					t.Fatalf("wipe: %v", err)
				}
				dropped, err := other.Storage().DropDeletedRowHistory(context.Background(), through, fsm.AllRows)
				if err == nil && dropped {
					err = other.Storage().RecordWiped(through, other.Storage().ReplacementCount())
				}
				if err != nil {
					t.Fatalf("drop rows: %v", err)
				}
			}
		}
		if live, _ := whole.Catalog().Find("ledger"); live == nil {
			return
		}
		for i := range 3 {
			key := fmt.Sprintf("account-%d", i)
			want, wantErr := StateOf(t, whole, "ledger", key, rows.Moment{})
			if got, err := StateOf(t, other, "ledger", key, rows.Moment{}); got != want || !errors.Is(err, wantErr) {
				t.Fatalf("%s is %s, %v; want %s, %v", key, got, err, want, wantErr)
			}
		}
	}
	sample.CheckUntil(t, check, func() bool { return min(wiped, crashes, refused, released) > 0 })
	t.Logf("%d wipes, %d crashes, %d appends refused, %d releases of deletions", wiped, crashes, refused, released)
	if wiped == 0 || crashes == 0 || refused == 0 || released == 0 {
		t.Error("the test tested nothing")
	}
}
