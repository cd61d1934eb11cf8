package client

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"

	"cairn/client/internal/testhook"
)

// The hooks cannot be in a _test.go file, because the tests that use them belong to another package, internal/e2e.
func init() {
	testhook.Of = func(c any) testhook.Client { return c.(*Client).hooks() }
	testhook.ReleaseLines = func(body io.Reader) { body.(*lineBody).release() }
	testhook.PageSize = pageSize
	testhook.SharedIdle = sharedIdle
	testhook.SharedAfter = sharedAfter
	testhook.AloneAfterRedirect = aloneAfterRedirect
	testhook.DefaultTries = defaultTries
	testhook.Crowd = crowd
	testhook.ErrGiveBack = errGiveBack
}

func (c *Client) hooks() testhook.Client {
	return testhook.Client{
		AttemptTimeout: c.cfg.AttemptTimeout,
		Plain:          &c.plain,
		Streaming:      &c.streaming,
		SetDialer:      c.setDialer,
		FastPage:       &c.fastPage,
		ProbeDelay:     &c.delay,
		Appending:      &c.sharing.appending,
		ShareAppends:   func() bool { return c.shared() != nil },
		ShareReads:     func() { c.reading.open(c, c.nodes.seeds[0]) },
		AppendConn:     func() testhook.Conn { return hookedConn{c.sharing.conn.Load()} },
		ReadConn:       func() testhook.Conn { return hookedConn{c.reading.conn.Load()} },
		Nodes:          c.nodes.all,
		FailedNodes:    func() []string { return slices.Collect(maps.Keys(c.nodes.failing)) },
		MarkHealthy:    func(node string) { c.nodes.answered(node, "", false) },
		SetLog:         func(id string, seen uint64) { c.history.log, c.history.seen[id] = id, seen },
		TurnQueues:     func() []string { return slices.Collect(maps.Keys(c.turns.queues)) },
	}
}

func (c *Client) setDialer(dial func() (net.Conn, error)) {
	for _, t := range []http.RoundTripper{c.plain, c.streaming, c.http1} {
		t.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			conn, err := dial()
			if err != nil {
				return nil, err
			}
			return &heardConn{Conn: conn}, nil
		}
	}
}

// hookedConn implements [testhook.Conn].
type hookedConn struct{ conn *sharedConn }

func (h hookedConn) Usable() bool { return h.conn.usable() }
func (h hookedConn) Closed() bool { return h.conn.isOver() }
func (h hookedConn) Wait()        { <-h.conn.over }
