package client

import (
	"bytes"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// lineQueue holds the appends that are to go over a lineConn, until they are answered. Any goroutine
// may add lines, the transport reads them (lineBody), and the receiver of the answers removes them. A
// queue may outlive its connection: the next one sends all its lines again. Lines are numbered from 0.
type lineQueue struct {
	maxLines, maxBytes int

	mu      sync.Mutex
	more    sync.Cond     // of mu; the body may have more to read, or has ended
	room    sync.Cond     // of mu; a line was removed, or the queue is stopped
	lines   []*queuedLine // the oldest first; nil = removed before an older one, so never the first
	first   uint64        // number of lines[0]
	bytes   int           // of lines
	touched int           // how many of lines any connection has taken
	ended   bool          // no more lines are added
	stopped bool          // no more lines are added or sent
	heard   time.Time     // when the last line got its outcome

	current *lineBody    // the body of the current connection's request; nil = it is closed
	begun   time.Time    // when that connection began
	next    int          // index of the line that it takes next
	out     bytes.Buffer // what the transport has not read yet of the last line that it has taken
}

// queuedLine is one append, or one read.
type queuedLine struct {
	b     []byte    // a JSON object and a newline
	err   error     // its outcome; a line that has one is not sent
	since time.Time // when it was added

	// Only for AppendStream.
	ids         []string
	first       event.IDAt // stream and id of its first event
	others      []string   // further streams that it appends to
	conditional bool
	settles     []event.Settlement

	// Only for a shared connection. Whoever removes the line sets result, read or err, and sends to done.
	result Result
	read   readAnswer
	done   chan struct{}
}

// encode makes the line that of an append.
func (l *queuedLine) encode(a *event.Append, keepErased bool) {
	w := appendjson.Encoder{B: l.b[:0], MarksErased: keepErased}
	w.Raw("{")
	w.Members(a)
	w.Member("idempotency_key", a.Key)
	w.Raw("}\n")
	l.b, l.err = w.B, w.Err
}

func newLineQueue(maxLines, maxBytes int) *lineQueue {
	q := &lineQueue{maxLines: maxLines, maxBytes: maxBytes}
	q.more.L, q.room.L = &q.mu, &q.mu
	return q
}

// push adds a line. If the queue is full, it waits for room or returns false. It also returns false when
// the queue has ended or is stopped.
func (q *lineQueue) push(l *queuedLine, wait bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && len(q.lines) > 0 && (len(q.lines) >= q.maxLines || q.bytes+len(l.b) > q.maxBytes) {
		if !wait {
			return false
		}
		q.room.Wait()
	}
	if q.ended || q.stopped {
		return false
	}
	l.since = time.Now()
	q.lines = append(q.lines, l)
	q.bytes += len(l.b)
	q.more.Broadcast()
	return true
}

// end makes the queue take no more lines. Those that it has are still sent.
func (q *lineQueue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = true
	q.more.Broadcast()
}

// stop makes the queue take and send no more lines.
func (q *lineQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.more.Broadcast()
	q.room.Broadcast()
}

// wait returns true when there is a line, and false when there will be none.
func (q *lineQueue) wait() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && !q.ended && len(q.lines) == 0 {
		q.more.Wait()
	}
	return !q.stopped && len(q.lines) > 0
}

// queueState is what a lineQueue is like at one moment.
type queueState struct {
	lines int       // from the oldest unanswered line to the newest
	sent  int       // how many of them the current connection has read to their end
	ended bool      // no more are added
	first uint64    // number of the oldest line
	size  int       // its bytes; 0 = there is none
	added time.Time // when it was added
	heard time.Time // when the last line got its outcome
	begun time.Time // when the current connection began
}

func (q *lineQueue) state() queueState {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := queueState{lines: len(q.lines), sent: q.sentLocked(), ended: q.ended, first: q.first, heard: q.heard, begun: q.begun}
	if len(q.lines) > 0 {
		s.size, s.added = len(q.lines[0].b), q.lines[0].since
	}
	return s
}

func (q *lineQueue) sentLocked() int {
	if q.out.Len() > 0 {
		return max(q.next-1, 0)
	}
	return q.next
}

// taken returns the unanswered lines that may have been sent, on any connection.
func (q *lineQueue) taken() []*queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.lines[:q.touched])
}

// refuse sets the outcome of the i-th line, which is then not sent again. Only the receiver may call it.
func (q *lineQueue) refuse(i int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines[i].err = err
}

// answer removes a line because its answer has come. It returns nil if the line is not in the queue, or
// the current connection has not sent it.
func (q *lineQueue) answer(number uint64) *queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	if number >= q.first+uint64(q.sentLocked()) {
		return nil
	}
	if q.heard = time.Now(); number < q.first {
		return nil
	}
	return q.removeLocked(int(number - q.first))
}

