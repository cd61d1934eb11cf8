package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// retries is the retry state of one call. It selects the node and the backoff for each attempt, and records the
// results.
type retries struct {
	c        *Client
	leader   bool // prefer the leader
	start    time.Time
	node     string   // node used for the latest attempt
	tried    []string // nodes tried in this round; a backoff follows each round
	asked    []string // nodes tried in any round
	attempts int
	backoff  time.Duration
	unknown  bool     // an earlier attempt may have committed
	problem  *Problem // the most recent rejection

	tokenRefused bool // the token was rejected, and no request has succeeded since

	otherLog []string  // nodes that serve a different log than the client expects
	since    time.Time // when the first node was added to otherLog
}

func (c *Client) newRetries(leader bool) *retries {
	return &retries{c: c, leader: leader && !c.cfg.Fixed, start: time.Now(), backoff: c.cfg.MinBackoff}
}

// next returns the node for the next attempt.
func (t *retries) next() string {
	t.c.probe()
	t.c.measureIfDue()
	node := t.c.nodes.pick(t.leader, t.tried)
	if node == "" {
		t.tried = t.tried[:0]
		node = t.c.nodes.pick(t.leader, nil)
	}
	t.begin(node)
	return node
}

// begin records the start of an attempt on node.
func (t *retries) begin(node string) {
	t.tried = append(t.tried, node)
	if !slices.Contains(t.asked, node) {
		t.asked = append(t.asked, node)
	}
	t.node = node
	t.attempts++
}

// noteResponse marks a node as healthy and records the leader from its response header.
func (c *Client) noteResponse(node string, header http.Header) {
	c.nodes.answered(node, header.Get(headerLeader), c.cfg.Fixed)
}

// noteFailure records why the latest attempt failed. write indicates that the request changes state.
func (t *retries) noteFailure(ctx context.Context, err error, write bool) {
	t.unknown = t.unknown || isWrongLog(err)
	if refused, ok := errors.AsType[*refusedError](err); ok {
		t.problem = refused.Problem
		t.c.history.raiseFloor(refused.Log, refused.Position)
		t.c.noteApplied(refused.header)
		if refused.Code == CodeRateLimited { // rate limiting is not a failure, so it does not count against RetryFor
			t.start = time.Now()
		}
		t.unknown = t.unknown || write && (refused.unknown() || refused.replayed)
		canServe := refused.Status < 500 || slices.Contains([]string{CodeOverloaded, CodeDiskFull, CodeNoLeader}, refused.Code)
		if canServe && !refused.otherLog {
			t.c.noteResponse(t.node, refused.header)
		} else {
			t.c.nodes.failed(t.node)
		}
		return
	}

	t.unknown = t.unknown || write && !errors.As(err, new(*notSentError))
	// Do not mark the node as failed if the caller canceled or TokenSource failed. A shared connection has already
	// marked it.
	if ctx.Err() == nil && codeOf(err) != CodeUnauthenticated && !errors.As(err, new(*sharedError)) {
		t.c.nodes.failed(t.node)
	}
}

// longestLimitPause caps the Retry-After delay of a rate-limited request, because the limit may be lifted in the
// meantime.
const longestLimitPause = 10 * time.Second

// awaitLimit waits for the delay that a rate-limiting node requested. The next attempt goes to the same node, because
// limits are per node and failing over would circumvent them.
func (t *retries) awaitLimit(ctx context.Context, refused *refusedError) error {
	// NDJSON response lines have no headers and use RetryAfter instead. Both are limited to 31 bits to prevent an overflow.
	headerSeconds, _ := strconv.ParseUint(refused.header.Get("Retry-After"), 10, 31)
	bodySeconds := min(refused.RetryAfter, math.MaxInt32)
	seconds := max(1, headerSeconds, bodySeconds)
	wait := min(time.Duration(seconds)*time.Second, longestLimitPause)

	t.tried = t.tried[:0]
	err := sleep(ctx, wait+rand.N(wait/10))
	t.start = time.Now()
	return err
}

