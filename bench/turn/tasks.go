package turn

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"cairn/bench/shop"
)

// primingTasks is the number of tasks that each caller runs before the warm-up.
const primingTasks = 8

// Tasks runs the jobs or workflows of a turn, and afterwards checks the results that the store holds.
type Tasks struct {
	Order *Order
	// Do starts a task, and returns when its end is stored. It must be safe for concurrent use.
	Do func(ctx context.Context, task int) error
	// Stored reads the results of all tasks from the store, each task's in the order in which they were stored.
	Stored func(ctx context.Context) (map[int][]int, error)

	started atomic.Int64
}

func (t *Tasks) next(ctx context.Context, _ int) error { return t.Do(ctx, int(t.started.Add(1))) }

// Prime runs some tasks, so that connections are open and tables are not empty.
func (t *Tasks) Prime(ctx context.Context) error {
	callers, ctx := errgroup.WithContext(ctx)
	callers.SetLimit(t.Order.Callers)
	for range primingTasks * t.Order.Callers {
		callers.Go(func() error { return t.next(ctx, 0) })
	}
	return callers.Wait()
}

// Run is the [Work] of the turn.
func (t *Tasks) Run(ctx context.Context, p Period) (Outcome, error) {
	outcome, err := Loop(ctx, p, t.Order.Callers, t.next)
	if err != nil {
		return outcome, err
	}
	stored, err := t.Stored(ctx)
	if err != nil {
		return outcome, err
	}
	want := shop.JobResults
	if t.Order.Work == Workflow {
		want = shop.WorkflowResults
	}
	return outcome, shop.CheckResults(stored, int(t.started.Load()), want)
}

// Milestone lets the caller of a task wait until a worker in the same process has reached some point of that task. It is
// safe for concurrent use, and its zero value is ready.
type Milestone struct{ byTask sync.Map }

func (m *Milestone) of(task int) chan struct{} {
	reached, _ := m.byTask.LoadOrStore(task, make(chan struct{}, 1))
	return reached.(chan struct{})
}

// Reach never blocks, and may be repeated, as it is when a workflow is replayed.
func (m *Milestone) Reach(task int) {
	select {
	case m.of(task) <- struct{}{}:
	default:
	}
}

// Await returns when the task has reached the milestone. It may be called once for each task.
func (m *Milestone) Await(ctx context.Context, task int) error {
	select {
	case <-m.of(task):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
