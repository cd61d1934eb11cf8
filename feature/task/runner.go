package task

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster/membership"
)

// Runner starts the background tasks of a node and reports their failures. It is a prometheus.Collector.
type Runner struct {
	// Intercept, if not nil, may change each task before it starts. Tests use it to inject failures.
	Intercept func(*Task)

	logger  *slog.Logger
	errors  *prometheus.CounterVec
	failing *prometheus.Desc

	mu    sync.Mutex
	loops map[string]*Loop // by name; guarded by mu
}

// NewRunner returns a Runner without tasks.
func NewRunner(logger *slog.Logger) *Runner {
	label := []string{"task"}
	return &Runner{
		logger: logger, loops: map[string]*Loop{},
		errors:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "cairn_task_errors_total", Help: "Failed steps of a background task."}, label),
		failing: prometheus.NewDesc("cairn_task_failing_seconds", "How long a background task has kept failing or made no progress; 0 if it works.", label, nil),
	}
}

// Start runs the first step of t immediately, and further steps until the caller closes the Loop.
func (r *Runner) Start(t Task) *Loop {
	if r.Intercept != nil {
		r.Intercept(&t)
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &Loop{task: t, logger: r.logger.With("task", t.Name), errors: r.errors.WithLabelValues(t.Name), cancel: cancel}
	l.watch = stallWatch{limit: cmp.Or(t.StallAfter, defaultStallAfter), logger: l.logger}
	l.running.Go(func() { l.run(ctx) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loops[t.Name] = l
	return l
}

// Failures returns the failing and the stalled tasks, sorted by name. Each error is shortened to one line, because nodes send it in
// every status response.
func (r *Runner) Failures() (all []membership.TaskFailure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(r.loops)) {
		if since, err := r.loops[name].Failure(); err != nil {
			text := fmt.Sprintf("%.400s", strings.ReplaceAll(err.Error(), "\n", "; "))
			all = append(all, membership.TaskFailure{Task: name, Since: since.UTC(), Error: text})
		}
	}
	return all
}

// Describe implements prometheus.Collector.
func (r *Runner) Describe(out chan<- *prometheus.Desc) {
	r.errors.Describe(out)
	out <- r.failing
}

// Collect implements prometheus.Collector.
func (r *Runner) Collect(out chan<- prometheus.Metric) {
	r.errors.Collect(out)
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, l := range r.loops {
		seconds := 0.0
		if since, err := l.Failure(); err != nil {
			seconds = time.Since(since).Seconds()
		}
		out <- prometheus.MustNewConstMetric(r.failing, prometheus.GaugeValue, seconds, name)
	}
}
