package client

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sharedIdle is how long a connection without appends stays open.
	sharedIdle = 10 * time.Second
	// sharedAgain is how long the client does not try a shared connection to a node again after the
	// node, or a proxy before it, has turned out not to support one.
	sharedAgain = 30 * time.Second
	// sharedAfter is how many appends one after the other justify a shared connection. On it, each
	// append spends half the time outside of the cluster.
	sharedAfter = 100
	// sharedBytes is the largest append that uses a shared connection. A larger one gains nothing by
	// it, and would delay the others.
	sharedBytes = 64 << 10
	// sharedWaiting is how many bytes of appends may be unanswered on a connection. Lines of callers
	// that gave up stay among them. A node works on half as many at a time.
	sharedWaiting = 8 << 20
	// sharedKey is the longest idempotency key of such an append. The server decides whether a longer
	// one is valid.
	sharedKey = 128
)

// sharing lets concurrent appends use one connection, as lines of one endless request to the leader.
// Each append then costs a fraction of a system call, and the server proposes many together
// (BenchmarkAppend compares the two).
//
// Without such a connection, each append is a request of its own. So are the appends of programs that
// append little, and not concurrently.
type sharing struct {
	forReads  bool                       // it is that of readSharing
	appending atomic.Int32               // appends in progress
	alone     atomic.Uint64              // calls that were requests of their own
	conn      atomic.Pointer[sharedConn] // the newest, which may be opening or over; nil = there was none
	lines     sync.Pool                  // of *queuedLine; not global, because a synctest bubble needs its own channels

	mu       sync.Mutex
	unshared map[string]time.Time // under mu; nodes not to share a connection to, and until when
	closed   bool                 // under mu
}

// shared returns the open connection to the node that serves appends. If there is none it returns nil,
// and opens one in the background if there are enough appends.
func (c *Client) shared() *sharedConn {
	node := c.nodes.pick(!c.cfg.Fixed, nil)
	s := c.sharing.conn.Load()
	if s != nil && s.node == node && s.usable() {
		return s
	}
	many := c.sharing.appending.Load() > 1 || c.sharing.alone.Add(1) > sharedAfter
	if many && (s == nil || s.node != node || s.isOver()) {
		c.sharing.open(c, node)
	}
	return nil
}

func (h *sharing) open(c *Client, node string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.conn.Load()
	if h.closed || time.Now().Before(h.unshared[node]) || old != nil && old.node == node && !old.isOver() {
		return
	}
	if c.cfg.Transport != nil && c.cfg.Streaming == nil || c.needsShortRequests(node) {
		h.unshared[node] = time.Now().Add(sharedAgain)
		return
	}
	if old != nil {
		old.retire()
	}
	s := c.newSharedConn(h, node)
	h.conn.Store(s)
	go s.run() // it ends when the connection is idle or breaks, at the latest after close
}

// newLine returns a line for the connection. Its caller may give it back with reuse once it is finished.
func (h *sharing) newLine() *queuedLine {
	if l, again := h.lines.Get().(*queuedLine); again {
		return l
	}
	return &queuedLine{done: make(chan struct{}, 1)}
}

func (h *sharing) reuse(l *queuedLine) {
	l.result, l.read, l.err = Result{}, readAnswer{}, nil
	h.lines.Put(l)
}

// avoid makes calls to a node requests of their own for some time.
func (h *sharing) avoid(node string, long time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unshared[node] = time.Now().Add(long)
}

// close ends the connection once all its appends are answered. It waits for the end if no append is
// in progress.
func (h *sharing) close() {
	h.mu.Lock()
	h.closed = true
	s := h.conn.Load()
	h.mu.Unlock()
	if s != nil && s.retire() {
		<-s.over
	}
}
