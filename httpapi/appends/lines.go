package appends

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
)

const (
	linesTimeout = 30 * time.Second // a half-duplex NDJSON request stops proposing lines and responds after this long
	// MaxLines is the maximum number of NDJSON lines in a half-duplex HTTP/1.1 request, whose responses are buffered
	// until the whole body is read.
	MaxLines = 10_000
	// WindowLines and windowBytes limit the number and total size of one request's in-flight NDJSON lines.
	WindowLines = 256
	windowBytes = 4 << 20
	// maxLost limits how many streams a request tracks individually as blocked by a line that failed with a retryable
	// error.
	maxLost = 4 << 10
)

// appendLines handles POST /v1/append with one append per line of NDJSON. One goroutine reads lines,
// others propose them, and the goroutine of the request writes the responses in the order of the
// lines.
func (s *Service) appendLines(x *request.Exchange) error {
	p := x.Params()
	duplex := p.Flag("duplex") || x.Request.ProtoMajor >= 2
	if p.Flag("receipt") {
		p.Fault("receipt", "is for a single append; for NDJSON lines use GET /v1/receipts/{position}")
	}
	link := event.KindDependent
	goOn, ordered := p.Choice("on_error", "stop", "continue") == "continue", p.Flag("ordered")
	switch {
	case goOn && ordered:
		link = event.KindFollowing
	case goOn:
		link = event.KindAppend
	}
	if err := readPins(x, p); err != nil {
		return err
	}
	if err := refuseAnswerKey(x); err != nil {
		return err
	}
	if len(x.Request.Header["Idempotency-Key"]) > 0 {
		return request.Problemf(api.CodeInvalidRequest, "Idempotency-Key: would be the same for every line; give each line its own %q", keyMember)
	}
	if err := x.BecomeConnection(); err != nil {
		return err
	}
	s.Metrics.Streams.Inc()
	defer s.Metrics.Streams.Dec()

	x.SetPosition(s.Applied())
	x.Stream(request.MediaLines)
	if duplex { // few HTTP/1.1 clients can read a response while still sending, so they must ask for it
		if err := x.OpenDuplex(); err != nil {
			return err
		}
	}
	x.LiftDeadline() // reading the request body may take longer than the server's write timeout
	ctx, cancel := context.WithCancel(x.Request.Context())
	l := &lineAppends{
		s: s, budget: x.Budget(), ctx: ctx, cancel: cancel, lines: newLineReader(x, duplex), duplex: duplex, link: link, chains: s.Cluster.Chains(),
		window: make(chan *pending, WindowLines), ended: make(chan struct{}), bytes: semaphore.NewWeighted(windowBytes),
		newest: map[string]*pending{}, sweep: 16 << 10,
		out: newLineWriter(x), named: namedLines{room: semaphore.NewWeighted(MaxNamed)},
	}
	l.start(&l.work, l.readAll)
	defer func() {
		cancel()
		select {
		case <-l.ended:
		default:
			l.lines.stop()
		}
		for range l.window {
		}
		l.work.Wait()
		l.named.work.Wait()
		l.lines.release()
		l.out.release()
	}()
	if duplex {
		return l.answerAll()
	}
	// Respond after linesTimeout at the latest, because proxies time out a silent server even while it is making
	// progress.
	late := request.NewAlarm(func() {
		l.late.Store(true)
		l.lines.stop()
	})
	defer late.Close()
	late.Reset(linesTimeout)
	return l.answerAtEnd(x)
}

// pending is an NDJSON append line that is being processed. done is closed once its result is final. The result is
// fault if that is set, and outcome otherwise.
type pending struct {
	append  event.Append
	fault   *request.Problem // why the line failed, during either parsing or proposing
	size    int64            // length of the line
	held    int64            // bytes reserved from the request's window and the node's memory budget
	after   []*pending
	simple  bool       // the append can be batched with others: it is valid and has no conditions
	stream  string     // the append's only stream; empty if it has several or cannot be batched
	group   *lineGroup // the batch that the line is proposed in; owned by the reader goroutine
	done    chan struct{}
	failed  bool
	undone  bool             // the append failed with a retryable error
	limited *request.Problem // the rate limit error to count when fault reports only not-attempted

	request []byte        // client-supplied request ID as raw JSON; nil if absent
	outcome event.Outcome // the append's result; valid if fault is nil
	warning string        // what a single append would get in its Cairn-Warning header
}

// compensates reports whether any event of a compensates an earlier event. Such an append is not batched, because the
// earlier event may be in a preceding line that must be applied first.
func compensates(a *event.Append) bool {
	return slices.ContainsFunc(a.Events, func(e event.Event) bool { return e.Compensates != "" })
}

// onlyStream returns the stream that all events belong to, or "" if they span several.
func onlyStream(events []event.Event) string {
	if slices.ContainsFunc(events, func(e event.Event) bool { return e.Stream != events[0].Stream }) {
		return ""
	}
	return events[0].Stream
}

