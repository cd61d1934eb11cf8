package rows_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
)

const (
	openTasks = 500
	// tasksPerEntry is well below openTasks, and the projections catch up after each entry. So each task is stored as open
	// before it is finished, and leaves a tombstone in the index.
	tasksPerEntry = 250
)

// queueProjections returns the definitions of the task list, by name. All have the index "oldest".
func queueProjections() map[string]string {
	const created = `"indexes":{"oldest":["open","n"]},"when":{"Created":"{'open': true, 'n': event.data.amount}"`
	const guards = `,"guards":{"Finished":[{"rule":"state.open"}]}`
	closes := `{` + created + `,"Finished":"{'open': false}"}`
	ends := `{` + created + `},"ends":{"Finished":true}`
	return map[string]string{"plain": closes + "}", "guards": closes + guards + "}", "ends": ends + "}", "ends_guards": ends + guards + "}"}
}

// taskQueue is a machine in which a task is created whenever the oldest one is finished.
type taskQueue struct {
	b       *testing.B
	m       *Node
	l       *Ledger
	created int
}

// advance creates count tasks, finishes as many as keeps openTasks open, and waits for the projection.
func (q *taskQueue) advance(count int) {
	var commands []event.Command
	for range count {
		commands = append(commands, Appended(Amount(fmt.Sprint("task-", q.created), "Created", fmt.Sprint(q.created))))
		if q.created >= openTasks {
			commands = append(commands, Appended(One(fmt.Sprint("task-", q.created-openTasks), "Finished")))
		}
		q.created++
	}
	for _, outcome := range Outcomes(q.b, q.m, []*raft.Log{q.l.Add(commands...)}) {
		if !outcome.OK() {
			q.b.Fatalf("append: %+v", outcome)
		}
	}
	q.l.Logs = nil
	if err := q.m.Folds().WaitFolded(q.b.Context(), q.m.Catalog().Newest("tasks"), q.m.Position()); err != nil {
		q.b.Fatal(err)
	}
}

// readOldest reads the page of the 20 oldest open tasks.
func (q *taskQueue) readOldest() {
	open := expr.MapOf([]string{"open"}, []expr.Value{expr.BoolOf(true)})
	query := rows.Query{Limit: 20, Bytes: 1 << 20, Index: projection.IndexQuery{Name: "oldest", Match: open}}
	page, err := q.m.Rows(q.b.Context(), "tasks", query, q.m.Position())
	if want := fmt.Sprint("task-", q.created-openTasks); err != nil || len(page.Rows) != query.Limit || page.Rows[0].Key != want {
		q.b.Fatalf("got %d rows, %v; want %d, beginning with %s", len(page.Rows), err, query.Limit, want)
	}
}

// cpuTimeOf returns the CPU time of a call, without that of other goroutines, such as compactions.
func cpuTimeOf(b *testing.B, call func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	used := func() time.Duration {
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
			b.Fatal(err)
		}
		return time.Duration(t.Nano())
	}
	before := used()
	call()
	return used() - before
}

// newTaskQueue returns a queue in which a number of tasks are finished, and no page has been read.
func newTaskQueue(b *testing.B, definition string, finished int) *taskQueue {
	m := OpenMachine(b, vfs.NewMem(), func(o *fsm.Options) { o.CacheBytes = 64 << 20 })
	b.Cleanup(func() { m.Close() })
	q := &taskQueue{b: b, m: m, l: NewLedger(b)}
	Outcomes(b, m, q.l.Logs)
	Define(b, q.l, m, "tasks", definition)
	for q.created < finished+openTasks {
		q.advance(tasksPerEntry)
	}
	return q
}

// BenchmarkOldestOpenTasks measures the CPU time of the first page of a work queue after a thousand finished tasks (small) and
// after a million (large). It reads the two queues in turns, so that a busy machine affects both alike, and finishes one task
// before each page. No page is read while a queue is filled, so its first page meets all tombstones for the first time, as
// after a restart. Run it with a fixed count, which limits the additional finished tasks:
//
//	go test ./feature/rows -run '^$' -bench OldestOpenTasks -benchtime 500x
//
// With -short, it stops at 20,000 tasks instead of a million.
func BenchmarkOldestOpenTasks(b *testing.B) {
	largeCount := 1_000_000
	if testing.Short() {
		largeCount = 20_000
	}
	for _, name := range []string{"plain", "guards", "ends", "ends_guards"} {
		b.Run(name, func(b *testing.B) {
			small := newTaskQueue(b, queueProjections()[name], 1000)
			large := newTaskQueue(b, queueProjections()[name], largeCount)
			smallFirst := cpuTimeOf(b, small.readOldest)
			largeFirst := cpuTimeOf(b, large.readOldest)
			var smallPages, largePages time.Duration
			for b.Loop() {
				small.advance(1)
				smallPages += cpuTimeOf(b, small.readOldest)
				large.advance(1)
				largePages += cpuTimeOf(b, large.readOldest)
			}
			b.ReportMetric(0, "ns/op") // omits the elapsed time, which includes the appends
			b.ReportMetric(float64(smallPages)/float64(b.N), "small-page-ns")
			b.ReportMetric(float64(largePages)/float64(b.N), "large-page-ns")
			b.ReportMetric(float64(largePages)/float64(smallPages), "large/small")
			b.ReportMetric(float64(smallFirst), "small-first-page-ns")
			b.ReportMetric(float64(largeFirst), "large-first-page-ns")
		})
	}
}
