package fsm_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// Wipe overwrites removed payloads, and RecordWiped then records that the files need no further wipe. Between the two calls, a snapshot
// or a repair can install files from a node that still has the payloads. If RecordWiped covered those files too, the payloads would stay
// on disk forever.
func TestWipe_FilesReplacedMeanwhile(t *testing.T) {
	const secret = "Secretia"
	removals := map[string]func(*testing.T, *Ledger, *Node){
		"deletion": func(t *testing.T, l *Ledger, m *Node) {
			Decided(t, m, l.Add(Deleting(t, m, removal.DeleteTarget{Stream: "account-1"})...))
			PermitDeletionWipes(t, l, m, func() {})
		},
		"erasure": func(t *testing.T, l *Ledger, m *Node) {
			Decided(t, m, l.Add(Erasing(t, m, 2)))
			Outcomes(t, m, PermitErasureWipes(t, l, m, NextErasureToPermit(m)))
		},
	}
	// Each function copies files to m from the other machine, which still has all payloads.
	arrivals := map[string]func(t *testing.T, other, m *Node){
		"snapshot": func(t *testing.T, other, m *Node) {
			from := OpenStore(t, other.FS, other)
			other.AwaitSavepoint()
			Take(t, other, from)
			Restore(t, from, OpenStore(t, m.FS, m), m)
		},
		"repair": func(t *testing.T, other, m *Node) {
			name := m.Storage().DurableSegments()[0].Name
			err := vfs.CopyAcrossFS(other.FS, other.FS.PathJoin(other.Images.LogDir(), name), m.FS, name)
			if err := errors.Join(err, m.Storage().ReplaceSegment(name, name)); err != nil {
				t.Fatal(err)
			}
		},
	}
	for removal, remove := range removals {
		for arrival, arrive := range arrivals {
			t.Run(removal+" and "+arrival, func(t *testing.T) {
				other, m, l := OpenMachine(t, vfs.NewMem(), nil), OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
				defer other.Close()
				defer m.Close()
				Outcomes(t, other, l.Logs)
				Decided(t, other, l.Add(Appended(One("account-1", "Named", func(e *event.Event) { e.Data = []byte(`"` + secret + `"`) }))))
				for i := 0; len(other.RawLog().Sealed(other.Position())) == 0; i++ {
					Decided(t, other, l.Add(Appended(Paid("account-2", fmt.Sprint(i)))))
				}
				remove(t, l, other)
				Outcomes(t, m, l.Logs)
				m.AwaitSavepoint()
				Take(t, m, OpenStore(t, m.FS, m))
				Decided(t, other, l.Add(Appended(Paid("account-2", "later"))))
				hasSecret := func() bool {
					return strings.Contains(logBytes(t, m.FS, m), hex.EncodeToString([]byte(secret)))
				}

				through, _ := m.Storage().WipeTarget()
				replaced := m.Storage().ReplacementCount()
				if err := WipeSegments(m.Storage(), through); err != nil || hasSecret() {
					t.Fatalf("the first wipe: %v, payload left: %t", err, hasSecret())
				}
				arrive(t, other, m)
				inPlace := removal == "erasure" && arrival == "snapshot" // the install links the file that was overwritten
				if !inPlace && !hasSecret() {
					t.Fatal("the payload has not come back")
				}
				if err := m.Storage().PurgeRows(t.Context(), through, replaced, fsm.AllRows); !errors.Is(err, fsm.ErrFilesReplaced) {
					t.Errorf("purge for the files from before: %v, want %v", err, fsm.ErrFilesReplaced)
				}
				if err := m.Storage().RecordWiped(through, replaced); !errors.Is(err, fsm.ErrFilesReplaced) {
					t.Errorf("note for the files from before: %v, want %v", err, fsm.ErrFilesReplaced)
				}
				if !Wipe(t, m) || hasSecret() || m.Storage().WipedPosition() != through {
					t.Errorf("after the next removal: wiped through %d of %d, payload left: %t", m.Storage().WipedPosition(), through, hasSecret())
				}
				arrivals["repair"](t, other, m) // after a completed removal, only this segment is checked again
				if !hasSecret() || !Wipe(t, m) || hasSecret() || m.Storage().WipedPosition() != through {
					t.Errorf("after a later repair: wiped through %d of %d, payload left: %t", m.Storage().WipedPosition(), through, hasSecret())
				}
			})
		}
	}
}

// An erasure that release 0.9 has planned omits the selected events that had a wipe permit, so it must wait for all of them.
func TestWipeSegments_DeletedPayloadsBeforeErasure(t *testing.T) {
	const secret = "Secretia"
	const older, newer = event.ClusterVersionErasedDeletions - 1, event.ClusterVersionErasedDeletions
	type versions struct{ atErasure, atWipe uint32 }
	for version, wantLeft := range map[versions]bool{{older, older}: false, {older, newer}: false, {newer, newer}: true} {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version.atErasure)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Decided(t, m, l.Add(Appended(One("account-1", "Named", func(e *event.Event) { e.Data = []byte(`"` + secret + `"`) }))))
		for i := 0; len(m.RawLog().Sealed(m.Position())) < 2; i++ {
			Decided(t, m, l.Add(Appended(Paid("account-2", fmt.Sprint(i)))))
		}
		erased := m.Position()
		Decided(t, m, l.Add(Deleting(t, m, removal.DeleteTarget{Stream: "account-1"})...))
		PermitDeletionWipes(t, l, m, func() {})
		Decided(t, m, l.Add(Erasing(t, m, erased)))
		if version.atWipe != version.atErasure {
			Decided(t, m, l.Add(SystemCommand(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: version.atWipe})))
		}
		Outcomes(t, m, PermitErasureWipes(t, l, m, NextErasureToPermit(m)))
		m.AwaitSavepoint()
		Take(t, m, OpenStore(t, m.FS, m))

		through, _ := m.Storage().WipeTarget()
		err := m.Storage().WipeSegments(t.Context(), through)
		isLeft := strings.Contains(logBytes(t, m.FS, m), hex.EncodeToString([]byte(secret)))
		if err != nil || isLeft != wantLeft {
			t.Errorf("versions %+v: the deleted payload is left: %t, %v; want %t", version, isLeft, err, wantLeft)
		}
	}
}
