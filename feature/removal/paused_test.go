package removal_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// tightDisk always reports enough space for appends, but not for 30 MB of rows.
type tightDisk struct{ vfs.FS }

func (tightDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 64 << 20, TotalBytes: 256 << 20}, nil
}

// When an active projection pauses for disk space, its status, its reads and a waiting erasure all name that cause.
func TestPausedProjection_NamesTheCause(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		o.FS = tightDisk{vfs.Default}
		o.DiskReserve = 64 << 20
	})
	w.Define("copies", `{"match":{"category":"large"},"parts":{"Stored":"event.data.keys"},"key":"part","when":{"Stored":"{'text': event.data.text}"}}`)
	store := func(rowCount int) {
		t.Helper()
		keys := make([]string, rowCount)
		for i := range keys {
			keys[i] = fmt.Sprintf(`"%d"`, i)
		}
		body := fmt.Sprintf(`{"type":"Stored","tags":["rows:%d"],"data":{"text":"%030000d","keys":[%s]}}`, rowCount, 0, strings.Join(keys, ","))
		if status := w.Ask(t, "POST", "/v1/streams/large-1/events", body, nil); status != http.StatusCreated {
			t.Fatalf("the append has the status %d, want 201", status)
		}
	}
	awaitPause := func() (status api.Projection) {
		t.Helper()
		eventually.True(t, "the pause", func() bool { return w.Machine().Folds().IsPaused(w.Machine().Catalog().Newest("copies")) })
		eventually.True(t, "the status", func() bool { return w.Ask(t, "GET", "/v1/projections/copies", "", &status) == http.StatusOK })
		return status
	}
	store(1)
	eventually.True(t, "the first row", func() bool { return w.Ask(t, "GET", "/v1/projections/copies/rows/0", "", nil) == http.StatusOK })
	_, folded := w.Machine().Applied()
	store(1000)

	if status := awaitPause(); !status.Paused {
		t.Errorf("the status is %+v, want it to show the pause", status)
	}
	code, body := w.Get("/v1/projections/copies/rows/0?timeout=1s", "")
	if code != http.StatusServiceUnavailable || !strings.Contains(body, "disk space") {
		t.Errorf("a read returns %d %s, want 503 because of disk space", code, body)
	}

	w.Stop()
	w.Start()
	if status := awaitPause(); status.Position < folded {
		t.Errorf("after a restart, the projection is at position %d, want its stored progress, %d", status.Position, folded)
	}

	erasure := w.Erase("rows:1")
	eventually.Succeeds(t, func() error {
		w.Ask(t, "GET", "/v1/erasures/"+erasure.ID, "", &erasure)
		if len(erasure.Nodes) != 1 || !strings.Contains(erasure.Nodes[0].Waiting, "copies is paused") {
			return fmt.Errorf("the progress of the erasure is %+v, want it to name the paused projection", erasure.Nodes)
		}
		return nil
	})
}
