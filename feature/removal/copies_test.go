package removal_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/event"
	"cairn/feature/work"
	"cairn/server/node/nodetest"
)

// Earlier data directories and unfinished downloads keep an erasure incomplete. Other directories do not.
func TestErase_WaitsForCopies(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Name("Secretia", "customer:9", 1)
	e, data := w.Erase("customer:9"), w.Parts().Dir.Path()
	w.AwaitGone(e.ID, 1)
	for suffix, phase := range map[string]string{
		".diverged": "moved-aside", "/.diverged": "moved-aside", ".2026-01-02-030405": "moved-aside", "/.old-1": "moved-aside",
		"/logs/main/repair.tmp": "old-files", ".2": "complete", "/.aws": "complete",
	} {
		if err := os.MkdirAll(filepath.Join(data+suffix, "logs"), 0o700); err != nil {
			t.Fatal(err)
		}
		status := e
		status.Nodes = nil
		w.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &status)
		named := map[string]string{"moved-aside": "delete " + data + suffix, "complete": "n1 checked: "}[phase]
		if status.Nodes[0].Phase != phase || status.Gone != (phase == "complete") || !strings.Contains(status.Statement, named) {
			t.Errorf("with %s: got %+v, want phase %s", suffix, status, phase)
		}
		if err := os.RemoveAll(data + suffix); err != nil {
			t.Fatal(err)
		}
	}
}

// Retrying an append or a timer whose events were erased has the same outcome as any retry, however the events are
// grouped, and does not store the payloads again.
func TestErase_RetriesStoreNothing(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Append(1)
	named := func(id, name string) event.Event {
		return event.Event{Stream: "person-1", Type: "Named", ID: id, IDChosen: id != "", Tags: []string{name[:1]}, Data: []byte(`"` + name + `"`)}
	}
	propose := func(want event.OutcomeCode, events ...event.Event) {
		t.Helper()
		if got, err := w.Cluster().Propose(t.Context(), &event.Append{Events: events}); err != nil || got.Code != want {
			t.Errorf("got %+v, %v, want %v", got, err, want)
		}
	}
	send := func(want event.OutcomeCode) {
		propose(want, named("", "Secretia"), named("a", "Publica"), named("b", "Secretia"))
		timer, err := work.TimerCommand(&event.Append{Events: []event.Event{named("", "Secretia")}}, "timer", event.TimerSet{Due: 1 << 62})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := w.Cluster().ProposeSystem(t.Context(), timer); err != nil || got.Code != want {
			t.Errorf("the timer: got %+v, %v, want %v", got, err, want)
		}
	}
	send(event.Accepted)
	w.AwaitGone(w.Erase("S").ID, 1)
	send(event.Duplicate)
	propose(event.IDReused, named("", "Secretia"), named("a", "Paula"), named("b", "Secretia"))
	propose(event.IDReused, named("b", "Secretia"), named("a", "Publica"), named("c", "Publica"))
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
}
