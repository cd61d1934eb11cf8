package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// lineConn is a bidirectional NDJSON stream to a node. Each request line is an append or a read, and each response line
// is the result of one. It has two users with different guarantees:
//   - pipeline preserves the order of its lines. After a failure it resends all pending lines on a new connection.
//   - sharedConn multiplexes independent callers. Its lines are numbered, so responses can arrive out of order. After a
//     failure each caller retries on its own.
//
// Only one goroutine may call its methods. Other goroutines may add lines to the queue and cancel the wire.
type lineConn struct {
	*wire
	c        *Client
	queue    *lineQueue
	body     *lineBody
	answers  messageReader
	watching sync.WaitGroup
}

// newLineConn prepares a connection that sends all lines of q. It times out after Config.AttemptTimeout unless watch is
// called. The caller must close it.
func (c *Client) newLineConn(ctx context.Context, node string, q *lineQueue, mode lineMode) *lineConn {
	return &lineConn{wire: newWire(ctx, node, c.cfg.AttemptTimeout), c: c, queue: q, body: q.rewind(mode)}
}

func (l *lineConn) close() {
	_ = l.body.Close() // it never fails
	l.end()
	l.watching.Wait()
}

// request builds the streaming HTTP request. log is the ID of the log that the append conditions refer to; empty
// accepts any log.
func (l *lineConn) request(target, log string) (*http.Request, error) {
	req, err := l.c.request(l.wire, http.MethodPost, l.node, target, l.body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", typeLines)
	req.Header.Set("Accept", typeLines)
	if log != "" {
		req.Header.Set(headerLog, log)
	}
	return req, nil
}

// readFrom sets the response body from which next reads.
func (l *lineConn) readFrom(body io.Reader) { l.answers.r = bufio.NewReaderSize(body, 64<<10) }

// next returns the next response line, or io.EOF at the end of the response. name identifies the node in errors.
func (l *lineConn) next(name string) (lineAnswer, error) {
	line, err := l.answers.readLine()
	if err != nil {
		return lineAnswer{}, err
	}
	return decodeAnswer(name, line)
}

// watch replaces the timeout for the whole request with a timeout per line. If idle is non-nil, watch calls it whenever
// the queue is empty and the last response is older than sharedIdle.
func (l *lineConn) watch(idle func()) {
	l.rest()
	l.watching.Go(func() {
		for sleep(l.wire, l.checkTime(idle)) == nil {
		}
	})
}

// checkTime fails the connection if the oldest line has exceeded the attempt timeout and no response has arrived in the
// meantime. It returns the delay until the next check.
func (l *lineConn) checkTime(idle func()) time.Duration {
	limit := l.c.cfg.AttemptTimeout
	state := l.queue.state()
	quietSince := later(state.heard, state.begun)
	if state.lines == 0 {
		if idle != nil {
			if left := sharedIdle - time.Since(quietSince); left > 0 {
				return min(left, limit)
			}
			idle()
		}
		return limit
	}
	waitingSince := state.added
	if !l.body.named { // responses are ordered, so a line's timeout starts at the previous response
		waitingSince = later(waitingSince, quietSince)
	}
	uploadTime := time.Duration(state.size) * time.Second / uploadRate
	if left := limit + uploadTime - time.Since(waitingSince); left > 0 {
		return left
	}
	err := fmt.Errorf("%s left a request unanswered for %s", l.node, limit)
	if !quietSince.After(waitingSince) {
		l.fail(err, waitingSince)
		return limit
	}
	// Later lines received responses, so the connection is healthy. Fail only this line.
	if line, _ := l.queue.drop(state.first); line != nil {
		line.finish(Result{}, err)
	}
	return 0
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
