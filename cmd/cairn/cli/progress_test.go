package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/feature/offline"
)

func TestProgressLine(t *testing.T) {
	lines := func(done uint64, part float64) ProgressState {
		return ProgressState{offline.Progress{Done: done, Unit: "lines"}, part}
	}
	folding := func(done uint64) ProgressState {
		return ProgressState{Progress: offline.Progress{Stage: "folding", Done: done, Total: 4 << 20, Unit: "bytes"}}
	}
	for _, test := range []struct {
		now, begun ProgressState
		want       string
	}{
		{lines(12345, 0), ProgressState{}, "12,345 lines, 6,172/s"},
		{lines(100, 0.25), ProgressState{}, "█████░░░░░░░░░░░░░░░  25 %  100 lines, 50/s, 6s left"},
		{lines(100, 1.1), ProgressState{}, "████████████████████ 100 %  100 lines, 50/s, 0s left"},
		{folding(3 << 20), folding(2 << 20), "███████████████░░░░░  75 %  folding: 3.0 MiB, 512.0 KiB/s, 2s left"}, // resumed at 2 MiB, so the rate counts only 1 MiB
		{folding(2 << 20), folding(2 << 20), "██████████░░░░░░░░░░  50 %  folding: 2.0 MiB"},
		{ProgressState{Progress: offline.Progress{Stage: "opening the state"}}, ProgressState{}, "opening the state"},
	} {
		if got := progressLine(&test.now, &test.begun, 2*time.Second); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

// Without a terminal, progress is printed as separate lines.
func TestProgress_Lines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := NewProgress(&out)
		p.LineInterval = time.Minute
		for done := range uint64(100) {
			p.Stage(offline.Progress{Stage: "copy", Done: done, Total: 100, Unit: "events"})
			time.Sleep(time.Second)
		}
		if p.Clear(); !strings.HasSuffix(out.String(), " 60 %  copy: 60 events, 1/s, 40s left\n") || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("got %q", &out)
		}
	})
}
