package archiver_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/feature/archive"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// stalledUploads is a store whose uploads of events last until they are cancelled.
type stalledUploads struct {
	archive.Store
	begun atomic.Int32
}

func (s *stalledUploads) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if !strings.Contains(name, "/recent/") {
		return s.Store.Put(ctx, name, data, fresh)
	}
	s.begun.Add(1)
	<-ctx.Done()
	return ctx.Err()
}

// A node restarts itself for a repair without shutting down. Its next run delays erasures if the data directory shows
// that the node is running, which is right only if an upload was in progress.
func TestNoteRestart_OnlyWithoutUpload(t *testing.T) {
	place := fakeBucket(t)
	for _, isUploading := range []bool{false, true} {
		w := nodetest.Start(t, "n1", nil)
		w.Propose("a", "T", 1)
		w.Stop()

		store := &stalledUploads{Store: archive.NewFolder(nil, t.TempDir())}
		running, end := context.WithCancelCause(t.Context())
		defer end(nil)
		w.Options.Archive = place
		w.Options.ArchiveStore = store
		w.Options.OnFatal = end
		w.Options.InterceptTask = func(background *task.Task) {
			if background.Name == "archive" && !isUploading {
				background.Step = func(context.Context) error { return task.ErrDone }
			}
		}
		w.Start()
		eventually.Succeeds(t, w.Cluster().Ready)
		eventually.True(t, "an upload", func() bool { return !isUploading || store.begun.Load() > 0 })

		wals, err := filepath.Glob(filepath.Join(w.Options.Dir, "logs", "main", "gen-*", "state", "*.log"))
		for _, wal := range wals {
			err = errors.Join(err, os.Remove(wal))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Cluster().Snapshot(running); !errors.As(context.Cause(running), new(*node.RestartError)) {
			t.Fatalf("a snapshot without the state's WAL returned %v, want the node to restart", err)
		}
		if note := w.Parts().Dir.Archive(); note.Running != isUploading || !note.CutOff.IsZero() {
			t.Errorf("with an upload in progress = %t, the node has recorded %+v", isUploading, note)
		}

		begun := store.begun.Load()
		w.Stop()
		if got := store.begun.Load() - begun; got != 0 {
			t.Errorf("%d uploads began after the node had decided to restart, want none", got)
		}
	}
}
