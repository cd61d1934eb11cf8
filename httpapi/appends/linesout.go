package appends

import (
	"io"
	"slices"
	"sync"

	"cairn/httpapi/request"
)

// usualAnswer is the estimated size of one response line, in bytes.
const usualAnswer = 256

// lineWriter writes the response lines of a full-duplex NDJSON request. Several goroutines add responses, but only one
// writes at a time. That goroutine also flushes the responses added in the meantime, which coalesces writes.
type lineWriter struct {
	x     *request.Exchange
	stall *request.Alarm // armed during each write; aborts the write if the client stops reading

	mu      sync.Mutex
	taken   sync.Cond       // uses mu; broadcast after buffered responses are written
	waiting *request.Buffer // responses not yet written; mu guards this field and those below
	spare   *request.Buffer
	writing bool
	err     error  // the first write error
	leader  string // the leader URL last reported to the client
}

func newLineWriter(x *request.Exchange) *lineWriter {
	w := &lineWriter{x: x, waiting: x.Budget().NewBuffer(), spare: x.Budget().NewBuffer(), leader: x.Header().Get("Cairn-Leader")}
	w.taken.L = &w.mu
	w.stall = x.StallAlarm()
	return w
}

// add writes the responses of finished lines, or buffers them for the goroutine that is already writing. It blocks
// while the buffer is full. If leader is not empty and has changed, the first response includes it.
func (w *lineWriter) add(lines []*pending, leader string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.writing && w.err == nil && len(w.waiting.B) >= request.SendPiece {
		w.taken.Wait()
	}
	if w.err == nil {
		w.err = w.waiting.Grow(usualAnswer * len(lines))
	}
	for _, p := range lines {
		if w.err != nil {
			break
		}
		begin := len(w.waiting.B)
		w.waiting.B = p.appendAnswer(w.waiting.B)
		p.count(w.x)
		if leader != "" && leader != w.leader {
			w.leader = leader
			w.waiting.B = slices.Insert(w.waiting.B, begin+1, append(request.AppendText([]byte(`"leader":`), leader), ',')...)
		}
	}
	if w.writing {
		return w.err
	}
	w.writing = true
	for w.err == nil && len(w.waiting.B) > 0 {
		out := w.waiting
		w.waiting, w.spare = w.spare, nil
		w.mu.Unlock()
		err := w.write(out.B)
		w.mu.Lock()
		out.B = out.B[:0]
		w.err, w.spare = err, out
		w.taken.Broadcast()
	}
	w.writing = false
	w.taken.Broadcast()
	return w.err
}

// write sends and flushes b.
func (w *lineWriter) write(b []byte) error {
	defer w.stall.Stop()
	for len(b) > 0 {
		w.stall.Reset(w.x.Node.StallTimeout)
		n, err := w.x.Write(b[:min(len(b), request.SendPiece)])
		if err != nil {
			return request.Gone(err)
		}
		b = b[n:]
	}
	return w.x.Flush()
}

// release frees the buffers. No goroutine may still be calling add.
func (w *lineWriter) release() {
	w.stall.Close()
	w.waiting.Release()
	w.spare.Release()
}

// answer sends the responses of finished lines. If writing fails, it stops reading further lines.
func (l *lineAppends) answer(lines []*pending, leader string) error {
	if len(lines) == 0 {
		return nil
	}
	err := l.out.add(lines, leader)
	if err != nil {
		l.lines.stop()
	}
	return err
}

// answerAll writes the responses of ordered lines in request order as they finish, coalescing those that are ready.
// runNamed writes the responses of unordered lines.
func (l *lineAppends) answerAll() error {
	var done []*pending
	flush := func() error {
		defer func() { done = done[:0] }()
		return l.answer(done, "")
	}
	for {
		p, more, ready := l.poll()
		if !ready {
			if err := flush(); err != nil {
				return err
			}
			p, more = l.await()
		}
		if !more {
			l.named.work.Wait()
			if err := flush(); err != nil {
				return err
			}
			return l.out.err
		}
		if !p.isDone() || len(done) == WindowLines {
			if err := flush(); err != nil {
				return err
			}
		}
		if err := l.awaitFinal(p); err != nil {
			return err
		}
		done = append(done, p)
	}
}

// poll takes the next in-flight line from the queue without blocking. ready is false if the queue is empty.
func (l *lineAppends) poll() (p *pending, more, ready bool) {
	select {
	case p, more = <-l.window:
		return p, more, true
	default:
		return nil, false, false
	}
}

// await blocks for the next in-flight line. On shutdown or cancellation it stops the reader, but still returns the
// lines already read.
func (l *lineAppends) await() (p *pending, more bool) {
	ending, over := l.lines.x.Ending.Done(), l.ctx.Done()
	for {
		select {
		case p, more = <-l.window:
			return p, more
		case <-ending:
			l.lines.stop()
			ending = nil
		case <-over:
			l.lines.stop()
			over = nil
		}
	}
}

// awaitFinal waits for p's result. It returns an error if the request is cancelled first.
func (l *lineAppends) awaitFinal(p *pending) error {
	select {
	case <-p.done:
		return nil
	case <-l.ctx.Done():
		return request.Gone(l.ctx.Err())
	}
}

// answerAtEnd writes all responses after all lines were read. Few HTTP/1.1 clients read a response
// while they are still sending.
func (l *lineAppends) answerAtEnd(x *request.Exchange) error {
	out := x.Budget().NewBuffer()
	defer out.Release()
	var full error
	for full == nil {
		p, more := l.await()
		if !more {
			break
		}
		if err := l.awaitFinal(p); err != nil {
			return err
		}
		full = out.Add(p.appendAnswer(nil))
		p.count(x)
	}
	if full != nil || l.lines.err != io.EOF { // reading l.lines.err is safe here because the reader goroutine has exited
		x.Header()["Connection"] = []string{"close"}
	}
	x.SetPosition(l.s.Applied())
	if full == nil {
		x.SetLength(len(out.B))
	} else {
		x.SetLength(len(out.B) + 1) // overstate the length so that the client detects the truncation
	}
	if err := x.Send(out.B); err != nil {
		return err
	}
	if full != nil {
		// Memory for the response ran out after some lines were appended. A 503 would wrongly promise that nothing was
		// written, so truncate the response instead.
		return request.Gone(full)
	}
	return nil
}
