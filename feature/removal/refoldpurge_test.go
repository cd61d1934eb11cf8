package removal_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// stateHas reports whether a file of the state contains text.
func (w *twins) stateHas(text string) bool {
	names, err := w.m.FS.List(w.m.Images.StateDir())
	if err != nil {
		w.t.Fatalf("list the state: %v", err)
	}
	for _, name := range names {
		f, err := w.m.FS.Open(w.m.FS.PathJoin(w.m.Images.StateDir(), name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			w.t.Fatalf("open %s: %v", name, err)
		}
		content, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil {
			w.t.Fatalf("read %s: %v", name, err)
		}
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

// awaitFolded waits until the live projections have caught up. It scans no rows, because many reads make Pebble compact them.
func (w *twins) awaitFolded() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, g := range w.m.Catalog().Generations() {
		if g.Live == 0 {
			continue
		}
		if err := w.m.Folds().WaitFolded(ctx, g, w.m.Position()); err != nil {
			w.t.Fatalf("wait for projection %s: %v", g.Name, err)
		}
	}
}

func (w *twins) save() {
	w.awaitFolded()
	w.m.AwaitSavepoint()
	Take(w.t, w.m, OpenStore(w.t, w.m.FS, w.m))
}

// purge removes erased data from the files of the state store.
func (w *twins) purge(t *testing.T) {
	w.save()
	through, _ := w.m.Storage().WipeTarget()
	if err := w.m.Storage().PurgeRows(t.Context(), through, w.m.Storage().ReplacementCount(), fsm.AllRows); err != nil || through == 0 {
		t.Fatalf("purge through %d: %v", through, err)
	}
}

// After PurgeRows, no file contains erased data. It compacts the records that the erasure has changed, or the whole
// projection if it cannot identify them.
func TestRefold_LeavesNoBytes(t *testing.T) {
	const (
		secret = "Zq8#Wv3!Kx"
		rules  = `"match":{"category":"a"},"init":{"all":[]},"when":{"Deposited":"{'all': state.all + [event.data.amount]}"}`
		guards = `,"guards":{"Deposited":[{"rule":"size(state.all) < 9","message":"full"}]}`
	)
	for name, test := range map[string]struct {
		more             string
		deleted, restart bool
	}{
		"without guards": {},
		"with guards":    {more: guards},
		"restart":        {restart: true},
		"deleted stream": {deleted: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTwins(t, event.ClusterVersionNewest)
			defer func() { _ = w.m.Close() }()
			Define(t, w.l, w.m, "list", `{"key":"event.type",`+rules+test.more+`}`)
			amount := fmt.Sprintf(`%q,"text":"%0300d"`, secret, 0) // padded, because a deleted payload is removed only if it exceeds the fields retained from it
			position := Decided(t, w.m, w.l.Add(Appended(Amount("a-1", "Deposited", amount)))).First
			w.deposits("a-2", 1)
			if w.save(); test.deleted {
				Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-1"})
				PermitDeletionWipes(t, w.l, w.m, func() {})
				w.purge(t)
			}
			if w.apply(Erasing(t, w.m, position)); !w.stateHas(secret) || w.redefine() != 1 {
				t.Fatal("there is nothing to refold")
			}
			w.activate()
			for released := uint64(0); released == 0; released, _ = w.m.Erasures().LastPermit() { // fields retained from deleted events are erased first
				Outcomes(t, w.m, PermitErasureWipes(t, w.l, w.m, NextErasureToPermit(w.m)))
			}
			if w.save(); test.restart {
				if err := w.m.Close(); err != nil {
					t.Fatal(err)
				}
				w.m = OpenMachine(t, w.m.FS, nil)
			}
			w.deposits("a-2", 1) // must not start from a cached row
			if w.purge(t); w.stateHas(secret) {
				t.Error("a file still contains the payload")
			}
			ExpectState(t, w.m, "list", "Deposited", rows.Moment{}, `{"all":[1,1]}`)
		})
	}
}
