package main

import (
	"context"
	"runtime"
	"slices"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// reading is the processor time that had been used up to a point in time, in seconds.
type reading struct {
	servers []float64 // nil = only Linux tells
	clients float64   // of this program
}

// readAt waits until then and takes a reading.
func readAt(ctx context.Context, all []*local.Node, then time.Time) (r reading, err error) {
	if err := measure.Sleep(ctx, time.Until(then)); err != nil {
		return r, err
	}
	for _, n := range all {
		if runtime.GOOS != "linux" {
			break
		}
		used, err := local.CPUTime(n.PID())
		if err != nil {
			return r, err
		}
		r.servers = append(r.servers, used.Seconds())
	}
	r.clients = local.OwnCPUTime().Seconds()
	return r, nil
}

// cpu is the time, in seconds of one core, that the sides of a measurement used.
type cpu struct {
	leader, followers float64 // the server that used most, and the mean of the others
	clients           float64
}

func (c *cpu) add(before, after reading) {
	used := make([]float64, len(before.servers))
	for i := range used {
		used[i] = after.servers[i] - before.servers[i]
	}
	slices.Sort(used)
	for i, u := range used {
		if i == len(used)-1 {
			c.leader += u
		} else {
			c.followers += u / float64(len(used)-1)
		}
	}
	c.clients += after.clients - before.clients
}

// startTime is how long a new cluster gets to end what it does at its start.
const startTime = 5 * time.Second

// rest measures what a cluster without clients uses.
func (s *settings) rest(ctx context.Context, c *contender, all []*local.Node, idle *figure) error {
	st, err := c.open(ctx, all, 1) // which waits until it is ready
	if err != nil {
		return err
	}
	st.close()
	begin := time.Now().Add(startTime)
	before, err := readAt(ctx, all, begin)
	if err != nil {
		return err
	}
	after, err := readAt(ctx, all, begin.Add(s.duration()))
	if err != nil {
		return err
	}
	idle.seconds += s.seconds
	idle.cpu.add(before, after)
	return nil
}
