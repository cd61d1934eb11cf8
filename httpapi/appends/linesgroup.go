package appends

import (
	"context"
	"net/http"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// lineGroup is a batch of NDJSON lines that are proposed together: a first line, and later lines that depend only on
// lines in the batch. Batched lines have no conditions, and reach the Raft log together or not at all.
type lineGroup struct {
	mu     sync.Mutex
	left   bool       // guarded by mu; the batch is closed to further lines
	lines  []*pending // in order; under mu until the group is closed
	bytes  int64      // guarded by mu
	events int        // guarded by mu
}

// Size limits of a batch of lines. They match the limits of Cluster.ProposeAll.
const (
	groupBytes  = 128 << 10
	groupEvents = 1024
)

// join adds p to the open batch that contains all of p's unfinished dependencies. It returns false if there is no such
// batch or p cannot be batched.
func (l *lineAppends) join(p *pending) bool {
	if !p.simple || l.link == event.KindDependent && !l.chains {
		return false
	}
	var c *lineGroup
	for _, before := range p.after {
		switch {
		case before.isDecided():
		case !before.simple || c != nil && before.group != c:
			return false
		case l.link == event.KindFollowing && !l.chains && (p.stream == "" || p.stream != before.stream):
			return false
		default:
			c = before.group
		}
	}
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left || c.bytes+p.size > groupBytes || c.events+len(p.append.Events) > groupEvents {
		return false
	}
	c.lines = append(c.lines, p)
	c.bytes += p.size
	c.events += len(p.append.Events)
	p.group = c
	return true
}

// close closes the batch to further lines and returns its lines.
func (c *lineGroup) close() []*pending {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = true
	return c.lines
}

// run waits for the dependencies of the batch's first line and then proposes the batch. The other lines have no
// dependencies outside the batch.
func (l *lineAppends) run(c *lineGroup, first *pending) {
	failed, undone, ok := l.awaitLines(first.after)
	lines := c.close()
	defer func() {
		for _, p := range lines {
			p.append, p.after = event.Append{}, nil
			l.budget.Release(p.held)
			l.bytes.Release(p.held) // last, because makeRoom waits for it and then expects the budget to be free
			close(p.done)
		}
	}()
	var fault *request.Problem
	switch {
	case !ok: // the request was cancelled; if an invalid token caused that, the client can still read responses
		fault = request.Problemf(api.CodeNotAttempted, "the request ended before this line could be appended; send it again")
	case failed && l.link == event.KindDependent:
		fault = request.Problemf(api.CodeNotAttempted, "an earlier line failed")
	case first.fault != nil: // an invalid line is always alone in its batch
		fault = first.fault
	case l.late.Load():
		fault = l.tooLate("this line was")
	case undone:
		fault = request.Problemf(api.CodeNotAttempted, "an earlier line that this one depends on failed with a retryable error; send both again, in another request")
	default:
		l.propose(lines)
		return
	}
	for _, p := range lines {
		p.fail(fault)
	}
}

// propose submits lines to Raft and sets the outcome or fault of each.
func (l *lineAppends) propose(lines []*pending) {
	defer func() {
		if fault := l.s.Panicked(l.lines.x.Route, recover()); fault != nil {
			for _, p := range lines {
				p.fail(request.Problemf(api.CodeOutcomeUnknown, "%s", fault.Detail)) // a retryable code keeps dependent lines from overtaking this one
			}
		}
	}()
	if len(lines) > 1 {
		l.proposeAll(lines)
		return
	}
	o, fault := l.s.propose(l.ctx, l.lines.x, &lines[0].append, timers.Attachment{}, http.StatusConflict)
	lines[0].setOutcome(&o, fault, l.s.Applied())
}

// awaitLines waits for lines to finish. It reports whether any failed, and whether any failed with a retryable error
// (undone). ok is false if the request was cancelled first.
func (l *lineAppends) awaitLines(lines []*pending) (failed, undone, ok bool) {
	for _, p := range lines {
		select {
		case <-p.done:
			failed = failed || p.failed
			undone = undone || p.undone
		case <-l.ctx.Done():
			return false, false, false
		}
	}
	return failed, undone, true
}

// proposeAll proposes lines as one batch and stores each line's result.
func (l *lineAppends) proposeAll(lines []*pending) {
	s := l.s
	ctx, cancel := context.WithTimeout(l.ctx, request.AppendTimeout)
	defer cancel()
	appends := make([]*event.Append, len(lines))
	for i, p := range lines {
		appends[i] = &p.append
	}
	link := l.link
	if !l.chains { // older nodes lack dependent commands, so join batched ordered lines only within one stream
		link = event.KindAppend
	}
	proposed := time.Now()
	outcomes, err := s.Cluster.ProposeAll(ctx, appends, link)
	l.lines.x.Timer.NoteDecided(proposed, len(lines))
	for i, p := range lines {
		var o event.Outcome
		if err == nil {
			o = outcomes[i]
		}
		p.setOutcome(&o, s.recordOutcome(ctx, l.lines.x, &p.append, &o, err, http.StatusConflict), s.Applied())
	}
}

// setOutcome stores the result of a proposed line. applied is this node's current applied position.
func (p *pending) setOutcome(o *event.Outcome, fault *request.Problem, applied uint64) {
	if fault != nil {
		hasPosition := fault.Code == api.CodeLeaseLost || fault.Code == api.CodeAlreadySettled // of the delivered event
		if p.request != nil && !hasPosition {                                                  // report the position in the line, because the Cairn-Position header was already sent
			fault.Number("position", max(applied, o.AsOf()))
		}
		p.fail(fault)
		return
	}
	p.outcome = *o
}

func (p *pending) fail(fault *request.Problem) {
	p.fault = fault
	p.failed = true
	p.undone = fault.Code.IsRetryable()
}

// appendAnswer encodes the finished line's response onto dst, followed by a newline.
func (p *pending) appendAnswer(dst []byte) []byte {
	if p.request != nil {
		dst = append(append(dst, `{"request":`...), p.request...)
	}
	begin := len(dst)
	switch {
	case p.fault != nil:
		dst = p.fault.AppendJSON(dst)
	case p.outcome.Code == event.Duplicate:
		dst = appendOutcome(dst, &p.outcome, http.StatusOK)
	default:
		dst = appendOutcome(dst, &p.outcome, http.StatusCreated)
	}
	if p.request != nil {
		dst[begin] = ',' // replace the opening brace to merge the response into the object that has "request"
	}
	if p.warning != "" {
		dst = append(dst[:len(dst)-1], `,"warning":`...) // reopen the object
		dst = append(request.AppendText(dst, p.warning), '}')
	}
	return append(dst, '\n')
}
