package lab

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// Figures for bench/README.md, on a machine with nothing else to do:
//
//	go test ./jepsen-lite/lab -run Distant -v -distances 2ms,10ms,30ms,100ms,200ms -distant-rounds 50
var (
	distances     = flag.String("distances", "100ms", "round trips between the data centres")
	distantRounds = flag.Int("distant-rounds", 5, "how often each thing is measured")
)

// Each node is in a separate data centre, and clients are next to one of them. Leadership is stable, and an append takes one
// round trip, or two through a follower.
func TestCluster_Distant(t *testing.T) {
	sample.Long(t)
	l := newCluster(t)
	for _, text := range strings.Split(*distances, ",") {
		trip, err := time.ParseDuration(text)
		if err != nil {
			t.Fatal(err)
		}
		eventually.True(t, "the leader stays", func() bool { return stays(t, l, trip) }) // a busy machine can cause an occasional election
	}
}

// stays measures latency for each kind of client, and reports whether the leader stayed the same.
func stays(t *testing.T, l *Lab, trip time.Duration) bool {
	first, nodes := 0, []int{1, 2, 3}
	eventually.Succeeds(t, func() (err error) { first, err = leader(l.Node(1)); return err })
	leads := func() bool {
		now, err := leader(l.Node(1))
		return err == nil && now == first
	}
	for _, beside := range []int{first, first%3 + 1} {
		l.HealAll()
		for _, n := range nodes {
			l.Degrade(Quality{Delay: trip / 2}, OneWay([]int{n}, nodes)...)
			if n != beside {
				l.Degrade(Quality{Delay: trip / 2}, Between([]int{Client}, []int{n})...)
			}
		}
		c, trips := &distant{url: l.Node(beside).URL()}, trip
		if beside != first {
			trips = 2 * trip
		}
		var appended time.Duration
		eventually.TrueOr(t, func() bool { // a busy machine may take longer for a while
			appended = c.median(t, c.append)
			return appended <= trips+trip/2+20*time.Millisecond || !leads()
		}, func() string { return fmt.Sprintf("an append takes %v", appended) })
		if appended < trips && leads() {
			t.Errorf("an append took only %v", appended)
		}
		read, local := c.median(t, c.read("")), c.median(t, c.read("?consistency=local"))
		t.Logf("round trip %v, leader near %v: append %v, read %v, local read %v, 64 writers %.0f/s", trip, beside == first, appended, read, local, c.rate())
	}
	return leads()
}

// distant is a client with connections that stay open.
type distant struct {
	http.Client
	url string
}

func (d *distant) append() error {
	answer, err := d.Post(d.url+"/v1/streams/s/events", "application/json", strings.NewReader(`{"type":"T"}`))
	return finish(answer, err)
}

func (d *distant) read(how string) func() error {
	return func() error { return finish(d.Get(d.url + "/v1/streams/s/events/1" + how)) }
}

func finish(answer *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil || answer.StatusCode >= 300 {
		return fmt.Errorf("%s, %w", answer.Status, err)
	}
	return nil
}

func (d *distant) median(t *testing.T, do func() error) time.Duration {
	eventually.Succeeds(t, do) // also opens the connection
	var took []time.Duration
	for range *distantRounds {
		var begun time.Time
		eventually.Succeeds(t, func() error { begun = time.Now(); return do() })
		took = append(took, time.Since(begun))
	}
	slices.Sort(took)
	return took[len(took)/2].Round(100 * time.Microsecond)
}

// rate returns the events per second that 64 sequential clients achieve together.
func (d *distant) rate() float64 {
	d.Transport = &http.Transport{MaxIdleConnsPerHost: 64}
	var all sync.WaitGroup
	var done atomic.Int64
	begun := time.Now()
	for range 64 {
		all.Go(func() {
			for range *distantRounds {
				if d.append() == nil {
					done.Add(1)
				}
			}
		})
	}
	all.Wait()
	return float64(done.Load()) / time.Since(begun).Seconds()
}
