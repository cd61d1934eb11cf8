package processes_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/httpapi/apitest"
)

// waitingFor returns the event with which the workflow of an order starts to wait for a row.
func waitingFor(order int, projection, key, where string) event.Event {
	return event.Event{
		Stream: fmt.Sprint("fulfil-", order), Type: "fulfil.Waiting", ID: event.NewID(), Tags: []string{fmt.Sprint("order:", order), process.RowTag},
		Data: []byte(`{"for":[]}`), Meta: fmt.Appendf(nil, `{"row":{"projection":%q,"key":%q,"where":%q}}`, projection, key, where),
	}
}

// BenchmarkIdleWaiters reports the CPU time of the whole process per append, for an in-memory node. Appends are paced
// at 1,000 per second, because waiters also work on timers. They change the projection that the workflows wait for,
// but other rows of it. The long polls follow another projection. Run it with -benchtime 5000x.
func BenchmarkIdleWaiters(b *testing.B) {
	for _, c := range []struct{ waits, polls int }{{0, 0}, {10_000, 0}, {0, 1_000}} {
		b.Run(fmt.Sprintf("row_waits=%d/long_polls=%d", c.waits, c.polls), func(b *testing.B) {
			s := apitest.Serve(b, apitest.NewNode())
			const counting = `{"match":{"category":%q},"init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`
			for path, body := range map[string]string{
				fulfil: definition, "/v1/projections/stock": fmt.Sprintf(counting, "stock"), "/v1/projections/quiet": fmt.Sprintf(counting, "quiet"),
			} {
				if a := s.Do("PUT", path, body, apitest.IsJSON); a.Status >= 300 {
					b.Fatalf("%s: %d %s", path, a.Status, a.Body)
				}
			}
			startRowWaits(b, s, c.waits)
			defer startLongPolls(b, s, c.polls)()
			time.Sleep(time.Second) // let the waiters finish their first check
			runtime.GC()
			begun, used := time.Now(), cpuTime(b)
			for i := 0; b.Loop(); i++ {
				time.Sleep(time.Until(begun.Add(time.Duration(i) * time.Millisecond)))
				s.Store.Add(event.Event{Stream: fmt.Sprint("stock-busy", i%100), Type: "Added"})
			}
			b.ReportMetric(float64((cpuTime(b)-used).Microseconds())/float64(b.N), "cpu-µs/append")
		})
	}
}

// startRowWaits makes n workflows wait for a projection row each. To know that all waits are registered, it starts one more
// workflow and waits until that is woken.
func startRowWaits(b *testing.B, s *apitest.Server, n int) {
	for i := range n {
		key := fmt.Sprint("stock-", i)
		s.Store.Add(event.Event{Stream: key, Type: "Added"}, waitingFor(i, "stock", key, "state.n > 1"))
	}
	last := s.Store.Add(event.Event{Stream: "stock-last", Type: "Added"}, waitingFor(n, "stock", "stock-last", "true"))
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	if err := s.Store.Machine.WaitPosition(ctx, last+1); err != nil {
		b.Fatalf("no workflow was woken: %v", err)
	}
}

func startLongPolls(b *testing.B, s *apitest.Server, n int) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	req, err := http.NewRequest("GET", fmt.Sprint(s.URL, "/v1/projections/quiet/changes?wait=1m&after=", s.Store.Last()), nil)
	if err != nil {
		b.Fatal(err)
	}
	var polls sync.WaitGroup
	for range n {
		polls.Go(func() {
			resp, err := s.HTTP1.Do(req.Clone(ctx))
			if err == nil {
				err = resp.Body.Close()
			}
			if ctx.Err() == nil {
				b.Errorf("a long poll ended early: %v", err)
			}
		})
	}
	for s.RequestNode().Streams.Load() < int64(n) && !b.Failed() {
		time.Sleep(10 * time.Millisecond)
	}
	return func() { cancel(); polls.Wait() }
}

func cpuTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
