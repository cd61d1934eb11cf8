package rows_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/rows"
	"cairn/fsm/fsmtest"
)

// counting counts the checks of a context, of which each query makes at least one.
type counting struct {
	context.Context
	checks *atomic.Int64
}

func (c counting) Err() error {
	c.checks.Add(1)
	return c.Context.Err()
}

// An event must not make the long polls of other tenants repeat their queries. They still return a current checkpoint.
func TestAwaitChanges_WakesOnlyMatchingPrefixes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := fsmtest.NewLedger(t)
		m := fsmtest.OpenMachine(t, vfs.NewMem(), nil)
		defer m.Close()
		fsmtest.Outcomes(t, m, l.Logs)
		fsmtest.Define(t, l, m, "chores", `{"match":{"types":["Added"]},"when":{"Added":"{}"}}`)
		before := m.Position()

		var polls sync.WaitGroup
		var idleChecks atomic.Int64
		poll := func(ctx context.Context, prefix string, wantRows int, wantPosition uint64) {
			polls.Go(func() {
				polling, stop := context.WithTimeout(t.Context(), time.Minute)
				defer stop()
				c, err := m.AwaitChanges(ctx, polling, "chores", rows.ChangesQuery{After: before, Limit: 10, Bytes: 1 << 20, Prefix: prefix}, 0)
				if err != nil || len(c.Rows) != wantRows || c.Through != wantPosition {
					t.Errorf("poll for %q = %+v, %v; want %d rows up to position %d", prefix, c, err, wantRows, wantPosition)
				}
			})
		}
		for tenant := range 100 {
			poll(counting{t.Context(), &idleChecks}, fmt.Sprintf("t%d.", tenant), 0, before+3)
		}
		for _, prefix := range []string{"busy.", "busy.", "b", "busy.chore-1"} {
			poll(t.Context(), prefix, 1, before+1)
		}
		poll(counting{t.Context(), &idleChecks}, "busy.chore-10", 0, before+3)
		time.Sleep(time.Second)

		idleChecks.Store(0)
		for _, typ := range []string{"Added", "Added", "Ignored"} {
			fsmtest.Decided(t, m, l.Add(fsmtest.Appended(fsmtest.One("busy.chore-1", typ))))
			time.Sleep(time.Second)
		}
		if got := idleChecks.Load(); got != 0 {
			t.Errorf("the polls of other prefixes checked their context %d times, want no work", got)
		}
		polls.Wait()
	})
}
