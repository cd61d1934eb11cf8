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

// lineQueue holds the request lines of a lineConn until their responses arrive. Any goroutine may add lines, the
// transport reads them through lineBody, and the goroutine that reads responses removes them. A queue may outlive its
// connection, in which case the next connection resends all pending lines. Lines are numbered from 0.
//
// For example, shortly after a reconnection:
//
//	lines[:next]         taken by the current connection
//	lines[next:touched]  taken only by an earlier connection, so they may have committed
//	lines[touched:]      never sent
type lineQueue struct {
	maxLines, maxBytes int

	mu      sync.Mutex
	more    sync.Cond     // uses mu; signaled when the request body may have more data or has ended
	room    sync.Cond     // uses mu; signaled when a line is removed or the queue is stopped
	lines   []*queuedLine // oldest first; lines removed out of order are nil, but lines[0] never is
	first   uint64        // sequence number of lines[0]
	bytes   int           // total size of the queued lines
	touched int           // length of the prefix of lines that may have been sent on any connection
	alone   int           // number of consecutive lines that were added to an empty queue
	ended   bool          // no more lines are added
	stopped bool          // no more lines are added or sent
	heard   time.Time     // when a line last completed

	current *lineBody    // request body of the current connection; nil once it is closed
	begun   time.Time    // when the current connection was started
	next    int          // index of the next line to send on the current connection
	out     bytes.Buffer // encoded lines that the transport has not read yet
}

// aloneLines is the value of lineQueue.alone from which a connection assumes that it has a single caller.
const aloneLines = 4

// queuedLine is one pending append or read, encoded as an NDJSON line.
type queuedLine struct {
	b     []byte    // a JSON object and a newline
	err   error     // why the line failed; a line with an error is not sent
	since time.Time // when the line was queued

	// These fields are used only by AppendStream.
	ids         []string
	first       event.IDAt // stream and ID of the append's first event
	others      []string   // other streams that the append writes to
	conditional bool
	settles     []event.Settlement
	resent      bool // an earlier connection has sent the line too; guarded by lineQueue.mu while the line is queued

	// These fields are used only on a shared connection. The goroutine that removes the line sets result, read or err,
	// and then signals done.
	result Result
	read   readAnswer
	done   chan struct{}
}

// encode encodes the append a into the line.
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

// push adds a line. If the queue is full, it blocks if wait is set and returns false otherwise. It also returns false
// if the queue has been ended or stopped.
func (q *lineQueue) push(l *queuedLine, wait bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && !q.hasRoomLocked(l) {
		if !wait {
			return false
		}
		q.room.Wait()
	}
	if q.ended || q.stopped {
		return false
	}

	q.alone++
	if len(q.lines) > 0 {
		q.alone = 0
	}
	l.since = time.Now()
	q.lines = append(q.lines, l)
	q.bytes += len(l.b)
	q.more.Broadcast()
	return true
}

// hasRoomLocked reports whether l fits within the limits. An empty queue accepts a line of any size.
func (q *lineQueue) hasRoomLocked(l *queuedLine) bool {
	if len(q.lines) == 0 {
		return true
	}
	return len(q.lines) < q.maxLines && q.bytes+len(l.b) <= q.maxBytes
}

// end closes the queue to new lines. Lines that are already queued are still sent.
func (q *lineQueue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = true
	q.more.Broadcast()
}

// stop closes the queue to new lines and stops sending the queued ones.
func (q *lineQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.more.Broadcast()
	q.room.Broadcast()
}

// wait blocks until the queue has a line to process. It returns false if the queue is stopped, or is ended and empty.
func (q *lineQueue) wait() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.stopped && !q.ended && len(q.lines) == 0 {
		q.more.Wait()
	}
	return !q.stopped && len(q.lines) > 0
}

// queueState is a point-in-time snapshot of a lineQueue.
type queueState struct {
	lines int       // number of lines from the oldest pending line to the newest
	sent  int       // number of queued lines that the current connection has sent completely
	ended bool      // the queue accepts no more lines
	first uint64    // sequence number of the oldest line
	size  int       // size of the oldest line in bytes; zero if the queue is empty
	added time.Time // when the oldest line was queued
	heard time.Time // when a line last completed
	begun time.Time // when the current connection began
}

