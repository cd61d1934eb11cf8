package node_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"cairn/feature/archive"
	"cairn/feature/task"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A node that has diverged from a quorum rejoins without shutting down. It must record that no upload is in progress, or its
// next run would delay erasures.
func TestDiverged_RecordsEndOfUploads(t *testing.T) {
	unused := httptest.NewServer(http.NotFoundHandler())
	defer unused.Close()
	for name, value := range map[string]string{ // the node only parses these settings, because the test supplies the store
		"AWS_ENDPOINT_URL": unused.URL, "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test-secret",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	w := nodetest.Start(t, "n1", nil)
	w.Propose("a", "T", 1)
	w.Stop()

	w.Options.Archive = "s3://bucket"
	w.Options.ArchiveStore = archive.NewFolder(nil, t.TempDir())
	w.Options.OnFatal = func(error) {}
	w.Options.InterceptTask = func(background *task.Task) {
		if background.Name == "archive" {
			background.Step = func(context.Context) error { return task.ErrDone }
		}
	}
	w.Start()
	defer w.Stop()

	for _, rejoins := range []bool{false, true} {
		w.Fatal(&node.DivergedError{Diverged: rejoins})
		if got, want := w.Parts().Dir.Archive().Running, !rejoins; got != want {
			t.Errorf("after a divergence with rejoin = %t, the recorded Running = %t, want %t", rejoins, got, want)
		}
	}
}
