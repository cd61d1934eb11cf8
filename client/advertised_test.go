package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

// misadvertised simulates a node "here" that cannot serve requests, and that advertises an address of another cluster.
// That cluster serves every request that does not name a log.
type misadvertised struct {
	log     string // the log ID of "here", from its second response on
	answers atomic.Int32
	served  atomic.Int32
	isDown  atomic.Bool
}

func (m *misadvertised) roundTrip(r *http.Request) (*http.Response, error) {
	header := http.Header{}
	respond := func(status int, body string) (*http.Response, error) {
		return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(body + "\n"))}, nil
	}

	log := ""
	switch {
	case r.URL.Host == "other":
		log = "other"
	case m.isDown.Load():
		return nil, io.ErrUnexpectedEOF
	case m.answers.Add(1) > 1:
		log = m.log
	}
	if log != "" {
		header.Set(headerLog, log)
	}

	switch {
	case r.URL.Path == "/v1/cluster":
		return respond(200, fmt.Sprintf(`{"log":%q,"ancestors":[],"leader":"n1","members":[{"id":"n1","role":"leader","http":"http://other"}]}`, log))
	case r.URL.Host == "here":
		header.Set(headerLeader, "http://other")
		return respond(503, `{"type":"urn:cairn:error:no-leader","status":503}`)
	case r.Header.Get(headerLog) == "here":
		return respond(409, `{"type":"urn:cairn:error:log-changed","status":409}`)
	}
	m.served.Add(1)
	return respond(200, `{"first_position":1,"last_position":1}`)
}

func TestAdvertised_OtherClusterServesNothing(t *testing.T) {
	calls := map[string]func(context.Context, *Client, *misadvertised) error{
		"append": func(ctx context.Context, c *Client, _ *misadvertised) error {
			_, err := c.Append(ctx, "a-1", []event.Event{{Type: "Paid"}})
			return err
		},
		"resize": func(ctx context.Context, c *Client, _ *misadvertised) error { return c.Resize(ctx, 3) },
		"hold": func(ctx context.Context, c *Client, _ *misadvertised) error {
			_, _ = c.Discover(ctx)
			_, _ = c.Discover(ctx)
			return c.HoldUpgrade(ctx)
		},
		"forward": func(ctx context.Context, c *Client, m *misadvertised) error {
			_, _ = c.Discover(ctx)
			_, _ = c.Discover(ctx)
			m.isDown.Store(true)
			_, err := forwarding{c}.RoundTrip(httptest.NewRequest("DELETE", "/v1/streams/a-1", nil))
			return err
		},
	}
	for name, call := range calls {
		for _, log := range []string{"", "here"} {
			t.Run(fmt.Sprintf("%s, log %q", name, log), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := &misadvertised{log: log}
					c, err := New(Config{Nodes: []string{"http://here"}, Transport: clienttest.RoundTripper(m.roundTrip), RetryFor: 10 * time.Second})
					if err != nil {
						t.Fatal(err)
					}
					defer c.Close()
					if err := call(t.Context(), c, m); err == nil || m.served.Load() != 0 {
						t.Errorf("the other cluster served %d requests, and the call returned %v", m.served.Load(), err)
					}
				})
			})
		}
	}
}
