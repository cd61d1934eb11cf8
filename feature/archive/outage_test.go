package archive_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// unlistable is a store whose listings fail while down is set.
type unlistable struct {
	*remote
	down bool
}

func (s *unlistable) List(ctx context.Context, prefix string) ([]archive.File, error) {
	if s.down {
		return nil, errLost
	}
	return s.remote.List(ctx, prefix)
}

// A cluster has moved to a new directory because of a clone. After an outage, an erasure must still find the clone's payloads.
func TestArchiver_KeepsDirectoryAfterOutage(t *testing.T) {
	store, original, clone := &unlistable{remote: newRemote(t)}, archivetest.New(t), archivetest.New(t)
	original.Add(90, 1, "a")
	clone.Add(90, 1, "a")
	own, other := newArchiver(original, store), newArchiver(clone, store)
	upload(t, own)
	clone.Time++
	clone.Add(100, 1, "b")
	upload(t, other)
	original.Add(3, 1, "c")
	upload(t, own)
	if own.Place() == other.Place() {
		t.Fatal("the cluster has not moved")
	}
	store.down = true
	if err := own.Probe(t.Context()); !errors.Is(err, errLost) {
		t.Fatalf("got %v, want %v", err, errLost)
	}
	store.down = false
	found, err := own.EraseEarlier(t.Context(), archivetest.Erasure([]uint64{7}, 1000), time.Time{})
	if must(t, err); len(found) != 1 || found[0].Place != other.Place() || !errors.Is(found[0].Err, archive.ErrInUse) {
		t.Errorf("got %+v, want the clone's archive", found)
	}
}
