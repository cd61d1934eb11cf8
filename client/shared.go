package client

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sharedIdle is how long an idle shared connection stays open.
	sharedIdle = 10 * time.Second
	// sharedAgain is how long the client waits before retrying a shared connection to a node that does not support one,
	// or whose proxy does not.
	sharedAgain = 30 * time.Second
	// sharedAfter is the number of sequential requests after which the client opens a shared connection, which halves
	// the time that an append spends outside the cluster.
	sharedAfter = 100
	// sharedBytes is the size limit for an append on a shared connection. A larger append would gain nothing and delay
	// the others.
	sharedBytes = 64 << 10
	// sharedWaiting limits the bytes in flight on a shared connection, including the lines of callers that have stopped
	// waiting. A node processes at most half this amount at a time.
	sharedWaiting = 8 << 20
	// sharedKey is the maximum length of an idempotency key on a shared connection. Longer keys are sent in a
	// standalone request, so that the server validates them.
	sharedKey = 128
)

// sharing multiplexes concurrent appends as NDJSON lines of one streaming request to the leader. This amortizes system
// calls and lets the server propose many appends together; BenchmarkAppend measures the gain.
//
// Appends use standalone HTTP requests while no such connection is open, and in applications that make only a few
// sequential appends.
type sharing struct {
	forReads  bool                       // this instance belongs to readSharing and carries reads
	appending atomic.Int32               // appends in progress
	alone     atomic.Uint64              // number of calls sent as standalone requests
	conn      atomic.Pointer[sharedConn] // latest connection, which may be opening or closed; nil if there has been none
	lines     sync.Pool                  // pool of *queuedLine; not global, because a synctest bubble needs its own channels

	mu       sync.Mutex
	unshared map[string]time.Time // by node, the time until which sharing is disabled; guarded by mu
	closed   bool                 // guarded by mu
}

// shared returns the open connection to the node that serves appends. If there is none it returns nil,
// and opens one in the background if there are enough appends.
func (c *Client) shared() *sharedConn {
	node := c.nodes.pick(!c.cfg.Fixed, nil)
	conn := c.sharing.conn.Load()
	if conn != nil && conn.node == node && conn.usable() {
		return conn
	}
	isWorthSharing := c.sharing.appending.Load() > 1 || c.sharing.alone.Add(1) > sharedAfter
	if isWorthSharing && (conn == nil || conn.node != node || conn.isOver()) {
		c.sharing.open(c, node)
	}
	return nil
}

func (h *sharing) open(c *Client, node string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.conn.Load()
	if h.closed || time.Now().Before(h.unshared[node]) {
		return
	}
	if old != nil && old.node == node && !old.isOver() {
		return
	}
	if !c.allowsLongRequests() || c.needsShortRequests(node) {
		h.unshared[node] = time.Now().Add(sharedAgain)
		return
	}

	if old != nil {
		old.retire()
	}
	s := c.newSharedConn(h, node)
	h.conn.Store(s)
	go s.run() // exits when the connection is idle, breaks or is closed
}

// allowsLongRequests reports whether the client may keep a request open between calls. A custom transport may buffer
// responses or limit its connections.
func (c *Client) allowsLongRequests() bool { return c.cfg.Transport == nil || c.cfg.Streaming != nil }

// newLine returns a line from the pool. Once the line has completed, the caller may return it with reuse.
func (h *sharing) newLine() *queuedLine {
	if l, ok := h.lines.Get().(*queuedLine); ok {
		return l
	}
	return &queuedLine{done: make(chan struct{}, 1)}
}

func (h *sharing) reuse(l *queuedLine) {
	l.result = Result{}
	l.read = readAnswer{}
	l.err = nil
	h.lines.Put(l)
}

// avoid prevents new shared connections to node for the given duration.
func (h *sharing) avoid(node string, duration time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unshared[node] = time.Now().Add(duration)
}

// close closes the shared connection once its pending appends have completed. If none is pending, it waits for the
// connection's goroutine to exit.
func (h *sharing) close() {
	h.mu.Lock()
	h.closed = true
	s := h.conn.Load()
	h.mu.Unlock()
	if s != nil && s.retire() {
		<-s.over
	}
}
