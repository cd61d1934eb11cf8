package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// alone returns the number of appends that were sent as separate requests.
func alone(f *memserver.Server) int { return len(f.Requests("POST /v1/streams/")) }

// connections returns how many shared connections there were.
func connections(f *memserver.Server) int { return len(f.Requests("POST /v1/append")) }

func idOf(id string) []event.Event { return []event.Event{{Type: "T", ID: id}} }

// Concurrent appends share one connection, and each gets its own response. Close leaves no connection open.
func TestShared_ManyCallers(t *testing.T) {
	f := newNode(t)
	ended := make(chan struct{})
	f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		f.API.ServeHTTP(w, r)
	})
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	var callers sync.WaitGroup
	var positions sync.Map // by id
	for i := range 64 {
		callers.Go(func() {
			for k := range 30 {
				id := fmt.Sprintf("%d-%d", i, k)
				r, err := c.Append(clienttest.Context(t), "a", idOf(id))
				if err != nil || r.Duplicate || r.IDs[0] != id {
					t.Errorf("%s: %+v, %v", id, r, err)
					return
				}
				positions.Store(id, r.First)
			}
		})
	}
	callers.Wait()
	events := streamOf(f, "a")
	for _, e := range events {
		if got, _ := positions.Load(e.ID); got != e.Position {
			t.Errorf("%s is at position %d, and was answered with %v", e.ID, e.Position, got)
		}
	}
	if len(events) != 64*30 || alone(f) != 0 || connections(f) != 1 {
		t.Errorf("%d events, %d appends came as requests of their own, there were %d connections", len(events), alone(f), connections(f))
	}
	c.Close()
	select {
	case <-ended:
	case <-clienttest.Context(t).Done():
		t.Fatal("the connection is still open")
	}
	if _, err := c.Append(clienttest.Context(t), "a", idOf("late")); err != nil || alone(f) != 1 {
		t.Errorf("after Close: %v, %d appends as requests of their own", err, alone(f))
	}
}

// A slow or cancelled append does not affect the others.
func TestShared_CallerCancels(t *testing.T) {
	f := newNode(t)
	arrived := make(chan struct{})
	meddle(f, func(id string, decide func() string) string {
		if id == "slow" {
			close(arrived)
			return silent
		}
		return decide()
	})
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	ctx, cancel := context.WithCancel(clienttest.Context(t))
	gone := make(chan error)
	go func() {
		_, err := c.Append(ctx, "a", idOf("slow"))
		gone <- err
	}()
	<-arrived
	for i := range 100 {
		if _, err := c.Append(clienttest.Context(t), "a", idOf(fmt.Sprint(i))); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	var unknown *client.UnknownError
	if err := <-gone; !errors.Is(err, context.Canceled) || !errors.As(err, &unknown) || unknown.IDs[0] != "slow" {
		t.Errorf("got %v", err)
	}
	if _, err := c.Append(clienttest.Context(t), "a", idOf("last")); err != nil || connections(f) != 1 || alone(f) != 0 {
		t.Errorf("%v, %d connections, %d appends as requests of their own", err, connections(f), alone(f))
	}
}

// After a broken connection, its appends are repeated with the same ids.
func TestShared_Breaks(t *testing.T) {
	f := newNode(t)
	var seen atomic.Int32
	meddle(f, func(_ string, decide func() string) string {
		if seen.Add(1)%50 == 0 {
			return "nonsense"
		}
		return decide()
	})
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	var callers sync.WaitGroup
	for i := range 32 {
		callers.Go(func() {
			for k := range 30 {
				if r, err := c.Append(clienttest.Context(t), "a", idOf(fmt.Sprintf("%d-%d", i, k))); err != nil || r.First == 0 {
					t.Errorf("%+v, %v", r, err)
				}
			}
		})
	}
	callers.Wait()
	if events := streamOf(f, "a"); len(events) != 32*30 || connections(f) < 2 {
		t.Errorf("%d events after %d connections", len(events), connections(f))
	}
}

// An append that is rejected on the shared connection returns the same error as one sent in a separate request.
func TestShared_Rejected(t *testing.T) {
	f := newNode(t)
	for range 9 {
		f.Add(event.Event{Stream: "a/b", Type: "T"})
	}
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	one := []event.Event{{Type: "T"}}
	_, err := c.Append(clienttest.Context(t), "a/b", one, client.ExpectVersion(7), client.IdempotencyKey("k"))
	var p *client.Problem
	if !errors.As(err, &p) || !client.IsConflict(err) || p.Status != http.StatusPreconditionFailed || p.Actual != 9 || p.Position != 10 {
		t.Errorf("got %#v", err)
	}
	if r, err := c.Append(clienttest.Context(t), "a/b", one, client.ExpectVersion(9), client.IdempotencyKey("k")); err != nil || r.Version != 10 || idsOf(f, "a/b")[9] != "k/0" {
		t.Errorf("got %+v, %v", r, err)
	}
	if _, err := c.Append(clienttest.Context(t), "a", []event.Event{{Type: "\xff"}}); err == nil || client.IsUnknown(err) {
		t.Errorf("got %v, want an encoding error", err)
	}
	if alone(f) != 0 {
		t.Errorf("%d appends came as requests of their own", alone(f))
	}
}

// The client does not multiplex appends on a shared connection if an old node would reject one of their fields, or if a proxy
// buffers the request.
func TestShared_Unsupported(t *testing.T) {
	for _, old := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := memserver.Open(t, nil)
			if old {
				f.Replace("GET /v1/limits", func(w http.ResponseWriter, r *http.Request) { clienttest.Problem(w, 404, client.CodeNotFound, "") })
			}
			f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				f.API.ServeHTTP(w, r)
			})
			c, _ := bubble(t, f.ServeHTTP)
			testhook.Of(c).Appending.Add(1)
			for i := range 20 {
				if _, err := c.Append(t.Context(), "a", idOf(fmt.Sprint(i))); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			if testhook.Of(c).ShareAppends() || alone(f) != 20 || old != (connections(f) == 0) || connections(f) > 1 {
				t.Errorf("%d appends as requests of their own, %d connections for lines", alone(f), connections(f))
			}
		})
	}
}

