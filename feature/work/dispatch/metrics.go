package dispatch

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/fsm"
	"cairn/fsm/group"
)

// groupCollector exports the backlog of each consumer group.
type groupCollector struct {
	m *fsm.Machine

	mu      sync.Mutex
	counted map[uint64]*countedGroup // keyed by the position that identifies the group (Group.Begin); guarded by mu
}

// countedGroup is a cached count of a group's backlog.
type countedGroup struct {
	State
	begun int64 // when the group was created or last moved
	at    time.Time
	took  time.Duration
}

const (
	// countShare limits the cost of scrapes: a group's count is cached for countShare times the time it took.
	countShare = 50
	// countTime limits the time of one scrape.
	countTime = 5 * time.Second
)

var (
	groupEvents = prometheus.NewDesc("cairn_group_events",
		"Unacknowledged events of a consumer group, by state: under_way (leased), waiting (awaiting delivery) or parked (dead-lettered). Counted up to 10,000.",
		[]string{"group", "state"}, nil)
	groupOldest = prometheus.NewDesc("cairn_group_oldest_event_seconds",
		"Age of a consumer group's oldest pending event that is not parked, measured from its append or the group's start, whichever is later; 0 if there is none.", []string{"group"}, nil)
	workHeld = prometheus.NewDesc("cairn_work_held",
		"1 while consumer groups and timers are suspended after a restore or recovery.", nil, nil)
)

// Collector returns the metrics of a machine's groups, to be registered by the caller.
func Collector(m *fsm.Machine) prometheus.Collector { return &groupCollector{m: m} }

// Describe implements prometheus.Collector.
func (c *groupCollector) Describe(out chan<- *prometheus.Desc) {
	out <- groupEvents
	out <- groupOldest
	out <- workHeld
}

// Collect implements prometheus.Collector.
func (c *groupCollector) Collect(out chan<- prometheus.Metric) {
	groups := c.m.Groups()
	held := 0.0
	if groups.StoppedByRestore() {
		held = 1
	}
	gauge := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	gauge(workHeld, held)

	ctx, cancel := context.WithTimeout(context.Background(), countTime)
	defer cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	counted := make(map[uint64]*countedGroup, len(c.counted))
	for _, g := range groups.All() {
		backlog := c.counted[g.Begin]
		if backlog == nil || time.Since(backlog.at) > countShare*backlog.took {
			if fresh, err := c.count(ctx, g); err == nil { // on a read error or timeout, keep the previous count
				backlog = fresh
			}
		}
		if backlog == nil {
			continue
		}
		counted[g.Begin] = backlog
		gauge(groupEvents, float64(backlog.UnderWay), g.Name, "under_way")
		gauge(groupEvents, float64(backlog.Waiting), g.Name, "waiting")
		gauge(groupEvents, float64(backlog.Parked), g.Name, "parked")
		oldestAge := time.Duration(0)
		if backlog.Oldest > 0 {
			oldestAge = max(0, time.Since(time.Unix(0, max(backlog.Oldest, backlog.begun))))
		}
		gauge(groupOldest, oldestAge.Seconds(), g.Name)
	}
	c.counted = counted
}

func (c *groupCollector) count(ctx context.Context, g *group.Group) (*countedGroup, error) {
	begin := time.Now()
	state, err := StateOf(ctx, c.m, g, max(begin.UnixNano(), c.m.Time()))
	if err != nil {
		return nil, err
	}
	backlog := &countedGroup{State: state, at: begin, took: time.Since(begin)}
	if old := c.counted[g.Begin]; old != nil {
		backlog.begun = old.begun
		return backlog, nil
	}
	v := c.m.View(0)
	defer v.Close()
	e, err := v.Event(g.Begin)
	backlog.begun = e.Time
	return backlog, err
}
