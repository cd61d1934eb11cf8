package main

import (
	"context"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"cairn/jepsen-lite/lab"
)

// measured maps metric names to their names in the history.
func measured() map[string]string {
	names := map[string]string{
		"cairn_log_rolls_total": "rolls", "cairn_savepoints_total": "savepoints", "cairn_raft_snapshots_total": "snapshots",
		"cairn_raft_installs_total": "installs", "cairn_index_flushes_total": "flushes", "cairn_index_compactions_total": "compactions",
		"cairn_index_write_stalls_total": "write stalls", "cairn_leadership_changes_total": "leadership changes",
		"cairn_log_saved_bytes": "packing", "cairn_scrub_passes_total": "scrubs",
	}
	for _, at := range overlapOccasions {
		names[`cairn_entry_overlaps_total{at="`+at+`"}`] = "overlaps at " + at
	}
	return names
}

// counters sums each node's metrics across restarts. It misses increments in the last second before a process exits.
type counters struct {
	stop func()

	mu    sync.Mutex
	total map[int]map[string]int64 // by node and name; under mu
	seen  map[int]map[string]int64 // last values of each running process; owned by the polling goroutine
}

func watchCounters(l *lab.Lab) *counters {
	c := &counters{total: map[int]map[string]int64{}, seen: map[int]map[string]int64{}}
	c.stop = repeat(time.Second, func(ctx context.Context) {
		for _, n := range l.Nodes() {
			if now, err := measure(ctx, n); err == nil { // the node may be down
				c.add(n.Number(), now)
			}
		}
	})
	return c
}

// of returns the sums of a node.
func (c *counters) of(node int) map[string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.total[node])
}

// measure reads the counters of a node's present process.
func measure(ctx context.Context, n *lab.Node) (map[string]int64, error) {
	text, err := n.Endpoint().Get(ctx, &http.Client{Timeout: time.Second}, "/metrics")
	if err != nil {
		return nil, err
	}
	values := map[string]int64{}
	names := measured()
	for line := range strings.SplitSeq(string(text), "\n") {
		metric, value, _ := strings.Cut(line, " ")
		if name, ok := names[metric]; ok {
			v, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return nil, err
			}
			values[name] = int64(v)
		}
	}
	return values, nil
}

func (c *counters) add(node int, values map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.total[node] == nil {
		c.total[node], c.seen[node] = map[string]int64{}, map[string]int64{}
	}
	for name, v := range values {
		before := c.seen[node][name]
		if v < before { // a new process begins at 0
			before = 0
		}
		c.total[node][name] += v - before
		c.seen[node][name] = v
	}
}
