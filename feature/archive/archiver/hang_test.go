package archiver_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/feature/archive"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// hungMount is a store whose uploads ignore their context until thawed is closed.
type hungMount struct {
	archive.Store
	thawed chan struct{}
}

func (s hungMount) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	<-s.thawed
	return s.Store.Put(ctx, name, data, fresh)
}

// An upload that never returns shows in the status, the metrics and the log.
func TestArchiver_ReportsHang(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store := hungMount{archive.NewFolder(nil, dir), make(chan struct{})}
	thaw := sync.OnceFunc(func() { close(store.thawed) })
	defer thaw()
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.Archiving(dir)(o)
		o.ArchiveStore = store
		o.InterceptTask = func(background *task.Task) {
			if background.Name == "archive" {
				background.StallAfter = 200 * time.Millisecond
			}
		}
	})
	w.Propose("a", "T", 1)
	isFailing := func() bool {
		_, metrics := w.Get("/metrics", "")
		return strings.Contains(metrics, "\ncairn_archive_failing 1\n")
	}
	eventually.True(t, "cairn_archive_failing to be 1", isFailing)
	eventually.True(t, "the status to show the hang", func() bool {
		var status api.Cluster
		isListed := w.Ask(t, "GET", "/v1/cluster", "", &status) == http.StatusOK && len(status.FailingTasks) == 1
		return isListed && status.FailingTasks[0].Task == "archive" && strings.Contains(status.Members[0].ArchiveError, "no progress")
	})
	if w.Log.Count("background task makes no progress") == 0 {
		t.Error("the node logged no warning, want one")
	}

	thaw()
	w.AwaitArchive()
	eventually.True(t, "cairn_archive_failing to be 0", func() bool { return !isFailing() })
}

// silentBucket lets the first upload of a matching file time out. All later uploads wait until thawed is closed.
type silentBucket struct {
	hungMount
	match       string
	hasTimedOut atomic.Bool
}

func (s *silentBucket) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if s.hasTimedOut.Load() {
		return s.hungMount.Put(ctx, name, data, fresh)
	}
	if strings.Contains(name, s.match) {
		s.hasTimedOut.Store(true)
		return archive.ErrIdle
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// A request that timed out has already taken a minute, so it is reported without a second attempt.
func TestArchiver_ReportsFirstTimeout(t *testing.T) {
	t.Parallel()
	for name, match := range map[string]string{"upload": "/", "claim": "/claim-"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			store := &silentBucket{hungMount: hungMount{archive.NewFolder(nil, dir), make(chan struct{})}, match: match}
			thaw := sync.OnceFunc(func() { close(store.thawed) })
			defer thaw()
			w := nodetest.Start(t, "n1", func(o *node.Options) {
				nodetest.Archiving(dir)(o)
				o.ArchiveStore = store
			})
			w.Propose("a", "T", 1)
			archiver := w.Parts().Archiver
			eventually.True(t, "the timeout to be reported", func() bool {
				return archiver.Failing() == 1 && strings.Contains(archiver.Tell().Failure, archive.ErrIdle.Error())
			})
			thaw()
			eventually.True(t, "the failure to end without new events", func() bool { return archiver.Failing() == 0 })
		})
	}
}
