package archiver_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Only an archive that is known to be ahead stops linearizable reads for good. A node that restarts during an outage of the
// archive cannot compare its log, and must serve them anyway.
func TestArchive_OutageAtStartupKeepsReads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Append(10)
	w.AwaitArchive()
	w.Stop()
	away := filepath.Join(t.TempDir(), "away")
	if err := os.Rename(dir, away); err != nil {
		t.Fatal(err)
	}

	w.Start()
	for _, path := range []string{"/v1/events", "/readyz"} {
		eventually.True(t, "GET "+path+" to succeed", func() bool {
			status, _ := w.Get(path, "")
			return status == http.StatusOK
		})
	}
	if err := os.Rename(away, dir); err != nil {
		t.Fatal(err)
	}
	w.AwaitArchive()
}
