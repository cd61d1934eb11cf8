package client

import (
	"io"
	"iter"
	"net/http"
	"slices"
	"sync"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// lineQueue holds the unanswered lines of an AppendStream, the oldest first. One goroutine adds
// lines (feed), the current connection reads them (lineBody), and the receiver removes those that are
// answered (pop).
type lineQueue struct {
	maxLines, maxBytes int
	keepErased         bool
	complete           func(*event.Append) []event.Event // returns the events with what the client adds; nil = it adds nothing

	mu      sync.Mutex
	changed sync.Cond // of mu; any field below has changed
	lines   []queuedLine
	bytes   int       // of lines
	next    int       // index of the line that the current connection reads next
	offset  int       // how many bytes of that line it has read
	touched int       // how many of lines any connection has read, at least in part
	ended   bool      // no more lines will be added
	stopped bool      // AppendStream ends
	current *lineBody // the body of the current connection's request
	oldest  time.Time // when the oldest line became the oldest
	sent    time.Time // the same, or the start of the current connection if that is later
}

// queuedLine is an encoded append, with its newline.
type queuedLine struct {
	b   []byte
	ids []string
	err error // it could not be encoded, or was refused before; it is not sent

	first       event.IDAt // stream and id of its first event
	others      []string   // further streams that it appends to
	conditional bool
	settles     []event.Settlement
}

// streams yields the streams that the line appends to.
func (l *queuedLine) streams() iter.Seq[string] {
	return func(yield func(string) bool) {
		if yield(l.first.Stream) {
			slices.Values(l.others)(yield)
		}
	}
}

// onlyStream returns the stream of a line that depends on no other stream, else "".
func (l *queuedLine) onlyStream() string {
	if l.conditional || len(l.others) > 0 {
		return ""
	}
	return l.first.Stream
}

func newLineQueue(o *PipelineOptions) *lineQueue {
	q := &lineQueue{maxLines: o.Window, maxBytes: o.WindowBytes, keepErased: o.KeepErased}
	q.changed.L = &q.mu
	return q
}

// feed adds lines until there are no more, or the queue is stopped.
func (q *lineQueue) feed(lines iter.Seq[event.Append]) {
	for a := range lines {
		w := appendjson.Encoder{MarksErased: q.keepErased}
		var line queuedLine
		if q.complete != nil {
			a.Events = q.complete(&a)
		}
		a.Events, line.ids = withIDs(a.Events)
		line.settles, line.conditional = a.Settles, len(a.Conditions)+len(a.Settles) > 0
		for i := range a.Events {
			if stream := a.Events[i].Stream; i == 0 {
				line.first = event.IDAt{Stream: stream, ID: line.ids[0]}
			} else if stream != line.first.Stream && !slices.Contains(line.others, stream) {
				line.others = append(line.others, stream)
			}
		}
		w.Raw("{")
		w.Members(&a)
		w.Member("idempotency_key", a.Key)
		w.Raw("}\n")
		line.b, line.err = w.B, w.Err
		if !q.push(line) {
			break
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = true
	q.changed.Broadcast()
}

// push adds a line when the window allows it. It returns false when the queue is stopped.
func (q *lineQueue) push(line queuedLine) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && len(q.lines) > 0 && (len(q.lines) >= q.maxLines || q.bytes+len(line.b) > q.maxBytes) {
		q.changed.Wait()
	}
	if q.stopped {
		return false
	}
	if len(q.lines) == 0 {
		q.oldest = time.Now()
		q.sent = q.oldest
	}
	q.lines = append(q.lines, line)
	q.bytes += len(line.b)
	q.changed.Broadcast()
	return true
}

func (q *lineQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.changed.Broadcast()
}

// wait returns true when there is a line, and false when there will be none.
func (q *lineQueue) wait() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && !q.ended && len(q.lines) == 0 {
		q.changed.Wait()
	}
	return !q.stopped && len(q.lines) > 0
}

// done reports whether all lines are answered, and no more will be added.
func (q *lineQueue) done() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ended && len(q.lines) == 0
}

// count returns how many lines are unanswered, and how many of them the current connection has read.
func (q *lineQueue) count() (lines, sent int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.lines), q.next
}

// waiting returns for how long the oldest line has waited for its answer on the current connection,
// and its size in bytes.
func (q *lineQueue) waiting() (time.Duration, int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		return 0, 0
	}
	return time.Since(q.sent), len(q.lines[0].b)
}

