package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

type resource int

const (
	bytesRead resource = iota
	bytesWritten
	bytesUploaded
	cpuTime
	resourceCount
)

var resourceNames = [resourceCount]string{"read", "written", "uploaded", "CPU time"}

func (r resource) format(amount int64) string {
	if r == cpuTime {
		return measure.Short(time.Duration(amount))
	}
	return fmt.Sprintf("%.2f MB", float64(amount)/1e6)
}

// cost is the amount of each resource, in bytes or nanoseconds.
type cost [resourceCount]int64

// uploadCounter adds up the files that appear or change in an archive directory. It misses a file that exists only between
// two scans.
type uploadCounter struct {
	dir        string
	modified   map[string]time.Time // by path
	bytes      int64
	lastUpload time.Time
}

func (u *uploadCounter) scan() {
	_ = filepath.Walk(u.dir, func(path string, info fs.FileInfo, err error) error { // the node may delete a file at any time
		isComplete := err == nil && info.Mode().IsRegular() && !strings.HasSuffix(path, ".tmp")
		if isComplete && !u.modified[path].Equal(info.ModTime()) {
			u.modified[path] = info.ModTime()
			u.bytes += info.Size()
			u.lastUpload = time.Now()
		}
		return nil
	})
}

// used returns running totals, whose differences are meaningful while the node keeps running.
func (s *dailyStore) used() (total cost, err error) {
	s.uploads.scan()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.node.PID()))
	if err != nil {
		return total, err
	}
	if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &total[bytesRead], &total[bytesWritten]); err != nil {
		return total, fmt.Errorf("parse the I/O counters of %s: %w", s.node.Name, err)
	}
	total[bytesUploaded] = s.uploads.bytes
	total[bytesWritten] -= s.uploads.bytes
	cpu, err := local.CPUTime(s.node.PID())
	total[cpuTime] = int64(cpu)
	return total, err
}

// averageCost performs steps a number of times, and returns what the node has used for one repetition.
func (s *dailyStore) averageCost(ctx context.Context, times int, steps ...step) (average cost, err error) {
	before, err := s.used()
	for i := 0; i < times && err == nil; i++ {
		err = inSequence(ctx, steps...)
	}
	if err != nil {
		return average, err
	}
	after, err := s.used()
	for r := range average {
		average[r] = (after[r] - before[r]) / int64(times)
	}
	return average, err
}