// lineAppends pipelines the appends of one NDJSON request.
//
// A line is proposed once the earlier lines that it depends on have an outcome. If the client requested total order, a
// line depends on the previous line. Otherwise it depends on the lines that share a stream with it. A query condition
// can match any event, so a line with one is a barrier: it waits for all earlier lines, and all later lines wait for
// it. The outcomes are the same as with sequential execution.
//
// Order is also preserved across retries. If a line fails with a retryable error, the lines that depend on it are not
// attempted, because they would overtake the retry. The client must resend all of them in a new request. Within the
// same request, the server could not distinguish resent lines from lines sent before the client saw the failure.
type lineAppends struct {
	s      *Service
	budget request.Budget
	ctx    context.Context
	cancel context.CancelFunc // cancels ctx
	lines  *lineReader
	duplex bool
	link   event.CommandKind   // how a line depends on the previous one; KindAppend means only through shared streams
	chains bool                // all nodes support dependent commands, so dependent lines can be proposed in one batch
	window chan *pending       // in-flight lines in request order; closed by the reader goroutine
	ended  chan struct{}       // closed when the reader goroutine exits
	bytes  *semaphore.Weighted // limits the total size of in-flight lines to windowBytes
	work   sync.WaitGroup      // tracks the reader goroutine and the goroutines that propose ordered lines
	late   atomic.Bool         // linesTimeout has passed, so no more lines are proposed
	out    *lineWriter
	named  namedLines

	// The remaining fields are owned by the reader goroutine.
	last    *pending
	newest  map[string]*pending // the latest line that involves each stream
	barrier *pending            // the latest line with a query condition; all later lines wait for it
	since   []*pending          // the lines read since barrier
	lost    *pending            // one line that failed with a retryable error, kept as a placeholder for all such lines
	sweep   int                 // size of the newest map at which forgetDone next prunes it
}

// start runs f in a goroutine tracked by work. A panic in f cancels the request, so that no other goroutine blocks on
// f's result.
func (l *lineAppends) start(work *sync.WaitGroup, f func()) {
	work.Go(func() {
		defer func() {
			if l.s.Panicked(l.lines.x.Route, recover()) != nil {
				l.cancel()
			}
		}()
		f()
	})
}

// readAll is the reader goroutine. It parses each line, starts its proposal, and queues it for an in-order response
// unless it is independent of the others.
func (l *lineAppends) readAll() {
	defer close(l.window)
	defer close(l.ended)
	defer l.sendNamed()
	for n := 1; ; n++ {
		if !l.lines.ready() {
			l.sendNamed()
		}
		line, err := l.lines.next()
		p := &pending{}
		switch {
		case l.late.Load() && err != io.EOF: //nolint:errorlint // io.EOF is the reader's own
			l.end(p, l.tooLate("this line and those after it were"))
			return
		case err == io.EOF, errors.Is(err, request.ErrStopped), err != nil && l.ctx.Err() != nil:
			return
		case !l.duplex && n > MaxLines:
			fault := request.Problemf(api.CodeTooLarge, "lines: over HTTP/1.1 there may be %d; this line and those after it are not appended", MaxLines)
			l.end(p, fault.Number("limit", MaxLines).Number("actual", uint64(n+l.lines.count())))
			return
		case errors.Is(err, errLineTooLong):
			p.fault = request.OverLimit("line", l.lines.long, request.MaxBody, "bytes")
		case err != nil:
			l.end(p, l.s.ProblemOf(brokenLine(l.lines.x, err)))
			return
		default:
			p.size = int64(len(line))
			p.held = min(int64(appendjson.Estimate(line)), windowBytes)
			if err := l.makeRoom(p.held); err != nil {
				l.end(p, l.s.ProblemOf(err))
				return
			}
			l.parse(line, p)
			unconditional := p.fault == nil && len(p.append.Conditions) == 0
			p.simple = unconditional && !compensates(&p.append) && l.s.groups.HasSettledKeys(l.lines.x, &p.append)
			if p.simple {
				p.stream = onlyStream(p.append.Events)
			}
		}
		if l.isNamed(p) {
			l.addNamed(p)
			continue
		}
		if !l.awaitRate(p) {
			return
		}
		l.sendNamed() // flush the batch of unordered lines, because enqueue may block for a long time
		p.done = make(chan struct{})
		l.order(p)
		if !l.enqueue(p) {
			l.budget.Release(p.held)
			return
		}
		if !l.join(p) {
			c := &lineGroup{lines: []*pending{p}, bytes: p.size, events: len(p.append.Events)}
			p.group = c
			l.start(&l.work, func() { l.run(c, p) })
		}
	}
}

// tooLate returns the problem for lines that were not attempted because linesTimeout passed.
func (l *lineAppends) tooLate(which string) *request.Problem {
	return request.Problemf(api.CodeNotAttempted, "over HTTP/1.1 the response is sent after %s, which was too short for all lines: %s not attempted, send them again", linesTimeout, which)
}