// open sends a request that has a streaming response. On success the caller must close the response body. On failure
// the response is nil only if none was received.
func (t *retries) open(ctx context.Context, w *wire, via http.RoundTripper, req *http.Request, log string) (*http.Response, error) {
	resp, err := w.send(via, req)
	switch {
	case err != nil:
	case resp.StatusCode != http.StatusOK:
		err = t.c.refused(w, t.node, log, resp)
	default:
		err = t.c.checkLog(ctx, t.node, log, resp.Header, nil)
	}
	if err == nil {
		t.c.noteResponse(t.node, resp.Header)
		t.c.noteWarning(ctx, resp.Header)
		t.tokenRefused = false
		return resp, nil
	}

	t.noteFailure(ctx, err, false /* write */)
	if resp != nil {
		_ = resp.Body.Close() // err is more informative than an error from Close
	}
	return resp, t.c.nameProxy(t.node, err)
}

// tryOtherLogs reports whether to retry because err means only that this node serves a different log, and another node
// may still serve the right one.
func (t *retries) tryOtherLogs(err error) bool {
	if refused, ok := errors.AsType[*refusedError](err); !ok || !refused.otherLog {
		return false
	}
	if len(t.otherLog) == 0 {
		t.since = time.Now()
	}
	if !slices.Contains(t.otherLog, t.node) {
		t.otherLog = append(t.otherLog, t.node)
	}
	return time.Since(t.since) < t.c.cfg.RetryFor &&
		slices.ContainsFunc(t.c.nodes.all(), func(node string) bool { return !slices.Contains(t.otherLog, node) })
}

// tryNextToken reports whether to retry because a token from TokenSource was rejected. It allows one retry, because the
// token may just have been rotated.
func (t *retries) tryNextToken(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	if !ok || p.Code != CodeUnauthenticated || t.c.cfg.TokenSource == nil || t.tokenRefused {
		return false
	}
	t.tokenRefused = true
	return true
}

// over reports whether Config.RetryFor has elapsed.
func (t *retries) over() bool { return time.Since(t.start) >= t.c.cfg.RetryFor }

// pause waits before the next attempt. It returns immediately if the node failed and another one is untried. Otherwise
// it backs off with jitter, honoring the Retry-After header of an overloaded node up to Config.MaxBackoff.
func (t *retries) pause(ctx context.Context, err error) error {
	var refused *refusedError
	isRefusal := errors.As(err, &refused) && !refused.otherLog
	if isRefusal && refused.Code == CodeRateLimited {
		return t.awaitLimit(ctx, refused)
	}
	if !isRefusal && t.c.nodes.pick(t.leader, t.tried) != "" {
		return ctx.Err()
	}

	wait := t.backoff/2 + rand.N(t.backoff/2+1)
	t.backoff = min(2*t.backoff, t.c.cfg.MaxBackoff)
	if isRefusal && refused.Code == CodeOverloaded {
		if s, err := strconv.Atoi(refused.header.Get("Retry-After")); err == nil {
			wait = max(wait, min(time.Duration(s)*time.Second, t.c.cfg.MaxBackoff))
		}
	}

	if isRefusal {
		t.tried = t.tried[:0]
		if !t.leader || refused.Code == CodeNoLeader || refused.Code == CodeTimeout {
			t.tried = append(t.tried, t.node) // another node may be able to reach a quorum
		}
	}
	return sleep(ctx, wait)
}

// refusal returns the final error of a rejected call. The outcome is unknown if an earlier attempt may still be in
// flight and could succeed despite this rejection.
func (t *retries) refusal(err error, mayHoldLater bool) error {
	mayHoldLater = mayHoldLater || isWrongLog(err)
	if refused, ok := errors.AsType[*refusedError](err); ok {
		err = refused.Problem
	}
	if t.unknown && mayHoldLater {
		return &unknownOutcomeError{err}
	}
	return err
}

// giveUp returns the final error of a call that stops retrying without a definite result.
func (t *retries) giveUp(ctx context.Context, err error) error {
	if refused, ok := errors.AsType[*refusedError](err); ok {
		err = refused.Problem
	} else if t.problem != nil && !t.unknown { // an earlier rejection is more informative than a timeout
		err = t.problem
	}
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		err = fmt.Errorf("%w, while: %w", cause, err)
	}
	if t.unknown {
		return &unknownOutcomeError{err}
	}
	return &UnavailableError{Nodes: t.asked, Attempts: t.attempts, Err: err}
}

// sleep waits for d. It returns the cause if ctx is done earlier.
func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