// The client abandons a shared connection that stops responding, and closes one that is idle.
func TestShared_StallsAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		c, link := bubble(t, f.ServeHTTP)
		clienttest.ShareAppends(t, c)
		if _, err := c.Append(t.Context(), "a", idOf("before")); err != nil || alone(f) != 0 {
			t.Fatal(err)
		}
		link.Freeze() // stalls only the existing connections
		begun := time.Now()
		for i := range 20 {
			if _, err := c.Append(t.Context(), "a", idOf(fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(begun); took > 3*testhook.Of(c).AttemptTimeout {
			t.Errorf("it took %s", took)
		}
		clienttest.ShareAppends(t, c)
		time.Sleep(2 * testhook.SharedIdle)
		(*testhook.Of(c).Plain).(*http.Transport).CloseIdleConnections()
		synctest.Wait()
		if open := link.OpenConns(); !testhook.Of(c).AppendConn().Closed() || open > 0 {
			t.Errorf("%d idle connections are open", open)
		}
		if events := streamOf(f, "a"); len(events) != 21 {
			t.Errorf("%d events", len(events))
		}
	})
}

// Appends on a shared connection are separated by newlines, so a newline in event data must not start another append.
func TestShared_DataOfSeveralLines(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	data := []byte("[\n" + `{"events":[{"stream":"b","type":"T","id":"within"}],"request":1}` + "\n]\n")
	if _, err := c.Append(clienttest.Context(t), "a", []event.Event{{Type: "T", ID: "one", Data: data, Meta: []byte("{\n}")}}); err != nil {
		t.Fatal(err)
	}
	stream := []event.Append{{Events: []event.Event{{Stream: "a", Type: "T", ID: "two", Data: data}}}}
	for out, err := range c.AppendStream(clienttest.Context(t), slices.Values(stream), client.PipelineOptions{}) {
		if err != nil || out.Err != nil {
			t.Fatal(err, out.Err)
		}
	}
	if ids := idsOf(f, "a"); !slices.Equal(ids, []string{"one", "two"}) || len(f.All()) != 1+2 || alone(f) != 0 {
		t.Errorf("appended %q, %d events in all", ids, len(f.All()))
	}
}

// Appends normally share one streaming request. The client falls back to a separate request if the idempotency key is empty,
// padded or too long, or if the node rejects the append as invalid, so that the result does not depend on the transport.
func TestShared_UnsuitableAppends(t *testing.T) {
	f := newNode(t)
	meddle(f, func(id string, decide func() string) string {
		if id == "wrong/0" {
			return `{"type":"urn:cairn:error:invalid-event","title":"T","status":400}`
		}
		return decide()
	})
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	for i, key := range []string{"", " k", "k\t", strings.Repeat("k", 250), "wrong"} {
		_, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent(), client.IdempotencyKey(key))
		if refused := key == "" || len(key) == 250; (err != nil) != refused || alone(f) != i+1 {
			t.Errorf("key %q: %v, %d appends as requests of their own", key, err, alone(f))
		}
	}
	if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent(), client.IdempotencyKey("last")); err != nil || alone(f) != 5 {
		t.Errorf("%v, %d appends as requests of their own", err, alone(f))
	}
}

