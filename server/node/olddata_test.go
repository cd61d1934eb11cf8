package node_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// A node that has just lost its quorum still appears established, but may lack committed events. Unreadable old data
// passes every comparison, and may have the last copy of those events.
func TestOldData_KeptWithoutQuorum(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nil)
	first.Append(3)
	w := nodetest.Start(t, "n2", nil, first.Gossip)
	w.Await(first)
	old := w.Options.Dir + datadir.DivergedSuffix
	logs := filepath.Join(old, "logs")
	noError(t, os.MkdirAll(logs, 0o700))

	first.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if err := w.DeleteIfRedundant(ctx, old); err == nil {
		t.Error("the deletion succeeded without a quorum, want an error")
	}
	if _, err := os.Stat(logs); err != nil {
		t.Fatalf("the old data without a quorum: got %v, want it kept", err)
	}

	first.Start()
	eventually.Succeeds(t, func() error { return w.DeleteIfRedundant(t.Context(), old) })
	if _, err := os.Stat(logs); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the old data with a quorum: got %v, want it deleted", err)
	}
}
