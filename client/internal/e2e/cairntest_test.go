package e2e

import (
	"path/filepath"
	"testing"

	"cairn/client/cairntest"
	"cairn/event"
	"cairn/internal/built"
)

func TestCairntest_Start(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "cairn")
	if err := built.Cairn(binary); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CAIRN_BIN", binary)
	t.Setenv("CAIRN_NODE", deadNode(t))
	if r, err := cairntest.Start(t).Append(t.Context(), "a-1", []event.Event{{Type: "A"}}); err != nil || r.Version != 1 {
		t.Errorf("got version %d, %v, want 1", r.Version, err)
	}
}
