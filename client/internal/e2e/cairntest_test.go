package e2e

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/cairntest"
	"cairn/client/internal/clienttest"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/testbin"
)

func TestCairntest_Start(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "cairn")
	if err := testbin.Cairn(binary); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CAIRN_BIN", binary)
	t.Setenv("CAIRN_NODE", deadNode(t))
	if r, err := cairntest.Start(t).Append(t.Context(), "a-1", []event.Event{{Type: "A"}}); err != nil || r.Version != 1 {
		t.Errorf("got version %d, %v, want 1", r.Version, err)
	}
	t.Setenv("CAIRN_BIN", filepath.Dir(binary))
	t.Run("definitions", testReleasedProcess)
}

// testReleasedProcess runs a worker that differs from its released definition, and parks an instance.
func testReleasedProcess(t *testing.T) {
	var logged strings.Builder
	node := cairntest.StartNode(t, "../../../clients/testdata/definitions")
	c, err := client.New(client.Config{Nodes: []string{node}, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	clienttest.NoError(t, err)
	defer c.Close()
	r, err := c.Append(t.Context(), "visit-7", []event.Event{{Type: "Booked", Tags: []string{"patient:7"}, Data: []byte(`{"mail":"ann"}`)}})
	clienttest.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	remind := process.Definition{Name: "remind", Key: "patient", Begins: "Booked", Hears: []string{"Moved"}, Run: func(p *process.Process) error {
		_, err := process.Do(p, "Mailed", func(context.Context, *process.Step) (any, error) {
			stop()
			return nil, client.Park("no address")
		})
		return err
	}}
	clienttest.NoError(t, remind.Define(ctx, c))
	if err := remind.Work(ctx, c, client.WorkOptions{}); ctx.Err() == nil {
		t.Fatal(err)
	}
	if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "added_types=[Moved]") {
		t.Errorf("got log %q, want one warning about Moved", got)
	}
	want := client.ProcessStatus{State: "parked", Reason: "Mailed: no address"}
	if got, err := c.ProcessStatus(t.Context(), "remind", "patient:7"); err != nil || got != want {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if _, err := c.ProcessStatus(t.Context(), "remind", "patient:8"); !client.IsNotFound(err) {
		t.Errorf("got %v for an unknown instance, want not-found", err)
	}
	if got, err := c.EventGroups(t.Context(), r.First); err != nil || len(got.Groups) != 1 {
		t.Errorf("got %+v, %v, want one group", got, err)
	}
	if got, err := c.EventChanges(t.Context(), r.First); err != nil || len(got.Changes) != 1 || got.Changes[0].Key != "ann" {
		t.Errorf("got %+v, %v, want a change of row ann", got, err)
	}

	remind.Begins, remind.Hears = "Moved", []string{"Booked"}
	clienttest.NoError(t, remind.Define(t.Context(), c))
	if got := logged.String(); !strings.Contains(got, "from=Booked to=Moved") {
		t.Errorf("got log %q, want a warning about the new start type", got)
	}
}