// Every append method sends the idempotency key, so two clients that append the same event with the same condition do not both succeed.
func TestAppend_KeyOnEveryRoute(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	ways := map[string]func(key string, a event.Append) error{
		"one stream": func(key string, a event.Append) error {
			_, err := c.Append(clienttest.Context(t), a.Events[0].Stream, a.Events, client.Missing(), client.IdempotencyKey(key))
			return err
		},
		"several streams": func(key string, a event.Append) error {
			a.Key = key
			_, err := c.AppendMany(clienttest.Context(t), a)
			return err
		},
		"a stream of appends": func(key string, a event.Append) (err error) {
			a.Key = key
			for out, failed := range c.AppendStream(clienttest.Context(t), slices.Values([]event.Append{a}), client.PipelineOptions{}) {
				err = errors.Join(failed, out.Err)
			}
			return err
		},
	}
	for _, shared := range []bool{false, true} {
		if shared {
			clienttest.ShareAppends(t, c)
		}
		for name, way := range ways {
			stream, before := fmt.Sprint(name, shared), alone(f)
			a := event.Append{Events: []event.Event{{Stream: stream, Type: "T", ID: "invoice-7"}}, Conditions: []event.Condition{{Kind: event.StreamMissing, Stream: stream}}}
			if err := errors.Join(way("mine", a), way("mine", a)); err != nil {
				t.Errorf("%s: %v", stream, err)
			}
			if err := way("other", a); !client.IsConflict(err) {
				t.Errorf("%s: another program's append: %v", stream, err)
			}
			if shared && alone(f) != before {
				t.Errorf("%s: %d requests of their own", stream, alone(f)-before)
			}
		}
	}
}

// An append whose context is done is not sent.
func TestShared_ContextDone(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	clienttest.ShareAppends(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Append(ctx, "a", idOf("late")); !client.IsUnavailable(err) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := c.Append(t.Context(), "a", idOf("next")); err != nil {
		t.Fatal(err)
	}
	if ids := idsOf(f, "a"); !slices.Equal(ids, []string{"next"}) {
		t.Errorf("appended %q", ids)
	}
}

// An append that gets no response on the shared connection is retried as a separate request. The client then replaces the
// connection, because a load balancer may have a healthier node. Only the append that triggers the new connection is also sent
// separately.
func TestShared_OneUnanswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		meddle(f, func(id string, decide func() string) string {
			if id == "lost" {
				return silent
			}
			return decide()
		})
		c, _ := bubble(t, f.ServeHTTP)
		clienttest.ShareAppends(t, c)
		lost := make(chan error, 1)
		go func() {
			_, err := c.Append(t.Context(), "a", idOf("lost"))
			lost <- err
		}()
		for i := range 4 {
			time.Sleep(testhook.Of(c).AttemptTimeout / 2)
			if _, err := c.Append(t.Context(), "a", idOf(fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-lost; err != nil || alone(f) != 2 || connections(f) != 2 || len(idsOf(f, "a")) != 5 {
			t.Errorf("%v, %d appends as requests of their own, %d connections, events %q", err, alone(f), connections(f), idsOf(f, "a"))
		}
	})
}

// Close waits for the response to a pending append, unless its caller has cancelled.
func TestShared_CloseMeanwhile(t *testing.T) {
	for _, givesUp := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f, release := memserver.Open(t, nil), make(chan struct{})
			meddle(f, func(_ string, decide func() string) string {
				<-release
				return decide()
			})
			c, _ := bubble(t, f.ServeHTTP)
			clienttest.ShareAppends(t, c)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			outcome := make(chan error, 1)
			go func() {
				_, err := c.Append(ctx, "a", idOf("one"))
				outcome <- err
			}()
			if synctest.Wait(); givesUp {
				cancel()
				synctest.Wait()
			}
			begun, s := time.Now(), testhook.Of(c).AppendConn()
			if c.Close(); s.Closed() != givesUp {
				t.Errorf("the caller gave up: %t, the connection is over: %t", givesUp, s.Closed())
			}
			close(release)
			s.Wait()
			if err := <-outcome; client.IsUnknown(err) != givesUp || !givesUp && err != nil || alone(f) != 0 || time.Since(begun) > 0 || len(testhook.Of(c).FailedNodes()) > 0 {
				t.Errorf("the caller gave up: %t: %v after %s, %d appends as requests of their own, failed nodes %v", givesUp, err, time.Since(begun), alone(f), testhook.Of(c).FailedNodes())
			}
		})
	}
}

// Callers that wait for less than AttemptTimeout also find out that a connection is dead, before the
// pings of HTTP/2 do.
func TestShared_ShortDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		c, link := bubble(t, f.ServeHTTP)
		clienttest.ShareAppends(t, c)
		if _, err := c.Append(t.Context(), "a", idOf("before")); err != nil {
			t.Fatal(err)
		}
		link.Freeze() // stalls only the existing connections
		begun := time.Now()
		for err := error(io.EOF); err != nil; {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err = c.Append(ctx, "a", idOf("after"))
			cancel()
		}
		if took := time.Since(begun); took > 2*testhook.Of(c).AttemptTimeout {
			t.Errorf("it took %s", took)
		}
	})
}
