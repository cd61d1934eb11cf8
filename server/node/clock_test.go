package node_test

import (
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A single node's clock was a year ahead. After it is corrected, event times still increase, and the log and the status report
// the skew.
func TestClock_WasAYearAhead(t *testing.T) {
	t.Parallel()
	var off atomic.Int64
	off.Store(int64(365 * 24 * time.Hour))
	n := nodetest.Start(t, "n1", func(o *node.Options) {
		o.Cluster.ClockOffset = func() time.Duration { return time.Duration(off.Load()) }
	})
	n.Append(10)
	off.Store(0)
	n.Append(20)
	eventually.True(t, "it to say so", func() bool {
		return n.Log.Count("the clock of an earlier leader was ahead: the times of events advance at half speed until the clocks reach them") > 0
	})

	view := n.Machine().View(0)
	defer view.Close()
	var times []int64
	for _, version := range []uint64{1, 2, 3} {
		e, err := view.EventAt("s-0", version)
		if err != nil {
			t.Fatal(err)
		}
		times = append(times, e.Time)
	}
	if times[1] <= times[0] || times[2] <= times[1] || times[2]-times[0] > int64(time.Second) {
		t.Errorf("the events' times are %v", times)
	}

	_, url := n.Cluster().Leader()
	answer, err := http.Get(url + "/v1/cluster")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var s api.Cluster
	if err := json.NewDecoder(answer.Body).Decode(&s); err != nil {
		t.Fatal(err)
	}
	if year := (365 * 24 * time.Hour).Seconds(); s.TimeAhead < year-3600 || s.TimeAhead > year {
		t.Errorf("the log's time is %v seconds ahead", s.TimeAhead)
	}
	metrics, err := n.Metrics().Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range metrics {
		if m.GetName() == "cairn_log_time_ahead_seconds" && m.Metric[0].Gauge.GetValue() > 364*24*3600 {
			return
		}
	}
	t.Error("no metric says so")
}
