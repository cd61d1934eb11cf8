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

// lineConn is one request to a node in which each line is an append or a read, and its response in which each
// line is an answer. It is the one way in which calls share a connection. It has two users, which differ in
// what they promise:
//   - pipeline keeps the order of its lines. After a failure it sends them all again on a new connection.
//   - sharedConn serves callers that know nothing of each other. Its lines are named, so that none waits
//     for another. After a failure each caller tries again by itself.
//
// One goroutine calls its methods. Others may add lines to the queue, and end the wire.
type lineConn struct {
	*wire
	c        *Client
	queue    *lineQueue
	body     *lineBody
	answers  messageReader
	watching sync.WaitGroup
}

// newLineConn prepares a connection that sends all lines of a queue. It fails after Config.AttemptTimeout
// unless watch is called. The caller must close it.
func (c *Client) newLineConn(ctx context.Context, node string, q *lineQueue, mode lineMode) *lineConn {
	return &lineConn{wire: newWire(ctx, node, c.cfg.AttemptTimeout), c: c, queue: q, body: q.rewind(mode)}
}

func (l *lineConn) close() {
	_ = l.body.Close() // it never fails
	l.end()
	l.watching.Wait()
}

// request returns the request. log is the one that the conditions of its lines belong to; "" = any.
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

// readFrom names the body of the response.
func (l *lineConn) readFrom(body io.Reader) { l.answers.r = bufio.NewReaderSize(body, 64<<10) }

// next returns the next answer, or io.EOF at the end of the response. name is that of the node in errors.
func (l *lineConn) next(name string) (lineAnswer, error) {
	line, err := l.answers.readLine()
	if err != nil {
		return lineAnswer{}, err
	}
	return decodeAnswer(name, line)
}

// watch limits the time of each line from now on, instead of that of the request. It calls idle, unless
// that is nil, whenever it finds no line and the last answer is older than sharedIdle.
func (l *lineConn) watch(idle func()) {
	l.rest()
	l.watching.Go(func() {
		for sleep(l.wire, l.checkTime(idle)) == nil {
		}
	})
}

// checkTime ends the connection if the oldest line has waited for longer than an attempt may take, and
// nothing was answered meanwhile. It returns when to check again.
func (l *lineConn) checkTime(idle func()) time.Duration {
	limit, s := l.c.cfg.AttemptTimeout, l.queue.state()
	quiet := later(s.heard, s.begun)
	if s.lines == 0 {
		if idle != nil {
			if left := sharedIdle - time.Since(quiet); left > 0 {
				return min(left, limit)
			}
			idle()
		}
		return limit
	}
	since := s.added
	if !l.body.named { // a line in order also waits for those before it
		since = later(since, quiet)
	}
	if left := limit + time.Duration(s.size)*time.Second/uploadRate - time.Since(since); left > 0 {
		return left
	}
	err := fmt.Errorf("%s left a request unanswered for %s", l.node, limit)
	if !quiet.After(since) {
		l.fail(err, since)
		return limit
	}
	// Later lines were answered, so the connection works. Only this named line fails.
	if line, _ := l.queue.drop(s.first); line != nil {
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
