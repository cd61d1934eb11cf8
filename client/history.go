package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"cairn/event"
)

// history tracks the logs that the cluster has had. A restore or recovery starts a log with a new ID, which shares a
// prefix with its ancestor.
//
// Positions and versions are meaningful only within one log, but callers pass them as plain numbers. The client
// therefore attributes each position to the newest log in which its callers have seen that position. Callers that mix
// positions from several logs must specify the log ID of each.
//
// For example, log B is restored from a backup of log A that ends at position 100. Position 90 of A is valid in B, but
// position 120 of A is not, because B may have a different event there.
//
// The client switches to a new log if that log descends from the one it knows. It never switches back, and it ignores
// nodes that serve an older or unrelated log.
type history struct {
	mu        sync.Mutex
	log       string                      // ID of the newest log; empty until one is known
	implied   uint64                      // highest position of the newest log that was passed to raiseFloor
	lost      uint64                      // a readFloor that was beyond the end of the newest log; zero if there was none
	seen      map[string]uint64           // highest position returned to callers, by log ID
	ancestors map[string][]event.Ancestor // ancestors by log ID; fetched on demand and immutable
}

// noteSeen records that a position of the given log has been returned to a caller.
func (h *history) noteSeen(log string, position uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if seen, known := h.seen[log]; known {
		h.seen[log] = max(seen, position)
	}
}

// raiseFloor records a position that a response reflects without returning it, such as the one at which a stream did not
// exist.
func (h *history) raiseFloor(log string, position uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if log == h.log {
		h.implied = max(h.implied, position)
	}
}

// hasReached reports whether log is the newest log and readFloor covers position.
func (h *history) hasReached(log string, position uint64) bool {
	newest, floor := h.readFloor()
	return log == newest && position <= floor
}

// readFloor returns the newest log and the position that a read must reach to reflect all earlier responses.
func (h *history) readFloor() (log string, position uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log, h.floorLocked()
}

func (h *history) floorLocked() uint64 { return max(h.seen[h.log], h.implied) }

// noteFloorLost records that the log ends before readFloor, as it does after all disks were reverted to an older copy.
func (h *history) noteFloorLost() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lost = h.floorLocked()
}

// isFloorLost reports whether reads must be linearizable, because no node can reach readFloor. That ends when the log has
// grown past it. Lowering the floor instead could drop the position of a concurrent write.
func (h *history) isFloorLost() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lost > 0 && h.lost == h.floorLocked()
}

// newest returns the ID of the newest known log.
func (h *history) newest() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.log
}

// move is a compare-and-swap on the ID of the newest log. It returns false if a concurrent call has already replaced
// from.
func (h *history) move(from, to string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.log != from {
		return false
	}
	if from != to {
		h.log = to
		h.implied = 0
		h.lost = 0
	}
	if _, known := h.seen[to]; !known { // noteSeen ignores logs without an entry
		h.seen[to] = 0
	}
	return true
}

// logFor returns the log ID to send with a request whose positions and versions were read from log, at or before
// position. An empty log means the log in which callers have seen that position.
//
// It returns an error if position belongs to an older log and lies beyond the prefix that the newest log shares with
// it. A write always carries the ID of the newest log, so that nodes that still serve an older log reject it. The
// write's versions remain valid, because both logs are identical up to position.
func (h *history) logFor(log string, position uint64, write bool) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ancestors := h.ancestors[h.log]
	given := log != ""
	if position > h.seen[h.log] { // callers cannot have received this position from the newest log
		for i := len(ancestors) - 1; i >= 0 && log == ""; i-- {
			if position <= h.seen[ancestors[i].Log] {
				log = ancestors[i].Log
			}
		}
	}

	i := slices.IndexFunc(ancestors, func(a event.Ancestor) bool { return a.Log == log })
	switch {
	case i >= 0 && position > ancestors[i].Position:
		return "", logChanged("", h.log, log, ancestors[i].Position)
	case given && (i < 0 || !write):
		return log, nil
	}
	return h.log, nil
}