// since returns when the last answer came, or when the first line after it was added if that is
// later.
func (q *lineQueue) since() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.oldest
}

// taken returns the unanswered lines that any connection has read, and that may have been sent. Only
// the receiver removes lines, so the indexes stay valid until it does.
func (q *lineQueue) taken() []queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.lines[:q.touched])
}

// refuse sets the outcome of the i-th line, which is then not sent again.
func (q *lineQueue) refuse(i int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines[i].err = err
}

// pop removes the oldest line.
func (q *lineQueue) pop() (queuedLine, bool) { return q.popIf(func() bool { return true }) }

// popSent removes the oldest line if the current connection has read it to its end.
func (q *lineQueue) popSent() (queuedLine, bool) { return q.popIf(func() bool { return q.next > 0 }) }

// popUnsendable removes the oldest line if it must not be sent.
func (q *lineQueue) popUnsendable() (queuedLine, bool) {
	return q.popIf(func() bool { return q.lines[0].err != nil })
}

// popIf removes the oldest line if there is one and may, which is called under mu, returns true.
func (q *lineQueue) popIf(may func() bool) (queuedLine, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 || !may() {
		return queuedLine{}, false
	}
	line := q.lines[0]
	q.lines[0] = queuedLine{}
	q.lines = q.lines[1:]
	q.next, q.touched = max(q.next-1, 0), max(q.touched-1, 0)
	q.bytes -= len(line.b)
	q.oldest = time.Now()
	q.sent = q.oldest
	q.changed.Broadcast()
	return line, true
}

// rewind begins a new connection, which sends all unanswered lines again. The body of the connection
// before it reads no more. If short is above 0, the body ends instead of waiting for more lines, and
// before a line that would make it longer than short bytes.
func (q *lineQueue) rewind(short int, inOrder bool) *lineBody {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.next, q.offset, q.sent = 0, 0, time.Now()
	q.current = &lineBody{q: q, short: short, inOrder: inOrder}
	q.changed.Broadcast()
	return q.current
}

// lineBody is the body of one connection's request. Its Read waits for lines.
type lineBody struct {
	q       *lineQueue
	short   int  // the body ends instead of waiting for more lines, and has so many bytes or one line; 0 = it is endless
	size    int  // of the lines read so far
	inOrder bool // a line waits until the earlier ones to other streams are answered
}

// Read reads as many bytes of lines as fit.
func (b *lineBody) Read(to []byte) (int, error) {
	q := b.q
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for n == 0 {
		if q.stopped || q.current != b {
			return 0, http.ErrBodyReadAfterClose
		}
		for q.next < len(q.lines) && n < len(to) {
			line := &q.lines[q.next]
			if q.offset == 0 && !b.mayStartLocked() {
				break
			}
			if q.offset == 0 && line.err == nil {
				if b.size += len(line.b); b.short > 0 && b.size > max(b.short, len(line.b)) {
					b.short = 1 // the body ends here
					if n == 0 {
						return 0, io.EOF
					}
					return n, nil
				}
			}
			if line.err == nil {
				taken := copy(to[n:], line.b[q.offset:])
				n += taken
				q.offset += taken
				q.touched = max(q.touched, q.next+1)
				if q.offset < len(line.b) {
					break
				}
			}
			q.next, q.offset = q.next+1, 0
		}
		if n == 0 {
			if b.short > 0 || q.ended && q.next == len(q.lines) {
				return 0, io.EOF
			}
			q.changed.Wait()
		}
	}
	return n, nil
}

// mayStartLocked reports whether the next line may be sent before the lines before it are answered.
// The server keeps the order within a stream.
func (b *lineBody) mayStartLocked() bool {
	q := b.q
	if !b.inOrder || q.lines[q.next].err != nil {
		return true
	}
	for i := q.next - 1; i >= 0; i-- {
		if before := &q.lines[i]; before.err == nil {
			return before.onlyStream() != "" && before.onlyStream() == q.lines[q.next].onlyStream()
		}
	}
	return true
}

// Close ends the reads of this connection.
func (b *lineBody) Close() error {
	b.q.mu.Lock()
	defer b.q.mu.Unlock()
	if b.q.current == b {
		b.q.current = nil
	}
	b.q.changed.Broadcast()
	return nil
}
