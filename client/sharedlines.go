package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"cairn/event/appendjson"
)

// sharedConn is one endless request to a node. Each of its lines is an append with a number, and the
// node repeats that number in the answer. Answers come in any order. The goroutine of run opens the
// connection and reads the answers; the transport's goroutine reads the lines.
type sharedConn struct {
	c      *Client
	node   string
	log    string      // of the request and the node; set before usable is
	usable atomic.Bool // it is open and accepts appends
	over   chan struct{}

	mu       sync.Mutex
	more     sync.Cond // of mu; out has grown, or will not grow any more
	wire     *wire     // nil = run has not begun
	out      []byte    // lines that the transport has not read yet
	spare    []byte
	taken    uint64        // bytes that the transport has read since the beginning
	inFlight []*sharedLine // unanswered lines in the order of their numbers; nil = answered or given up
	first    uint64        // number of the first of them
	open     int           // how many of them are not nil
	heard    time.Time     // when the last answer came
	asked    time.Time     // when the first line after that was sent
	timer    *time.Timer   // calls checkTime
	retired  bool          // the connection ends when open is 0
	closed   bool          // the transport reads no more, or there is no more to read
}

// sharedLine is the append of one caller. While it is in flight, the connection owns the fields after
// done, until it sends to done. Otherwise the caller owns everything.
type sharedLine struct {
	encoder appendjson.Encoder
	done    chan struct{}

	number uint64
	begin  uint64 // how many bytes come before the line on the connection
	since  time.Time
	result Result
	err    error
}

func (s *sharedConn) isOver() bool {
	select {
	case <-s.over:
		return true
	default:
		return false
	}
}

// errNotShared says that a connection does not accept an append, which must be a request of its own.
var errNotShared = errors.New("the connection accepts no more appends")

// append sends the members of an append, which write writes, and waits for the answer.
func (s *sharedConn) append(ctx context.Context, write func(*appendjson.Encoder)) (Result, error) {
	if ctx.Err() != nil {
		return Result{}, &notSentError{context.Cause(ctx)}
	}
	l, again := s.c.sharing.lines.Get().(*sharedLine)
	if !again {
		l = &sharedLine{done: make(chan struct{}, 1)}
	}
	l.encoder = appendjson.Encoder{B: l.encoder.B[:0]}
	write(&l.encoder)
	// An append that can't be encoded gets its error as a request of its own.
	if l.encoder.Err != nil || len(l.encoder.B) > sharedBytes || !s.send(l) {
		return Result{}, errNotShared
	}
	select {
	case <-l.done:
	case <-ctx.Done():
		if s.giveUp(l) {
			return Result{}, context.Cause(ctx)
		}
		<-l.done
	}
	result, err := l.result, l.err
	l.result, l.err = Result{}, nil
	s.c.sharing.lines.Put(l)
	return result, err
}

// send queues a line for the transport. It returns false if the connection accepts no more.
func (s *sharedConn) send(l *sharedLine) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.usable.Load() || len(s.out) > sharedWaiting {
		return false
	}
	l.number, l.begin, l.since = s.first+uint64(len(s.inFlight)), s.taken+uint64(len(s.out)), time.Now()
	if !s.asked.After(s.heard) {
		s.asked = l.since
	}
	if len(s.out) == 0 {
		s.more.Signal()
	}
	// The number comes first, so that the server finds it even if the rest of the line is wrong.
	s.out = strconv.AppendUint(append(s.out, `{"request":`...), l.number, 10)
	s.out = append(append(append(s.out, ','), l.encoder.B...), "}\n"...)
	s.inFlight = append(s.inFlight, l)
	if s.open++; s.open == 1 {
		s.timer.Reset(s.c.cfg.AttemptTimeout)
	}
	return true
}

// giveUp removes a line whose caller waits no longer. It returns false if the line is answered.
//
// If all callers give up earlier than checkTime would notice a silent node, none of them notices it
// alone. So giveUp also checks for how long nothing was answered.
func (s *sharedConn) giveUp(l *sharedLine) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.removeLocked(l.number) == nil {
		return false
	}
	if s.asked.After(s.heard) && time.Since(s.asked) >= s.c.cfg.AttemptTimeout {
		s.failLocked(s.asked)
	}
	return true
}

// failLocked ends a connection on which nothing was answered since then.
func (s *sharedConn) failLocked(since time.Time) {
	s.usable.Store(false)
	s.wire.fail(s.silent(), since)
}

func (s *sharedConn) silent() error {
	return fmt.Errorf("%s did not respond within %s", s.node, s.c.cfg.AttemptTimeout)
}

// removeLocked removes a line from those in flight. It returns nil if the line is not among them.
func (s *sharedConn) removeLocked(number uint64) *sharedLine {
	i := number - s.first
	if i >= uint64(len(s.inFlight)) || s.inFlight[i] == nil {
		return nil
	}
	l := s.inFlight[i]
	s.inFlight[i] = nil
	if s.open--; s.open == 0 {
		s.first, s.inFlight = s.first+uint64(len(s.inFlight)), s.inFlight[:0]
		s.timer.Reset(sharedIdle)
		if s.retired {
			s.more.Signal() // the connection ends now
		}
		return l
	}
	for s.inFlight[0] == nil {
		s.first, s.inFlight = s.first+1, s.inFlight[1:]
	}
	return l
}

// Read gives the queued lines to the transport, as the body of the request. Before it does, it yields
// the processor once: callers that were answered together can then send their next lines together.
func (s *sharedConn) Read(to []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.out) == 0 {
		if s.retired && s.open == 0 || s.closed {
			return 0, io.EOF
		}
		s.more.Wait()
		s.mu.Unlock()
		runtime.Gosched()
		s.mu.Lock()
	}
	n := copy(to, s.out)
	s.taken += uint64(n)
	if rest := s.out[n:]; len(rest) > 0 {
		s.out, s.spare = append(s.spare[:0], rest...), s.out[:0]
	} else {
		s.out = s.out[:0]
	}
	return n, nil
}

// Close is called by the transport when it reads no more.
func (s *sharedConn) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.more.Signal()
	return nil
}

// retire makes the connection accept no more appends, and end when none is in flight. It reports
// whether that is now.
func (s *sharedConn) retire() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.usable.Store(false)
	s.retired = true
	s.more.Signal()
	if s.open == 0 && s.wire != nil {
		s.wire.cancel(errNotShared)
	}
	return s.open == 0
}
