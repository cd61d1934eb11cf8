package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// contender is a store with one way to use it.
type contender struct {
	name, server string // the server is a file of the folder -bin
	bin          string // another folder; "" = that one
	arguments    func(n *local.Node, all []*local.Node) ([]string, error)
	// open waits until the cluster is ready and connects so many writers. Each figure calls it once.
	open func(ctx context.Context, all []*local.Node, writers int) (store, error)
}

// store is a client of a running cluster. Any goroutine may call its methods.
type store interface {
	// add appends events to a stream and returns when they are acknowledged.
	add(ctx context.Context, stream string, events int) error
	// read returns how many events came, with their data, of the first so many.
	read(ctx context.Context, events int) (int, error)
	close()
}

func contenders() []*contender {
	return []*contender{etcd(), jetStream(true), jetStream(false), cairnHTTP(), cairnClient()}
}

// work is a way to write.
type work struct{ writers, batch int }

var works = []work{{1, 1}, {64, 1}, {256, 1}, {8, 100}}

func (w work) String() string {
	text := fmt.Sprintf("%d writers", w.writers)
	if w.writers == 1 {
		text = "1 writer"
	}
	if w.batch > 1 {
		text += fmt.Sprintf(" × %d events", w.batch)
	}
	return text
}

const streams = 1000

func streamName(n int) string { return fmt.Sprintf("stream-%04d", n%streams) }

// payload is the data of every event: an object of 256 bytes.
var payload = []byte(`{"amount":100,"note":"` + strings.Repeat("0123456789abcdef", 15)[:232] + `"}`)

// figure is what was measured, over all rounds.
type figure struct {
	events  int
	seconds float64
	took    measure.Histogram // of each request
	failed  uint64            // requests
	cpu     cpu
}

func (f *figure) rate() float64 {
	if f.seconds == 0 {
		return 0
	}
	return float64(f.events) / f.seconds
}

const startLimit = 2 * time.Minute // until a cluster is ready

// write has writers append, each as soon as its last append is acknowledged.
func (s *settings) write(ctx context.Context, c *contender, all []*local.Node, w work, f *figure) error {
	st, err := c.open(ctx, all, w.writers)
	if err != nil {
		return err
	}
	defer st.close()
	runtime.GC() // so that this store doesn't pay for the garbage of the one before
	begin := time.Now().Add(time.Duration(s.warmup * float64(time.Second)))
	end := begin.Add(s.duration())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan measure.Result, 1)
	go func() { // ends soon after the time is over
		result <- measure.Run(ctx, w.writers, begin, end, func(i int) func(context.Context) error {
			stream := i * streams / w.writers
			return func(ctx context.Context) error {
				stream++
				return st.add(ctx, streamName(stream), w.batch)
			}
		})
	}()
	before, err := readAt(ctx, all, begin)
	if err != nil {
		cancel()
	}
	after, err2 := readAt(ctx, all, end)
	got := <-result
	if err := errors.Join(err, err2, ctx.Err()); err != nil {
		return err
	}
	if got.Took.Count == 0 {
		return errors.Join(errors.New("nothing was acknowledged in the time of the measurement"), got.Err)
	}
	f.took.Merge(&got.Took)
	f.failed += got.Failed
	f.events += int(got.Took.Count) * w.batch
	f.seconds += s.seconds
	f.cpu.add(before, after)
	return nil
}

// fill appends the events for the scan.
func (s *settings) fill(ctx context.Context, c *contender, all []*local.Node) error {
	const writers, batch = 8, 100
	st, err := c.open(ctx, all, writers)
	if err != nil {
		return err
	}
	defer st.close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	var left atomic.Int64
	left.Store(int64(s.events / batch))
	errs := make([]error, writers)
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			for stream := i * streams / writers; left.Add(-1) >= 0 && errs[i] == nil; stream++ {
				errs[i] = st.add(ctx, streamName(stream), batch)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// scan reads the first events repeatedly until the time is over. The first time is to warm up.
func (s *settings) scan(ctx context.Context, c *contender, all []*local.Node, f *figure) error {
	st, err := c.open(ctx, all, 1)
	if err != nil {
		return err
	}
	defer st.close()
	ctx, cancel := context.WithTimeout(ctx, s.duration()+10*time.Minute)
	defer cancel()
	for begun, warm := time.Now(), false; ; {
		n, err := st.read(ctx, s.events)
		if err == nil && n != s.events {
			err = fmt.Errorf("got %d events of %d", n, s.events)
		}
		if err != nil {
			return err
		}
		if !warm {
			begun, warm = time.Now(), true
			continue
		}
		f.events += n
		if took := time.Since(begun); took >= s.duration() {
			f.seconds += took.Seconds()
			return nil
		}
	}
}
