package client

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

// newClient returns a client with short pauses that uses only these nodes.
func newClient(t *testing.T, change func(*Config), nodes ...string) *Client {
	t.Helper()
	cfg := Config{Nodes: nodes, Fixed: true, MinBackoff: time.Millisecond, MaxBackoff: 5 * time.Millisecond, AttemptTimeout: time.Minute, RetryFor: time.Minute}
	if change != nil {
		change(&cfg)
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c.delay = time.Minute
	t.Cleanup(c.Close)
	return c
}

// readEvent returns the event at a position as nodes send it.
func readEvent(position uint64) string {
	return string(event.AppendJSON(nil, &event.Event{Position: position, Version: position, Time: int64(position), Stream: "a",
		Type: "T", ID: fmt.Sprint("id-", position), Data: fmt.Appendf(nil, `{"n":%d}`, position)}))
}

// bubble returns a client with default timeouts that is connected to handler, for use in a synctest bubble.
func bubble(t *testing.T, handler http.HandlerFunc) (*Client, *clienttest.Link) {
	t.Helper()
	c, err := New(Config{Nodes: []string{"localhost"}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	return c, clienttest.Connect(t, c, handler)
}
