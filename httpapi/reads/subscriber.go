package reads

import (
	"context"
	"errors"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/subscription"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// subscriber serves one catch-up subscription: it sends the matching history and then new events as they commit. It
// holds a buffer only while it has something to send.
//
// catchUp reads the history from the log. The subscriber then joins the hub, which caches recent events and wakes it for
// new ones. If it falls behind that cache, live reads the gap from the log.
type subscriber struct {
	s       *Service
	x       *request.Exchange
	ctx     context.Context
	frame   framer
	options request.ReadOptions
	form    request.Converter
	named   string // options.Schemas as text

	lost <-chan struct{} // closed when the node has been leaderless or lagging for too long; nil with consistency=local

	seen  request.Position // the position after which the client asked to resume
	span  span             // the part of the history that is still to be read
	query event.Query      // the client's original query; span.filter extends it with renamed types
	names *schema.Registry // the schema registry used to resolve renamed types
	from  uint64           // lowest version of the stream that is sent
	sub   *subscription.Subscription
	beat  *time.Ticker

	out   *request.Buffer             // nil while there is nothing to send
	need  int                         // buffer space that the next event needs, if the memory budget denied it
	sent  int                         // number of events buffered in out
	batch []*subscription.CachedEvent // reused for events from the hub; nil while there is nothing to send
}

// end sends the client the reason why the subscription stopped, unless the client has disconnected or the node is
// shutting down. After leader loss, lag or an invalid token, the response finishes normally. Any other error aborts it.
func (f *subscriber) end(err error) error {
	var gone *request.GoneError
	if endErr := f.x.EndReason(); endErr != nil { // prefer the real cause: it also cancels x.Ending, which looks like a shutdown
		err = endErr
	}
	if errors.Is(err, request.ErrStopped) {
		return nil
	}
	if errors.As(err, &gone) {
		return err
	}

	p := f.s.ProblemOf(err)
	defer f.release()
	const problemBytes = 1 << 10
	f.room(problemBytes)
	var beyond *schema.BeyondError
	if errors.As(err, &beyond) { // advance the client to just before the event, so that reconnecting fails with an HTTP status; see checkNext
		f.out.B = f.heartbeat(f.out.B, beyond.Position-1)
	}

	f.out.B = f.frame.problem(f.out.B, p, f.seen.N)
	if pushErr := f.push(); pushErr != nil {
		return pushErr
	}
	if p.Code == api.CodeNoLeader || p.Code == api.CodeUnauthenticated {
		return nil
	}
	return err
}

func (f *subscriber) run() error {
	if err := f.catchUp(); err != nil {
		return err
	}
	f.sub = f.s.hub.Subscribe(f.span.filter, f.from, f.span.after)
	defer func() { f.s.hub.Unsubscribe(f.sub) }()
	for {
		if err := f.live(); err != nil {
			return err
		}
		if err := f.wait(f.sub.Wake, nil, func() uint64 { return f.s.hub.Position(f.sub) }); err != nil {
			return err
		}
	}
}

// confirmPause is the delay before retrying a failed read barrier at the end of catch-up.
const confirmPause = 100 * time.Millisecond

// catchUp sends the history followed by caught_up. It performs a read barrier before sending caught_up, because this
// node may not have applied all committed events.
func (f *subscriber) catchUp() error {
	sentThrough := func() uint64 { return f.span.after }
	confirmed := false
	for {
		changed := f.s.Reads.Changed()
		target := f.s.Applied()
		if target < f.span.after { // the client has seen more on another node
			if err := f.s.checkSeen(f.ctx, f.options.Local, f.seen); err != nil {
				return err
			}
			if err := f.wait(changed, nil, sentThrough); err != nil {
				return err
			}
			continue
		}
		f.span.at = target
		if err := f.read(); err != nil {
			return err
		}
		f.span.stream = "" // continue by log position instead of stream version
		f.span.after = target
		if confirmed {
			return f.sendNotice(f.frame.caughtUp, target)
		}
		confirmed = f.confirm()
		if !confirmed {
			if err := f.wait(nil, time.After(confirmPause), sentThrough); err != nil {
				return err
			}
		}
	}
}

// confirm performs the read barrier for the requested consistency level and reports whether it succeeded.
func (f *subscriber) confirm() bool {
	ctx, cancel := context.WithTimeout(f.ctx, min(f.s.Heartbeat, request.DefaultTimeout))
	defer cancel()
	if f.options.Local {
		return f.s.AwaitStart(ctx) == nil
	}
	return f.s.Cluster.ReadIndex(ctx) == nil
}

// wait blocks until changed or moment fires, or until a heartbeat is due, which it sends. position returns the position
// up to which the client has received all matching events.
func (f *subscriber) wait(changed <-chan struct{}, moment <-chan time.Time, position func() uint64) error {
	select {
	case <-changed:
	case <-moment:
	case <-f.beat.C:
		if err := f.s.checkSuperseded(f.options); err != nil {
			return err
		}
		return f.sendNotice(f.heartbeat, position())
	case <-f.lost:
		return f.s.leaderLost()
	case <-f.ctx.Done():
		return request.Gone(f.ctx.Err())
	case <-f.x.Ending.Done():
		return request.ErrStopped
	}
	return nil
}

// awaitLimit blocks while the token is paused or over its rate limit. It keeps sending heartbeats with position, so
// that clients of every release stay connected.
func (f *subscriber) awaitLimit(position func() uint64) error {
	for delay := f.x.Meter.Delay(); delay > 0; delay = f.x.Meter.Delay() {
		f.release()
		if err := f.wait(nil, time.After(delay), position); err != nil {
			return err
		}
	}
	return nil
}

// read sends the rest of f.span from the log. It shares CPU time with other large reads, and shares encoded chunks with
// subscribers that have the same filter.
func (f *subscriber) read() error {
	defer f.release()
	if err := f.refreshSchemas(); err != nil {
		return err
	}
	subject := f.subject()
	defer f.s.shared.join(subject)()
	sent := f.span.after
	for {
		if err := f.awaitLimit(func() uint64 { return sent }); err != nil {
			return err
		}
		var c *chunk
		var done bool
		err := f.s.Turns.Run(f.ctx, func() (err error) {
			c, done, err = f.next(subject)
			return err
		}, func() error { return f.sendChunk(c) })
		if err != nil {
			return err
		}
		sent = max(sent, c.last)
		if err := f.grow(); err != nil {
			return err
		}
		select {
		case <-f.beat.C:
			if c.last > 0 {
				if err := f.sendNotice(f.heartbeat, c.last); err != nil {
					return err
				}
			}
		default:
		}
		if done {
			return nil
		}
		if err := f.stopped(); err != nil {
			return err
		}
	}
}

// next returns the next chunk of the span, and whether it is the last one. The chunk's bytes are
// valid until it is sent.
func (f *subscriber) next(subject string) (c *chunk, done bool, err error) {
	if f.form, err = f.s.Converter(f.ctx, f.options); err != nil {
		return nil, false, err
	}
	from := f.span.cursor()
	hidden := hiddenOf(f.s.Reads)
	if c := f.s.shared.find(subject, f.form.Source, hidden, from, f.span.at); c != nil {
		f.span.after, f.span.version = c.to.after, c.to.version
		return c, false, nil
	}

	c = &chunk{of: subject, source: f.form.Source, hidden: hidden, from: from}
	var convertErr error
	done, err = f.span.step(f.s.Reads, func(e *event.Event) stepAction {
		if e.Version >= f.from {
			var converted request.SentEvent
			converted, convertErr = f.form.Convert(e)
			if convertErr != nil {
				return stopBefore
			}
			if !f.room(converted.JSONSize()) {
				return stopBefore
			}
			f.out.B = f.frame.event(f.out.B, converted)
			c.events++
		}
		c.last = e.Position
		return goOn
	})
	if err != nil {
		return nil, false, err
	}

	// Report a schema error only after the preceding events have been sent; the next step hits it again.
	if convertErr != nil && c.events == 0 {
		return nil, false, convertErr
	}
	if f.span.stream == "" {
		c.last = f.span.after
	}
	if f.out != nil {
		c.b = f.out.B
	}

	c.to = f.span.cursor()
	f.s.shared.put(*c)
	return c, done, nil
}

// sendChunk writes c to the client and resets the output buffer.
func (f *subscriber) sendChunk(c *chunk) error {
	if err := f.x.SendLines(&request.Buffer{B: c.b}); err != nil {
		return err
	}
	f.x.Meter.CountRead(c.events)
	if f.out != nil {
		f.out.B = f.out.B[:0]
	}
	return nil
}

// live sends the events for which the hub woke the subscriber.
func (f *subscriber) live() error {
	defer f.release()
	for {
		if err := f.awaitLimit(func() uint64 { return f.s.hub.Position(f.sub) }); err != nil {
			return err
		}
		if err := f.refreshSchemas(); err != nil {
			return err
		}
		gathered := f.s.hub.Gather(f.sub, f.batch[:0])
		var convertErr error
		for _, r := range gathered.Events {
			var ok bool
			ok, convertErr = f.put(r)
			if !ok {
				f.s.hub.PutBack(f.sub, r.Event.Position)
				gathered.State = subscription.More
				break
			}
		}
		clear(gathered.Events) // drop the references, so that a slow client does not pin events evicted from the hub's cache
		f.batch = gathered.Events
		if err := f.push(); err != nil {
			return err
		}
		if convertErr != nil {
			return convertErr
		}
		switch gathered.State {
		case subscription.UpToDate:
			return nil
		case subscription.Behind:
			f.span.after = gathered.From - 1
			f.span.at = gathered.Through
			if err := f.read(); err != nil {
				return err
			}
			f.s.hub.ReadThrough(f.sub, gathered.Through)
		}
		if err := f.stopped(); err != nil {
			return err
		}
	}
}

// put encodes an event into the buffer. It returns false if the buffer is full or the event cannot be converted to the
// client's schema version.
func (f *subscriber) put(r *subscription.CachedEvent) (ok bool, err error) {
	json, err := f.encode(r)
	if err != nil {
		return false, err
	}
	if !f.room(len(json) + frameBytes) {
		return false, nil
	}
	f.out.B = f.frame.encoded(f.out.B, r.Event.Position, json)
	f.sent++
	return true, nil
}

// room tries to reserve size bytes in the buffer. If it returns false, the caller must flush with push and retry.
func (f *subscriber) room(size int) bool {
	if f.out == nil {
		f.out = f.x.Budget().NewBuffer()
	}
	if len(f.out.B) > 0 && len(f.out.B)+size > subscription.BatchBytes {
		return false
	}
	if f.out.Grow(size) != nil {
		f.need = size
		return false
	}
	return true
}

// push sends the buffer, and waits for memory if the next event needs it.
func (f *subscriber) push() error {
	if f.out == nil {
		return nil
	}
	if len(f.out.B) > 0 {
		if err := f.x.SendLines(f.out); err != nil {
			return err
		}
	}
	f.x.Meter.CountRead(f.sent)
	f.sent = 0
	return f.grow()
}

// grow waits for the memory that the next event needs. It is called with no log view open.
func (f *subscriber) grow() error {
	if f.need == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(f.ctx, f.s.StallTimeout)
	defer cancel()
	err := f.out.GrowWithin(ctx, f.need)
	f.need = 0
	return err
}

// release frees the output buffer while the subscriber is idle.
func (f *subscriber) release() {
	f.batch = nil
	if f.out != nil {
		f.out.Release()
		f.out = nil
	}
}

// sendNotice sends the caught_up or heartbeat message that sign encodes.
func (f *subscriber) sendNotice(sign func([]byte, uint64) []byte, position uint64) error {
	defer f.release()
	const noticeBytes = 128
	f.room(noticeBytes)
	f.out.B = sign(f.out.B, position)
	return f.push()
}

// stopped returns an error if the client has disconnected or the server wants it to reconnect.
func (f *subscriber) stopped() error {
	if f.ctx.Err() != nil {
		return request.Gone(f.ctx.Err())
	}
	if f.x.Ending.Err() != nil {
		return request.ErrStopped
	}
	return nil
}