func (q *lineQueue) state() queueState {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := queueState{lines: len(q.lines), sent: q.sentLocked(), ended: q.ended, first: q.first, heard: q.heard, begun: q.begun}
	if len(q.lines) > 0 {
		s.size = len(q.lines[0].b)
		s.added = q.lines[0].since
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

// refuse fails the i-th line with err, so that it is not resent. Only the goroutine that reads responses may call it.
func (q *lineQueue) refuse(i int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines[i].err = err
}

// answer removes and returns the line whose response has arrived. It returns nil if the line is not queued or has not
// been sent on the current connection.
func (q *lineQueue) answer(number uint64) *queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	if number >= q.first+uint64(q.sentLocked()) {
		return nil
	}
	q.heard = time.Now()
	if number < q.first {
		return nil
	}
	return q.removeLocked(int(number - q.first))
}

// popUnsendable removes and returns the oldest line if it has already failed and so will get no response. Otherwise it
// returns nil.
func (q *lineQueue) popUnsendable() *queuedLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 || q.lines[0].err == nil {
		return nil
	}
	q.heard = time.Now()
	return q.removeLocked(0)
}

// drop removes the oldest pending line if it has the given sequence number. It also reports whether the line may have
// been sent.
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
	q.lines[i] = nil
	q.bytes -= len(l.b)

	removed := 0
	for removed < len(q.lines) && q.lines[removed] == nil {
		removed++
	}
	if removed == len(q.lines) {
		q.lines = q.lines[:0] // reuse the backing array
	} else {
		q.lines = q.lines[removed:]
	}

	q.first += uint64(removed)
	q.next = max(q.next-removed, 0)
	q.touched = max(q.touched-removed, 0)
	q.room.Signal()
	if q.current != nil && q.current.inOrder {
		q.more.Broadcast()
	}
	return l
}

// lineMode configures how a connection sends lines.
type lineMode struct {
	named   bool // each line carries a number that its response echoes, so responses may arrive in any order
	inOrder bool // hold back a line until earlier lines for other streams have completed
	held    bool // send nothing until release is called; guarded by lineQueue.mu
	short   int  // if positive, the body never waits for lines and is limited to this many bytes (but at least one line)
}

// rewind returns the request body for a new connection, which resends all pending lines. Reads from the previous body
// fail from now on.
func (q *lineQueue) rewind(mode lineMode) *lineBody {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.current = &lineBody{lineMode: mode, q: q}
	q.begun = time.Now()
	q.next = 0
	q.out.Reset()
	q.more.Broadcast()
	return q.current
}

// lineBody is the request body of one connection. Read blocks until lines are available.
type lineBody struct {
	lineMode
	q    *lineQueue
	size int // bytes taken from the queue so far; guarded by q.mu
}

// Read fills to with queued lines. After blocking it yields the processor once, so that callers that were woken by the
// same batch of responses can queue their next lines and have them sent as one batch. A single caller would only pay
// for waking another thread.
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
		if b.named && q.alone >= aloneLines {
			continue
		}
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
	}
	return 0, http.ErrBodyReadAfterClose
}

// release allows a body that was created with lineMode.held to start sending.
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
	l := q.lines[q.next]
	if l == nil || l.err != nil { // the line has already been removed or has failed
		q.next++
		return true
	}
	isTooLong := b.short > 0 && b.size > 0 && b.size+len(l.b) > b.short
	if isTooLong || b.inOrder && !l.mayFollow(q.lines[:q.next]) {
		return false
	}

	q.out.WriteByte('{')
	if b.named { // the number comes first, so that the server finds it even if the rest of the line is wrong
		q.out.WriteString(`"request":`)
		number := strconv.AppendUint(q.out.AvailableBuffer(), q.first+uint64(q.next), 10)
		q.out.Write(append(number, ','))
	}
	q.out.Write(l.b[1:])

	b.size += len(l.b)
	l.resent = q.next < q.touched
	q.touched = max(q.touched, q.next+1)
	q.next++
	return true
}

// mayFollow reports whether l can be sent while the lines in before are still pending, without being reordered. The
// server preserves order only within a stream.
func (l *queuedLine) mayFollow(before []*queuedLine) bool {
	for _, last := range slices.Backward(before) {
		if last.err == nil {
			return last.onlyStream() != "" && last.onlyStream() == l.onlyStream()
		}
	}
	return true
}

// onlyStream returns the stream that the line appends to, or "" if the line also depends on other streams.
func (l *queuedLine) onlyStream() string {
	if l.conditional || len(l.others) > 0 {
		return ""
	}
	return l.first.Stream
}

// Close detaches the body from the queue, so that pending and future reads fail.
func (b *lineBody) Close() error {
	b.q.mu.Lock()
	defer b.q.mu.Unlock()
	if b.q.current == b {
		b.q.current = nil
	}
	b.q.more.Broadcast()
	return nil
}
