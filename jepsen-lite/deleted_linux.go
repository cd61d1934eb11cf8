package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"

	"cairn/client"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/workload"
)

// looking is how long a new leader may take to permit wiping deletions. It checks immediately and then rarely, to avoid rewriting files for each
// deletion.
const looking = 5 * time.Second

// awaitRemoved waits until a new leader finds no deletion to permit, and all nodes have removed the data of the permitted ones. It
// returns the position of the last wipe permit. From then on the files of all nodes are the same.
func (e *trial) awaitRemoved(ctx context.Context, c *client.Client) (released uint64, err error) {
	if !e.runs(workload.Deletion, workload.Reuse, workload.Decisions) {
		return 0, nil
	}
	ctx, cancel := e.others.patience(ctx, eraseTime)
	defer cancel()
	var lastErr error
	for begun := time.Now(); ; {
		lastErr = errors.Join(lastErr, c.Transfer(ctx, ""))
		if sleep.For(ctx, looking) != nil {
			return 0, fmt.Errorf("the data of deleted events are still there: %w", errors.Join(lastErr, context.Cause(ctx)))
		}
		releases, err := final.FetchWipeable(ctx, c)
		if err == nil {
			err = e.removed(releases.Last)
		}
		if err == nil && releases.Pending > 0 { // no rule of the workloads reads whole events, so none may keep a payload
			err = fmt.Errorf("%d deleted streams have no wipe permit", releases.Pending)
		}
		if err == nil && releases.Last == released {
			e.logger.Info("no node has the data of deleted streams any more", "streams", len(releases.Gone), "waited", time.Since(begun).Round(time.Millisecond))
			return released, nil
		}
		released, lastErr = releases.Last, err
	}
}

// removed returns why a node may still have the data of events whose deletion has a wipe permit.
func (e *trial) removed(released uint64) error {
	for _, n := range e.lab.Nodes() {
		text, err := os.ReadFile(n.LogFile())
		if err != nil {
			return err
		}
		through := uint64(0)
		isReclaiming := false
		for _, found := range removedLine.FindAllSubmatch(text, -1) {
			through, _ = strconv.ParseUint(string(found[1]), 10, 64) // the pattern matches only digits
			isReclaiming = len(found[2]) > 0
		}
		if isReclaiming {
			reclaimed := uint64(0)
			for _, found := range reclaimedLine.FindAllSubmatch(text, -1) {
				reclaimed, _ = strconv.ParseUint(string(found[1]), 10, 64)
			}
			through = min(through, reclaimed)
		}
		if through < released {
			return fmt.Errorf("%s has removed data up to position %d of %d", n.Name(), through, released)
		}
	}
	return nil
}

var (
	// removedLine matches the line in which a node logs up to which position it has removed data, and whether segments are left.
	removedLine = regexp.MustCompile(`erased payloads are gone from this node.*through=(\d+)( reclaiming=true)?`)
	// reclaimedLine matches the line that it logs after those segments.
	reclaimedLine = regexp.MustCompile(`deleted payloads are gone from the segments.*through=(\d+)`)
)
