package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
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

// A proxy sends a response twice. The second one must not be taken for the response to the next
// request, which was lost.
func TestFaults_RepeatedResponse(t *testing.T) {
	f := newNode(t)
	var last *httptest.ResponseRecorder
	var mu sync.Mutex
	requests := 0
	f.Replace("/", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if requests++; requests%2 == 1 { // every other request is lost, and gets the previous response
			last = ask(f, r)
		}
		send(w, last)
	})
	c := newClient(t, nil, f.URL)
	for i := range 20 {
		id := fmt.Sprint("id-", i)
		r, err := c.AppendMany(clienttest.Context(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: id}}})
		if err != nil {
			t.Fatal(err)
		}
		if a := streamOf(f, "a"); len(a) != i+1 || a[i].ID != id || r.First != a[i].Position {
			t.Fatalf("append %d was acknowledged with %+v, but the log has %d events", i, r, len(a))
		}
	}
}

// A load balancer's response is never mistaken for a node's, whatever its status and whether or not it forwarded the request.
func TestFaults_ResponsesOfProxies(t *testing.T) {
	for _, status := range []int{301, 400, 403, 404, 408, 409, 429, 500, 502, 503, 504} {
		for _, passes := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d, passed on %t", status, passes), func(t *testing.T) {
				f := newNode(t)
				f.Add(event.Event{Stream: "there", Type: "T"})
				var bad atomic.Bool
				f.Replace("/", func(w http.ResponseWriter, r *http.Request) {
					if !bad.Load() {
						f.API.ServeHTTP(w, r)
						return
					}
					if passes && r.Header.Get("Accept") != typeEvents {
						ask(f, r)
					}
					http.Error(w, "<html>sorry", status)
				})
				short := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, f.URL)
				bad.Store(true)
				_, err := short.AppendMany(clienttest.Context(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T"}}})
				if !client.IsUnknown(err) || client.IsConflict(err) || client.IsUnavailable(err) {
					t.Errorf("an append: %v", err)
				}
				if _, err := short.Head(clienttest.Context(t), "there"); !client.IsUnavailable(err) {
					t.Errorf("the head of a stream that exists: %v", err)
				}
				if _, err := short.ReadStream(clienttest.Context(t), "there", client.ReadOptions{}); !client.IsUnavailable(err) {
					t.Errorf("a read: %v", err)
				}
				c := newClient(t, nil, f.URL)
				o := client.FollowOptions{Interrupted: func(error) { bad.Store(false) }}
				if got, err := clienttest.Collect(t, c, o, 2); err != nil || len(got) != 2 {
					t.Errorf("followed %v, %v", got, err)
				}
			})
		}
	}
}

// If the outcome of its append stays unknown, Decide returns that error long before its context expires.
func TestFaults_DecideEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		f.Add(moved("a", "Deposited", 10))
		var asked atomic.Int32
		f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) == 1 {
				clienttest.Abort()
			}
			clienttest.Problem(w, 409, client.CodeGuardFailed, "")
		})
		c := newLinkedClient(t, func(c *client.Config) { c.RetryFor = 3 * time.Second }, f.ServeHTTP)
		ctx := clienttest.Context(t)
		_, err := client.Decide(ctx, c, withdraw("a"))
		var unknown *client.UnknownError
		if !errors.As(err, &unknown) || len(unknown.IDs) != 1 || ctx.Err() != nil || codeOf(unknown.Err) != client.CodeGuardFailed {
			t.Errorf("got %v, context %v", err, ctx.Err())
		}
	})
}

// Nodes of the first release ignore the log ID in a request. If an address now belongs to another cluster, such a node
// accepts an append meant for the old one. The client must not report success.
func TestFaults_AnotherCluster(t *testing.T) {
	ours, other := newNode(t), newNode(t)
	ours.Restore(otherLog, 1)
	var astray atomic.Bool
	address := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if astray.Load() {
			asOld(other)(w, r)
			return
		}
		ours.API.ServeHTTP(w, r)
	})
	one := event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: "1"}}}
	for _, nodes := range [][]string{{address, ours.URL}, {address}} {
		astray.Store(false)
		c := newClient(t, func(c *client.Config) {
			if len(nodes) == 1 { // with two nodes, the call must succeed however slow the first attempt is
				c.RetryFor = 100 * time.Millisecond
			}
		}, nodes...)
		if _, _, err := whole(t, c); err != nil {
			t.Fatal(err)
		}
		astray.Store(true)
		_, err := c.AppendMany(clienttest.Context(t), one)
		if len(nodes) == 1 && (!client.IsUnknown(err) || !client.IsLogChanged(err)) || len(nodes) == 2 && (err != nil || len(streamOf(ours, "a")) != 1) {
			t.Errorf("%d nodes: %v, our log has %d", len(nodes), err, len(streamOf(ours, "a")))
		}
	}
}

// AppendStream loses the responses to two appends to one stream. The first failed its version condition, and the second was
// accepted. The first one's condition would now hold, but resending it must not store it after the second.
func TestFaults_OrderOfAStreamAfterAReconnect(t *testing.T) {
	for _, test := range []struct{ inOrder, noResponse bool }{{}, {inOrder: true}, {noResponse: true}} {
		f := newNode(t)
		f.Add(event.Event{Stream: "a", Type: "T"})
		decided := 0
		meddle(f, func(_ string, decide func() string) string {
			answer := decide()
			switch decided++; {
			case decided < 3:
				return silent
			case decided == 3:
				return breaks
			}
			return answer
		})
		lines := []event.Append{
			{Events: []event.Event{{Stream: "a", Type: "T", ID: "early"}}, Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: "a", Version: 2}}},
			{Events: []event.Event{{Stream: "a", Type: "T", ID: "late"}}},
			{Events: []event.Event{{Stream: "b", Type: "T", ID: "other"}}},
		}
		c := newClient(t, nil, f.URL)
		if streaming := *testhook.Of(c).Streaming; test.noResponse { // the response headers are also lost
			*testhook.Of(c).Streaming = clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
				*testhook.Of(c).Streaming = streaming
				testhook.ReleaseLines(r.Body) // send the appends without waiting for the response headers
				resp, err := streaming.RoundTrip(r)
				if err == nil {
					_, err = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
				return nil, err
			})
		}
		var got []string
		for out, err := range c.AppendStream(clienttest.Context(t), slices.Values(lines), client.PipelineOptions{InOrder: test.inOrder}) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, codeOf(out.Err))
		}
		a := streamOf(f, "a")
		if want := []string{client.CodeConditionFailed, "", ""}; !slices.Equal(got, want) || len(a) != 2 || a[1].ID != "late" || len(streamOf(f, "b")) != 1 {
			t.Errorf("%+v: got %q, the stream has %d events", test, got, len(a))
		}
	}
}

// If a proxy duplicates the response to one append of a streaming request, the client must not take it as the acknowledgement of
// an append that never arrived.
func TestFaults_RepeatedLineResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		var asked atomic.Bool
		f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
			if asked.Swap(true) {
				f.API.ServeHTTP(w, r)
				return
			}
			line, _ := bufio.NewReader(r.Body).ReadBytes('\n')
			answer := decideLine(f, r, line)
			fmt.Fprintf(w, "%s\n%s\n", answer, answer)
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		})
		checkAll(t, newLinkedClient(t, nil, f.ServeHTTP), f, 20, client.PipelineOptions{})
	})
}