// logChanged returns a log-changed Problem for a position that was read from readLog, when the node now serves nodeLog.
// common is the last position that both logs share, or zero if the served log does not descend from the other.
func logChanged(node, nodeLog, readLog string, common uint64) *Problem {
	p := &Problem{
		Type:           CodePrefix + CodeLogChanged,
		Code:           CodeLogChanged,
		Status:         http.StatusConflict,
		Node:           node,
		Log:            nodeLog,
		CommonPosition: common,
	}
	if common == 0 {
		p.Detail = fmt.Sprintf("node %s serves log %s, which does not continue log %s: restart the application if it only appends; otherwise reprocess the log from the start", node, nodeLog, readLog)
	} else {
		p.Detail = fmt.Sprintf("the cluster has log %s, which continues log %s after position %d: undo the effects of later events, or reprocess the log from the start",
			nodeLog, readLog, common)
	}
	return p
}

// checkLog compares the log ID in a response header or problem with the newest known log, and switches to the
// response's log if it is a descendant. It returns an error if it is not, or if the ancestry cannot be fetched. If the
// client knows no log yet, it compares with named, the log ID sent in the request.
func (c *Client) checkLog(ctx context.Context, node, named string, header http.Header, p *Problem) error {
	log := header.Get(headerLog)
	if log == "" && p != nil {
		log = p.Log
	}
	for log != "" { // repeats if a concurrent call changes the newest log
		known := c.history.newest()
		expected := cmp.Or(known, named)
		if expected != "" && expected != log {
			_, err := c.commonPosition(ctx, node, log, expected)
			if problem, ok := errors.AsType[*Problem](err); ok {
				return &refusedError{Problem: problem, header: header, otherLog: true}
			}
			if err != nil {
				return err
			}
		}
		if c.history.move(known, log) {
			return nil
		}
	}
	return nil
}

// checkContinues returns nil if nodeLog matches the earlier readLog up to position, or if either ID is
// empty. If the logs diverge sooner, it returns a *Problem with the last common position.
func (c *Client) checkContinues(ctx context.Context, node, nodeLog, readLog string, position uint64) error {
	if readLog == "" || nodeLog == "" || nodeLog == readLog {
		return nil
	}
	common, err := c.commonPosition(ctx, node, nodeLog, readLog)
	if err != nil {
		return err
	}
	if position > common {
		return logChanged(node, nodeLog, readLog, common)
	}
	return nil
}

// commonPosition returns the last position that a node's log shares with its ancestor older. It returns a *Problem if
// older is not an ancestor.
func (c *Client) commonPosition(ctx context.Context, node, log, older string) (uint64, error) {
	c.history.mu.Lock()
	ancestors, known := c.history.ancestors[log]
	c.history.mu.Unlock()
	if !known {
		var err error
		if ancestors, err = c.fetchAncestors(ctx, node, log); err != nil {
			return 0, err
		}
	}
	i := slices.IndexFunc(ancestors, func(a event.Ancestor) bool { return a.Log == older })
	if i < 0 {
		return 0, logChanged(node, log, older, 0)
	}
	return ancestors[i].Position, nil
}

// fetchAncestors fetches and caches the ancestors of a node's log. This requires no particular permission.
func (c *Client) fetchAncestors(ctx context.Context, node, log string) ([]event.Ancestor, error) {
	resp, err := c.exchange(ctx, node, &call{target: "/v1/cluster"})
	var state Cluster
	if err == nil {
		err = resp.decode(&state)
	}
	ancestors := state.Ancestors
	if err == nil && ancestors == nil { // nodes running the first release omit this field
		resp, ancestors, err = c.readAncestors(ctx, node)
	}

	var p *Problem
	switch {
	case errors.As(err, &p) && !p.transient():
		return nil, nil // treat the log as having no ancestors
	case err != nil:
		return nil, fmt.Errorf("ask %s about log %s: %w", node, log, err)
	case resp.header.Get(headerLog) != log:
		return nil, fmt.Errorf("%s changed from log %s to log %s", node, log, resp.header.Get(headerLog))
	}

	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	c.history.ancestors[log] = ancestors
	return ancestors, nil
}

// readAncestors reads a log's ancestors from the $log system stream, which requires read permission.
func (c *Client) readAncestors(ctx context.Context, node string) (*response, []event.Ancestor, error) {
	resp, err := c.exchange(ctx, node, &call{target: streamPath(event.StreamLog) + "/events?consistency=local&limit=10000"})
	if err != nil {
		return nil, nil, err
	}
	page, err := resp.page(nil, nil)
	if err != nil {
		return nil, nil, err
	}
	ancestors, err := event.Ancestors(page.Events)
	return resp, ancestors, err
}
