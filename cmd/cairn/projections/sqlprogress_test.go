package projections

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/sqlcache"
)

func TestShowSlowQuery_WithoutTerminal(t *testing.T) {
	const advice = "cairn: " + slowQueryAdvice + "\n"
	for steps, want := range map[uint64]string{
		1: "",
		2: advice,
		3: advice + "███████████████░░░░░  75 %  loading: 3,000 events, 500/s, 2s left\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			report, stop := showSlowQuery(cli.NewProgress(&stderr))
			time.Sleep(time.Minute) // a slow connection
			for step := uint64(1); step <= steps; step++ {
				report(sqlcache.Progress{Stage: "loading", Events: 1000 * step, Fraction: float64(step) / 4})
				time.Sleep(1510 * time.Millisecond)
			}
			stop()
			stop()
			if got := stderr.String(); got != want {
				t.Errorf("after %d steps: got %q, want %q", steps, got, want)
			}
		})
	}
}