// popUnsendable removes the oldest line if it has its outcome without an answer. Otherwise it returns nil.
func (q *lineQueue) popUnsendable() *queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 || q.lines[0].err == nil {
		return nil
	}
	q.heard = time.Now()
	return q.removeLocked(0)
}

// drop removes the oldest line without an answer, if that has this number. It reports whether the
// line may have been sent.
func (q *lineQueue) drop(number uint64) (l *queuedLine, touched bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 || q.first != number {
		return nil, false
	}
	touched = q.touched > 0
	return q.removeLocked(0), touched
}

func (q *lineQueue) removeLocked(i int) *queuedLine {
	l := q.lines[i]
	if l == nil {
		return nil
	}
	q.lines[i], q.bytes = nil, q.bytes-len(l.b)
	gone := 0
	for gone < len(q.lines) && q.lines[gone] == nil {
		gone++
	}
	if gone == len(q.lines) {
		q.lines = q.lines[:0] // its memory serves the next lines
	} else {
		q.lines = q.lines[gone:]
	}
	q.first, q.next, q.touched = q.first+uint64(gone), max(q.next-gone, 0), max(q.touched-gone, 0)
	q.room.Signal()
	if q.current != nil && q.current.inOrder {
		q.more.Broadcast()
	}
	return l
}

// lineMode says how a connection sends lines.
type lineMode struct {
	named   bool // each line has a number, which its answer repeats; answers come in any order
	inOrder bool // a line waits until the earlier ones to other streams are answered
	held    bool // no line is sent until release is called; under lineQueue.mu
	short   int  // the body ends instead of waiting for more lines, and has so many bytes or one line; 0 = it is endless
}

// rewind begins a new connection, which sends all unanswered lines again. The body of the connection
// before it reads no more.
func (q *lineQueue) rewind(mode lineMode) *lineBody {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.current, q.begun, q.next = &lineBody{lineMode: mode, q: q}, time.Now(), 0
	q.out.Reset()
	q.more.Broadcast()
	return q.current
}

// lineBody is the body of one connection's request. Its Read waits for lines.
type lineBody struct {
	lineMode
	q    *lineQueue
	size int // of the lines taken so far; under q.mu
}

// Read reads as many bytes of lines as fit. After it has waited, it yields the processor once: callers
// that were answered together can then send their next lines together.
func (b *lineBody) Read(to []byte) (int, error) {
	q := b.q
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && q.current == b {
		for !b.held && q.out.Len() < len(to) && b.takeLocked() {
		}
		if q.out.Len() > 0 {
			return q.out.Read(to)
		}
		if b.short > 0 || q.ended && q.next == len(q.lines) {
			return 0, io.EOF
		}
		q.more.Wait()
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
	}
	return 0, http.ErrBodyReadAfterClose
}

// release lets a body that is held send its lines.
func (b *lineBody) release() {
	b.q.mu.Lock()
	defer b.q.mu.Unlock()
	b.held = false
	b.q.more.Broadcast()
}

// takeLocked copies the next line to q.out, or skips it. It returns false if there is none that may be
// sent now.
func (b *lineBody) takeLocked() bool {
	q := b.q
	if q.next == len(q.lines) {
		return false
	}
	if l := q.lines[q.next]; l != nil && l.err == nil {
		if b.short > 0 && b.size > 0 && b.size+len(l.b) > b.short || b.inOrder && !l.mayFollow(q.lines[:q.next]) {
			return false
		}
		q.out.WriteByte('{')
		if b.named { // the number comes first, so that the server finds it even if the rest of the line is wrong
			q.out.WriteString(`"request":`)
			q.out.Write(append(strconv.AppendUint(q.out.AvailableBuffer(), q.first+uint64(q.next), 10), ','))
		}
		q.out.Write(l.b[1:])
		b.size += len(l.b)
		q.touched = max(q.touched, q.next+1)
	}
	q.next++
	return true
}

// mayFollow reports whether the line stays in order if it is sent before the lines before it are
// answered. The server keeps the order within a stream.
func (l *queuedLine) mayFollow(before []*queuedLine) bool {
	for _, last := range slices.Backward(before) {
		if last.err == nil {
			return last.onlyStream() != "" && last.onlyStream() == l.onlyStream()
		}
	}
	return true
}

// onlyStream returns the stream of a line that depends on no other stream, else "".
func (l *queuedLine) onlyStream() string {
	if l.conditional || len(l.others) > 0 {
		return ""
	}
	return l.first.Stream
}

// Close ends the reads of this connection.
func (b *lineBody) Close() error {
	b.q.mu.Lock()
	defer b.q.mu.Unlock()
	if b.q.current == b {
		b.q.current = nil
	}
	b.q.more.Broadcast()
	return nil
}
