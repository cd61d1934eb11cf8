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

// A repair brings a deleted payload back after the last segment was rewritten, so no later rewrite notices it. The round
// must not count as reclaimed. A second call has nothing to rewrite, which is the same situation.
func TestReclaimSegments_RepairAfterLastRewrite(t *testing.T) {
	const secret = "Secretia"
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	hasSecret := func() bool { return strings.Contains(logBytes(t, m.FS, m), hex.EncodeToString([]byte(secret))) }
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(Appended(One("account-1", "Named", func(e *event.Event) { e.Data = []byte(`"` + secret + `"`) }))))
	for i := 0; len(m.RawLog().Sealed(m.Position())) == 0; i++ {
		Decided(t, m, l.Add(Appended(Paid("account-2", fmt.Sprint(i)))))
	}
	Decided(t, m, l.Add(Deleting(t, m, removal.DeleteTarget{Stream: "account-1"})...))
	PermitDeletionWipes(t, l, m, func() {})
	m.AwaitSavepoint()
	Take(t, m, OpenStore(t, m.FS, m))

	storage := m.Storage()
	name := storage.DurableSegments()[0].Name
	must(vfs.Copy(m.FS, m.FS.PathJoin(m.Images.LogDir(), name), name))
	through, _ := storage.WipeTarget()
	replacementCount := storage.ReplacementCount()
	must(WipeSegments(storage, through))
	if hasSecret() {
		t.Fatal("the first round has left the payload, want it wiped")
	}
	must(storage.ReplaceSegment(name, name))
	if !hasSecret() {
		t.Fatal("the repair has not brought the payload back")
	}

	if err := storage.ReclaimSegments(t.Context(), through, replacementCount, nil); !errors.Is(err, fsm.ErrFilesReplaced) {
		t.Errorf("ReclaimSegments for the files from before the repair returned %v, want %v", err, fsm.ErrFilesReplaced)
	}
	if got := storage.WipedPosition(); got >= through {
		t.Errorf("the files count as wiped through position %d, want less than %d", got, through)
	}
}
