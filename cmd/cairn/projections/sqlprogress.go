package projections

import (
	"sync"
	"sync/atomic"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/sqlcache"
	"cairn/feature/offline"
)

// slowQuery is the time after which a query shows its progress, and the interval between progress lines without a terminal.
const slowQuery = 2 * time.Second

const slowQueryAdvice = "a query is slow while it fills the local cache; for large logs, use DuckDB: " + sqlcache.LargeLogsGuide

// showSlowQuery shows the progress that is passed to report, but only once the query has turned out to be slow. The caller must call stop
// before it prints the result, and may call it again.
func showSlowQuery(bar *cli.Progress) (report func(sqlcache.Progress), stop func()) {
	bar.LineInterval = slowQuery
	var latest atomic.Pointer[sqlcache.Progress]
	var showing sync.WaitGroup
	stopped := make(chan struct{})
	advise := sync.OnceFunc(func() { bar.Printf("%s", slowQueryAdvice) })
	show := func() {
		defer bar.Clear()
		for pause := slowQuery; ; pause = 100 * time.Millisecond {
			select {
			case <-stopped:
				return
			case <-time.After(pause):
			}
			advise()
			now := latest.Load()
			state := cli.ProgressState{Progress: offline.Progress{Stage: now.Stage, Done: now.Events}, Fraction: now.Fraction}
			if now.Events > 0 {
				state.Unit = "events"
			}
			bar.Report(state)
		}
	}

	report = func(now sqlcache.Progress) {
		isFirst := latest.Swap(&now) == nil
		if isFirst { // the time to connect does not count
			showing.Go(show)
		}
	}
	return report, sync.OnceFunc(func() {
		close(stopped)
		showing.Wait()
	})
}
