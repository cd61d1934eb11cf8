package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// measureReads reads 100-event streams that span the log, the newest events of a tag on every 20th event, and a tag with 100 scattered
// events.
func (b *bench) measureReads(ctx context.Context) ([]line, error) {
	var lines []line
	for _, r := range []struct {
		name string
		path func(i int) string
	}{
		{"100 events of one stream, cold", func(i int) string {
			return fmt.Sprintf("/v1/streams/%s/events?limit=100", appendHundred(nil, b.step, i))
		}},
		{"newest 100 of a tag of each 20th event, cold", func(i int) string {
			return fmt.Sprintf("/v1/events?tag=region:%d&order=desc&limit=100", i%regions)
		}},
		{"newest 100 of a tag of 100 events, cold", func(i int) string {
			return fmt.Sprintf("/v1/events?tag=customer:%s&order=desc&limit=100", appendHundred(nil, b.step, i))
		}},
	} {
		took, err := b.coldReads(ctx, r.path)
		if err != nil {
			return lines, err
		}
		lines = append(lines, line{r.name, took.String()})
	}
	return lines, nil
}

// coldReads restarts the nodes and makes 20 requests for 100 events each, with nothing of the nodes' files in the page cache.
// What a node has read from the index for earlier requests stays in its memory.
func (b *bench) coldReads(ctx context.Context, path func(i int) string) (*measure.Histogram, error) {
	local.End(syscall.SIGTERM, b.c.nodes...)
	if err := b.c.start(ctx); err != nil {
		return nil, err
	}
	c, err := measure.Dial(ctx, measure.At(b.c.leader.Client))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	took := &measure.Histogram{}
	for i := range hundreds {
		for _, n := range b.c.nodes {
			if err := evictAll(n.Dir); err != nil {
				return nil, err
			}
		}
		// The connection and the handlers are warm; only the data are not.
		if _, err := c.Get("/v1/cluster"); err != nil {
			return nil, err
		}
		begun := time.Now()
		r, err := c.Get(path(i))
		took.Add(time.Since(begun))
		if err != nil {
			return nil, err
		}
		if n := bytes.Count(r.Body, []byte(`"position":`)); r.Status != 200 || n != 100 {
			return nil, fmt.Errorf("%d events of 100: %w", n, unexpected(path(i), r))
		}
	}
	return took, nil
}

// evictAll removes the pages of all files in a directory from the page cache.
func evictAll(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = local.Evict(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // a running node deletes files
			return nil
		}
		return err
	})
}

// measureScan reads the oldest events twice and shows the better rate: the first time less of it is in the page cache.
func (b *bench) measureScan(ctx context.Context) ([]line, error) {
	want := min(measuredEvents, b.s.steps[b.step]/2)
	best := 0.0
	for range 2 {
		begun := time.Now()
		events, err := b.scan(ctx, want)
		if err != nil || events != want {
			return nil, errors.Join(err, fmt.Errorf("got %d events of %d", events, want))
		}
		best = max(best, float64(events)/time.Since(begun).Seconds())
	}
	return []line{{"a scan, NDJSON, one connection", measure.Count(best) + " events/s"}}, nil
}

// scan returns how many events a read with a limit returns.
func (b *bench) scan(ctx context.Context, limit int) (events int, err error) {
	c, err := measure.Dial(ctx, measure.At(b.c.leader.Client))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	body, err := c.Stream(fmt.Sprintf("/v1/events?limit=%d", limit))
	if err != nil {
		return 0, err
	}
	for buffer := make([]byte, 1<<20); ; {
		n, err := body.Read(buffer)
		events += bytes.Count(buffer[:n], []byte("\n"))
		if errors.Is(err, io.EOF) {
			return events, nil
		}
		if err != nil {
			return events, fmt.Errorf("the response ended early: %w", err)
		}
	}
}
