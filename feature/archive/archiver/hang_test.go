package archiver_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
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
