package client

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// A session read is a local read that waits for history.readFloor, the highest position in any response so far. Only
// nodes supply that position, so no argument or token can make other callers wait for a position that does not exist.
// If the cluster itself has lost that position, a node says so, and reads are linearizable until the log has passed it.

// tokenLatest is the token of a session whose position is not known. It stands for everything that has committed.
const tokenLatest = "latest"

// tokenForm matches a session token, which is "<position>@<log ID>".
var tokenForm = regexp.MustCompile(`^([0-9]{1,15})@([!-~]{1,256})$`)

// unplacedWrites tracks the writes that ended without a position that covers their outcome. A read barrier that starts
// after such a write supplies one.
type unplacedWrites struct {
	mu      sync.Mutex
	total   uint64
	covered uint64 // the highest total at the start of a successful barrier
}

func (u *unplacedWrites) add() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.total++
}

// count returns the number of such writes so far, and whether one of them still needs a barrier.
func (u *unplacedWrites) count() (total uint64, pending bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.total, u.total > u.covered
}

func (u *unplacedWrites) cover(total uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.covered = max(u.covered, total)
}

// SessionToken returns a short text that covers everything that this client has written or read. Pass it to
// [Client.ResumeSession] in another process, for example through a cookie. It grants no access, and the Python and
// TypeScript clients accept it too.
func (c *Client) SessionToken() string {
	if c.needsBarrier() || c.history.isFloorLost() {
		return tokenLatest
	}
	log, floor := c.history.readFloor()
	return strconv.FormatUint(floor, 10) + "@" + log
}

// ResumeSession makes all later session reads of this client reflect what a [Client.SessionToken] covers. It sends no
// request if the token is empty or the client has already seen its position.
//
// The token may come from an untrusted source: a forged one costs this call at most one linearizable read, and does not
// affect other calls. An invalid token yields a *[Problem], which satisfies [IsLogChanged] if a restore has lost the
// token's position or the token is from another cluster. The client remains usable, so discard the token and continue.
func (c *Client) ResumeSession(ctx context.Context, token string) error {
	switch token {
	case "":
		return nil
	case tokenLatest:
		_, err := c.barrier(ctx)
		return err
	}

	parts := tokenForm.FindStringSubmatch(token)
	if parts == nil {
		return invalidRequest("the session token is malformed: discard it")
	}
	position, _ := strconv.ParseUint(parts[1], 10, 64) // tokenForm allows only numbers that fit
	log := parts[2]
	if c.history.hasReached(log, position) {
		return nil
	}

	// The nearest node has usually applied the position by now, which proves that it exists.
	if _, err := c.do(ctx, c.positionCall(true /* local */)); err != nil {
		return err
	}
	if c.history.hasReached(log, position) {
		return nil
	}

	end, err := c.barrier(ctx)
	if err != nil {
		return err
	}
	if err := c.checkContinues(ctx, end.node, end.header.Get(headerLog), log, position); err != nil {
		return err
	}
	if position > end.position() {
		return invalidRequest("the session token is beyond the end of the log: discard it")
	}
	return nil
}

// needsBarrier reports whether the session has no position yet, or one that may not cover all of its writes.
func (c *Client) needsBarrier() bool {
	_, pending := c.unplaced.count()
	_, floor := c.history.readFloor()
	return pending || floor == 0
}

// barrier advances the session to the end of the log with a linearizable read.
func (c *Client) barrier(ctx context.Context) (*response, error) {
	total, _ := c.unplaced.count()
	resp, err := c.do(ctx, c.positionCall(false /* local */))
	if err != nil {
		return resp, err
	}
	c.unplaced.cover(total)
	return resp, nil
}

// isPlaced reports whether the session's position covers the outcome of a write. Most rejections are not covered, because
// a follower may report one before it has applied the cause.
func isPlaced(a *response, err error) bool {
	if err == nil {
		return a.position() > 0
	}
	if errors.As(err, new(*unknownOutcomeError)) {
		return false
	}
	if IsUnavailable(err) {
		return true // nothing was written or learned
	}
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Changed != "" && p.Position > 0
}

type linearizableKey struct{}

// awaitsFloorKey is the context key that sets call.awaitsFloor for the local reads of a decision.
type awaitsFloorKey struct{}

// withoutSession exempts the reads under the returned context from Config.SessionReads.
func (c *Client) withoutSession(ctx context.Context) context.Context {
	if !c.cfg.SessionReads {
		return ctx
	}
	return context.WithValue(ctx, linearizableKey{}, true)
}

// isSessionRead reports whether r starts a read of events or rows whose consistency the caller has left to the client.
func (c *Client) isSessionRead(ctx context.Context, r *call) bool {
	if !c.cfg.SessionReads || !r.defaultConsistency || ctx.Value(linearizableKey{}) != nil {
		return false
	}
	path, _, _ := strings.Cut(strings.TrimPrefix(r.target, "/v1/"), "?")
	resource, rest, _ := strings.Cut(path, "/")
	switch resource {
	case "streams", "events", "query", "counts", "names":
		return true
	case "projections":
		return strings.Contains(rest, "/rows")
	}
	return false
}

// readInSession sends r, whose log ID is resolved, as a session read.
func (c *Client) readInSession(ctx context.Context, r *call) (*response, error) {
	if c.needsBarrier() {
		if _, err := c.barrier(ctx); err != nil {
			return nil, err
		}
	}
	log, floor := c.history.readFloor()
	isUnseen := r.position > floor || r.log != "" && r.log != log // only the leader can tell whether such a position exists
	if isUnseen || c.history.isFloorLost() {
		return c.try(ctx, r, nil)
	}

	local := *r
	local.log = log
	local.awaitsFloor = true
	local.target = withoutMinPosition(r.target) + "&consistency=local&min_position=" + strconv.FormatUint(floor, 10)
	a, err := c.try(ctx, &local, nil)
	isRestored := IsLogChanged(err) && c.history.newest() != log
	if isRestored || codeOf(err) == CodeBeyondEnd { // the cluster has lost the session's position
		return c.try(ctx, r, nil)
	}
	return a, err
}

// withoutMinPosition removes that parameter from a target that Client.read has built, in which the timeout follows it.
func withoutMinPosition(target string) string {
	path, query, _ := strings.Cut(target, "?")
	before, value, found := strings.Cut(query, "min_position=")
	if !found {
		return target
	}
	_, after, _ := strings.Cut(value, "&")
	return path + "?" + before + after
}

// noteApplied advances the session past the erasures and deletions that a response may reflect although they follow its
// position.
func (c *Client) noteApplied(header http.Header) {
	text := header.Get(headerApplied)
	if text == "" {
		return
	}
	applied, _ := strconv.ParseUint(text, 10, 64) // zero, which has no effect, if it is not a number
	c.history.raiseFloor(header.Get(headerLog), applied)
}
