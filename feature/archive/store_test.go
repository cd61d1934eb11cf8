package archive_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// hungMount ignores the context, as a read from a file does.
type hungMount struct {
	archive.Store
	resumed chan struct{}
}

func (m hungMount) Get(context.Context, string, int64, int64) ([]byte, error) {
	<-m.resumed
	return []byte("segment"), nil
}

func TestReadSegment_HungMount(t *testing.T) {
	log, store := archivetest.New(t), newRemote(t)
	synctest.Test(t, func(t *testing.T) {
		mount := hungMount{store, make(chan struct{})}
		a := newArchiver(log, mount)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := a.ReadSegment(ctx, "a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
		if _, err := a.ReadSegment(t.Context(), "a"); err == nil {
			t.Error("a second read succeeded while the first one hung")
		}
		close(mount.resumed)
		synctest.Wait()
		if b, err := a.ReadSegment(t.Context(), "a"); string(b) != "segment" {
			t.Errorf("after the mount resumed: got %q, %v", b, err)
		}
	})
}
