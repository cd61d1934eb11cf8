package main

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// others measures the CPU use of unrelated processes, because timeouts mean little while the cluster is starved.
type others struct {
	begun time.Time
	stop  func()

	mu   sync.Mutex
	seen []history.Busy // At counts from begun; under mu
}

// othersEvery is the time between two measurements.
const othersEvery = 500 * time.Millisecond

func watchOthers() *others {
	o := &others{begun: time.Now()}
	before, initialErr := readWork("/proc")
	o.stop = repeat(othersEvery, func(context.Context) {
		if w, err := readWork("/proc"); err == nil && initialErr == nil {
			o.add(history.Busy{At: time.Since(o.begun), Others: w.others(&before)})
			before = w
		}
	})
	return o
}

func (o *others) add(b history.Busy) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.seen = append(o.seen, b)
}

func (o *others) last() (b history.Busy) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.seen); n > 0 {
		b = o.seen[n-1]
	}
	return b
}

// of returns the samples on the clock of a recording whose current time is now.
func (o *others) of(now time.Duration) (all []history.Busy) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := time.Since(o.begun) - now
	for _, b := range o.seen {
		b.At -= before
		if b.At > 0 {
			all = append(all, b)
		}
	}
	return all
}

// patience returns a context that is cancelled after d, not counting time lost to unrelated processes.
func (o *others) patience(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, _, cancel := o.draining(ctx, d)
	return ctx, cancel
}

// draining is like patience, but starts again whenever remaining reports a smaller backlog than ever before. A backlog
// grows with the length of the run, so no fixed time suits it.
func (o *others) draining(ctx context.Context, d time.Duration) (_ context.Context, remaining func(int), _ context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var shrank atomic.Bool
	go func() {
		defer cancel()
		for left, begun := d, time.Now(); left > 0 && sleep.For(ctx, min(left, othersEvery)) == nil; begun = time.Now() {
			left -= max(o.last().Given(time.Since(begun)), time.Millisecond)
			if shrank.Swap(false) {
				left = d
			}
		}
	}()
	least := math.MaxInt
	return ctx, func(backlog int) {
		if backlog > 0 && backlog < least { // an empty backlog can be a gap between two steps
			least = backlog
			shrank.Store(true)
		}
	}, cancel
}

// work is cumulative CPU time in ticks.
type work struct{ all, idle, ours int64 }

// others returns the fraction of CPU time used by processes other than the harness and its nodes.
func (w *work) others(before *work) float64 {
	all := w.all - before.all
	if all <= 0 {
		return 0
	}
	idle := w.idle - before.idle
	ours := w.ours - before.ours
	return max(0, float64(all-idle-ours)/float64(all))
}

// readWork reads CPU times from the procfs at proc, which may list the whole machine. It counts this process's children as nodes.
func readWork(proc string) (w work, err error) {
	text, err := os.ReadFile(filepath.Join(proc, "stat"))
	if err != nil {
		return w, err
	}
	var user, nice, system, idle, ioWait, irq, softIRQ, steal int64 // the other numbers are included in these
	if _, err := fmt.Sscan(string(text), new(string), &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &steal); err != nil {
		return w, fmt.Errorf("%s/stat: %w", proc, err)
	}
	w.idle = idle + ioWait
	w.all = w.idle + user + nice + system + irq + softIRQ + steal
	self, err := os.Readlink(filepath.Join(proc, "self")) // proc may number processes differently
	if err != nil {
		return w, err
	}
	processes, err := filepath.Glob(filepath.Join(proc, "[0-9]*", "stat"))
	if err != nil {
		return w, err
	}
	for _, name := range processes {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // it has ended
		}
		// The name is in brackets and may have any characters. After it come the state, the
		// parent's number and 9 other numbers, then the time of the process, in two parts, and that
		// of its children that have ended.
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
		const (
			parentField    = 1
			firstTimeField = 11
			timeFieldsEnd  = 15
		)
		if len(fields) < timeFieldsEnd {
			return w, fmt.Errorf("%s is %q", name, text)
		}
		if fields[parentField] != self && filepath.Base(filepath.Dir(name)) != self {
			continue
		}
		for _, field := range fields[firstTimeField:timeFieldsEnd] {
			ticks, err := strconv.ParseInt(field, 10, 64)
			if err != nil {
				return w, fmt.Errorf("%s: %w", name, err)
			}
			w.ours += ticks
		}
	}
	return w, nil
}
