package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/internal/launch"
)

// checkEveryNode waits until each node serves all events from its own files.
func (t *trial) checkEveryNode(ctx context.Context) error {
	for _, n := range t.nodes {
		var served string
		err := t.retry(ctx, timeout, func(ctx context.Context, _ launch.Node) (err error) {
			served, err = call(ctx, n, allEvents, "")
			return err
		})
		if err == nil {
			err = t.checkHealed(served)
		}
		if err != nil {
			return fmt.Errorf("%s has not healed: %w", n.ID, err)
		}
	}
	return nil
}

var waitingPattern = regexp.MustCompile(`cairn_repair_waiting\{file="([^"]+)",waits_for="[^"]+",next="[^"]*'cairn [^"]+"\} 1`)

// checkWaiting fails unless each node that runs but cannot start names its damaged file and a command in its metrics, and the
// status of the other nodes shows that file. It retries, because nodes restart during a repair.
func (t *trial) checkWaiting(ctx context.Context) error {
	err := t.retry(ctx, timeout, func(ctx context.Context, _ launch.Node) error { return t.compareReports(ctx) })
	if errors.Is(err, errExited) {
		return nil
	}
	return err
}

func (t *trial) compareReports(ctx context.Context) error {
	waiting := map[string]string{} // damaged files by node ID
	var statuses []api.Cluster
	for _, n := range t.left {
		if !t.running[n.ID].Running() {
			continue
		}
		metrics, err := call(ctx, n, "/metrics", "")
		if err != nil {
			return err
		}
		if match := waitingPattern.FindStringSubmatch(metrics); match != nil {
			waiting[n.ID] = match[1]
			continue
		}
		body, err := call(ctx, n, "/v1/cluster", "")
		if err != nil && strings.Contains(err.Error(), string(api.CodeCorrupt)) { // the status reads events, which may be lost
			continue
		}
		var status api.Cluster
		if err := errors.Join(err, json.Unmarshal([]byte(body), &status)); err != nil {
			return err
		}
		statuses = append(statuses, status)
	}
	for _, status := range statuses {
		silent := func(m api.Member) bool { return !strings.Contains(m.Repair, waiting[m.ID]) }
		if i := slices.IndexFunc(status.Members, silent); i >= 0 {
			m := status.Members[i]
			return fmt.Errorf("%s waits because of %s, but the status shows %+v", m.ID, waiting[m.ID], m)
		}
	}
	return nil
}
