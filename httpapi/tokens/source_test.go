package tokens_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// A streaming append loses no events when its token is rotated and the old one is revoked.
func TestClient_TokenSourceOfAStream(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	var token atomic.Value
	replace := func(name string) {
		token.Store(strings.TrimPrefix(ts.Token(t, name, event.Rights{Append: []string{"*"}}), "Authorization: Bearer "))
	}
	replace("t0")
	c, err := client.New(client.Config{Nodes: []string{ts.URL}, Fixed: true, TokenSource: func() (string, error) { return token.Load().(string), nil }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	answered := make(chan struct{}, 3)
	appends := func(yield func(event.Append) bool) {
		for range 3 {
			if !yield(event.Append{Events: []event.Event{{Stream: "a-1", Type: "A"}}}) {
				return
			}
			<-answered
		}
	}
	defer close(answered)
	n := 0
	for out, err := range c.AppendStream(t.Context(), appends, client.PipelineOptions{}) {
		if err != nil || out.Err != nil {
			t.Errorf("append %d: %v, %v", n, err, out.Err)
		}
		replace("t" + strconv.Itoa(n+1))
		ts.Do("DELETE", "/v1/tokens/t"+strconv.Itoa(n), "", ts.Operator()).Check(t, 204)
		n++
		answered <- struct{}{}
	}
	ts.Get("/v1/streams/a-1/events", ts.Operator()).Check(t, 200, `"by":"t0"`, `"by":"t1"`, `"by":"t2"`)
}

// A client with a rotated token continues after the old one is revoked.
func TestClient_TokenSource(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	var token atomic.Value
	replace := func(name string) {
		token.Store(strings.TrimPrefix(ts.Token(t, name, event.Rights{Read: []string{"*"}, Append: []string{"*"}}), "Authorization: Bearer "))
	}
	var stale atomic.Value // an outdated token, which the source returns once
	missing := errors.New("there is no file")
	c, err := client.New(client.Config{Nodes: []string{ts.URL}, Fixed: true, TokenSource: func() (string, error) {
		if old, _ := stale.Swap("").(string); old != "" {
			return old, nil
		}
		if current, ok := token.Load().(string); ok {
			return current, nil
		}
		return "", missing
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	add := func() error {
		_, err := c.Append(t.Context(), "a-1", []event.Event{{Type: "A"}})
		return err
	}
	if err := add(); err == nil || errors.As(err, new(*client.UnknownError)) || !strings.Contains(err.Error(), missing.Error()) {
		t.Errorf("without a token: %v", err)
	}
	replace("t0")
	stale.Store("cairn_1_revoked")
	if err := add(); err != nil {
		t.Fatal(err)
	}

	ctx, done := context.WithCancel(t.Context())
	defer done()
	var by []string
	for e, err := range c.Follow(ctx, client.FollowOptions{Filter: event.Filter{Category: "a"}, Interrupted: func(error) {
		if err := add(); err != nil {
			t.Error(err)
			done()
		}
	}}) {
		if err != nil {
			t.Fatalf("after %v: %v", by, err)
		}
		if by = append(by, e.By); len(by) == 3 {
			break
		}
		replace("t" + strconv.Itoa(len(by)))
		ts.Do("DELETE", "/v1/tokens/"+e.By, "", ts.Operator()).Check(t, 204)
		ts.RequestNode().CheckCallers() // recheck the tokens of open requests now
	}
	if got := strings.Join(by, " "); got != "t0 t1 t2" {
		t.Errorf("got events by %s, want t0 t1 t2", got)
	}
}