// makeRoom reserves memory for a line. If the budget is exhausted, it waits only for this request's own lines, which
// always finish. Waiting for other requests could deadlock, because each already holds a line buffer.
func (l *lineAppends) makeRoom(size int64) error {
	if !l.bytes.TryAcquire(size) {
		l.sendNamed()
		if err := l.bytes.Acquire(l.ctx, size); err != nil {
			return err
		}
	}
	if l.budget.Take(size) {
		return nil
	}
	l.sendNamed()
	if err := l.bytes.Acquire(l.ctx, windowBytes-size); err != nil {
		return err
	}
	l.bytes.Release(windowBytes - size)
	if !l.budget.Take(size) {
		return request.Problemf(api.CodeOverloaded, "the node has reached its memory limit for requests and responses; this line and those after it were not read")
	}
	return nil
}

// brokenLine converts an error from reading an NDJSON body to a problem.
func brokenLine(x *request.Exchange, err error) error {
	if p, ok := errors.AsType[*request.Problem](err); ok {
		return p
	}
	if request.IsTimeout(err) {
		return request.Problemf(api.CodeTimeout, "the line did not arrive within %s", x.Node.BodyTimeout)
	}
	return request.Problemf(api.CodeInvalidRequest, "body: is truncated: %v", err)
}

// parse decodes, validates and authorizes line into p. On failure it sets p.fault.
func (l *lineAppends) parse(line []byte, p *pending) {
	defer func() {
		if fault := l.s.Panicked(l.lines.x.Route, recover()); fault != nil {
			p.append, p.fault = event.Append{}, fault
		}
	}()
	var key *string
	var err error
	p.append, p.request, key, err = decodeLine(line)
	checkedKey := ""
	if err == nil && key != nil {
		checkedKey, err = l.s.CheckedKey(keyMember, *key)
	}
	if err == nil {
		err = prepareLine(l.lines.x, &p.append, checkedKey)
	}
	if err == nil {
		p.warning, err = literalWarning(l.lines.x, &p.append)
	}
	if err != nil {
		p.append, p.fault = event.Append{}, l.s.ProblemOf(err)
	}
}

// end fails p with fault and queues it as the request's last response line.
func (l *lineAppends) end(p *pending, fault *request.Problem) {
	p.fail(fault)
	p.done = make(chan struct{})
	close(p.done)
	l.sendNamed()
	l.enqueue(p)
}

func (l *lineAppends) enqueue(p *pending) bool {
	select {
	case l.window <- p:
		return true
	case <-l.ctx.Done():
		return false
	}
}

// order sets which lines p has to wait for.
func (l *lineAppends) order(p *pending) {
	if l.link != event.KindAppend {
		if l.last != nil {
			p.after = []*pending{l.last}
		}
		l.last = p
		return
	}
	l.forgetDone()
	if l.barrier != nil {
		p.after = append(p.after, l.barrier)
	}
	if hasQuery(&p.append) {
		p.after = append(p.after, l.since...)
		l.barrier, l.since = p, nil
		clear(l.newest)
		return
	}
	l.since = append(l.since, p)
	touch := func(stream string) {
		if before := l.newest[stream]; before != nil && before != p {
			p.after = append(p.after, before)
		}
		l.newest[stream] = p
	}
	for i := range p.append.Events {
		touch(p.append.Events[i].Stream)
	}
	for i := range p.append.Conditions {
		touch(p.append.Conditions[i].Stream)
	}
}

func hasQuery(a *event.Append) bool {
	return slices.ContainsFunc(a.Conditions, func(c event.Condition) bool { return c.HasQuery() })
}

// forgetDone prunes finished lines from the dependency tracking. Lines that failed with a retryable error are replaced
// by the single placeholder l.lost, which keeps their streams blocked. If more than maxLost streams are blocked, all
// later lines are blocked instead.
func (l *lineAppends) forgetDone() {
	if len(l.since) < 2*WindowLines && len(l.newest) < l.sweep {
		return
	}
	l.since = slices.DeleteFunc(l.since, func(p *pending) bool { return l.remember(p) != p })
	lost := 0
	for stream, p := range l.newest {
		if p = l.remember(p); p == nil {
			delete(l.newest, stream)
			continue
		}
		l.newest[stream] = p
		if p == l.lost {
			lost++
		}
	}
	if lost > maxLost {
		l.barrier, l.since = l.lost, nil
		clear(l.newest)
	}
	l.sweep = 2*len(l.newest) + 16<<10
}

// remember returns the dependency to keep for p: p itself while it is in flight, the placeholder l.lost after a
// retryable failure, and nil otherwise.
func (l *lineAppends) remember(p *pending) *pending {
	switch {
	case !p.isDone():
		return p
	case !p.undone:
		return nil
	case l.lost == nil:
		l.lost = p
	}
	return l.lost
}

// isDecided reports whether the line has a definitive result that a retry would not change, so later lines can ignore
// it.
func (p *pending) isDecided() bool { return p.isDone() && !p.undone }

func (p *pending) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}
