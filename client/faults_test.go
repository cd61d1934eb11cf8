package client

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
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
		r, err := c.AppendMany(testContext(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: id}}})
		if err != nil {
			t.Fatal(err)
		}
		if a := streamOf(f, "a"); len(a) != i+1 || a[i].ID != id || r.First != a[i].Position {
			t.Fatalf("append %d was acknowledged with %+v, but the log has %d events", i, r, len(a))
		}
	}
}

// A response of a load balancer is not taken for that of a node, whatever its status is, and whether
// or not it has forwarded the request.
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
				short := newClient(t, func(c *Config) { c.RetryFor = -1 }, f.URL)
				bad.Store(true)
				_, err := short.AppendMany(testContext(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T"}}})
				if !IsUnknown(err) || IsConflict(err) || IsUnavailable(err) {
					t.Errorf("an append: %v", err)
				}
				if _, err := short.Head(testContext(t), "there"); !IsUnavailable(err) {
					t.Errorf("the head of a stream that exists: %v", err)
				}
				if _, err := short.ReadStream(testContext(t), "there", ReadOptions{}); !IsUnavailable(err) {
					t.Errorf("a read: %v", err)
				}
				c := newClient(t, nil, f.URL)
				o := FollowOptions{Interrupted: func(error) { bad.Store(false) }}
				if got, err := collect(t, c, o, 2); err != nil || len(got) != 2 {
					t.Errorf("followed %v, %v", got, err)
				}
			})
		}
	}
}

// A decision whose outcome stays unknown ends with that error, long before its context ends.
func TestFaults_DecideEnds(t *testing.T) {
	t.Parallel()
	f := newNode(t)
	f.Add(moved("a", "Deposited", 10))
	var asked atomic.Int32
	f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) == 1 {
			abort()
		}
		problem(w, 409, CodeGuardFailed, "")
	})
	c := newClient(t, func(c *Config) { c.RetryFor = 3 * time.Second }, f.URL) // enough for a second attempt on a busy machine
	ctx := testContext(t)
	_, err := Decide(ctx, c, withdraw("a"))
	var unknown *UnknownError
	if !errors.As(err, &unknown) || len(unknown.IDs) != 1 || ctx.Err() != nil || !strings.Contains(err.Error(), CodeGuardFailed) {
		t.Errorf("got %v, context %v", err, ctx.Err())
	}
}

// Nodes of the first release ignore the log that a request names. If an address now belongs to another
// cluster, such a node accepts an append that was meant for the old one. That is no success.
func TestFaults_AnotherCluster(t *testing.T) {
	ours, other := newNode(t), newNode(t)
	ours.Restore(otherLog, 1)
	var astray atomic.Bool
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if astray.Load() {
			asOld(other)(w, r)
			return
		}
		ours.API.ServeHTTP(w, r)
	})
	one := event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: "1"}}}
	for _, nodes := range [][]string{{address, ours.URL}, {address}} {
		astray.Store(false)
		c := newClient(t, func(c *Config) {
			if len(nodes) == 1 { // with two nodes it must succeed, however slow the first attempt is
				c.RetryFor = 100 * time.Millisecond
			}
		}, nodes...)
		if _, _, err := whole(t, c); err != nil {
			t.Fatal(err)
		}
		astray.Store(true)
		_, err := c.AppendMany(testContext(t), one)
		if len(nodes) == 1 && (!IsUnknown(err) || !IsLogChanged(err)) || len(nodes) == 2 && (err != nil || len(streamOf(ours, "a")) != 1) {
			t.Errorf("%d nodes: %v, our log has %d", len(nodes), err, len(streamOf(ours, "a")))
		}
	}
}

// All nodes get other addresses, one after the other, while a client writes to the leader.
func TestFaults_AllNodesMove(t *testing.T) {
	var mu sync.Mutex
	var urls [3]string
	leader := 0
	node := func(i int) string {
		return serve(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			now, lead := urls, leader
			mu.Unlock()
			if "http://"+r.Host != now[i] {
				abort() // it has left this address
			}
			w.Header().Set(headerLeader, now[lead])
			if r.URL.Path == "/v1/cluster" {
				fmt.Fprintf(w, `{"log":"l","leader":"%d","members":[{"id":"0","http":%q},{"id":"1","http":%q},{"id":"2","http":%q}]}`, lead, now[0], now[1], now[2])
				return
			}
			_, _ = io.WriteString(w, accepted)
		})
	}
	for i := range urls {
		urls[i] = node(i)
	}
	c := newClient(t, func(c *Config) { c.Fixed = false }, urls[0])
	for round := range 6 {
		if _, err := c.Append(testContext(t), "a", oneEvent()); err != nil {
			t.Fatalf("after %d moves: %v", round, err)
		}
		next := node(round % 3)
		mu.Lock()
		urls[round%3], leader = next, (round+1)%3 // it transfers the leadership before it moves
		mu.Unlock()
		c.nodes.mu.Lock()
		c.nodes.learned = c.nodes.learned.Add(-learnAgain) // simulates that time passes
		c.nodes.mu.Unlock()
	}
}

// The answers to two lines of a stream are lost. The first was refused because of its version, and the
// second was accepted. Now the condition of the first would hold, but it must not be appended after
// the second.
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
		if streaming := c.streaming; test.noResponse { // even its header is lost
			c.streaming = roundTripper(func(r *http.Request) (*http.Response, error) {
				c.streaming = streaming
				r.Body.(*lineBody).release() // the lines go before the response begins, as in a short request
				resp, err := streaming.RoundTrip(r)
				if err == nil {
					_, err = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
				return nil, err
			})
		}
		var got []string
		for out, err := range c.AppendStream(testContext(t), slices.Values(lines), PipelineOptions{InOrder: test.inOrder}) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, codeOf(out.Err))
		}
		a := streamOf(f, "a")
		if want := []string{CodeConditionFailed, "", ""}; !slices.Equal(got, want) || len(a) != 2 || a[1].ID != "late" || len(streamOf(f, "b")) != 1 {
			t.Errorf("%+v: got %q, the stream has %d events", test, got, len(a))
		}
	}
}

// A node may take any time for a response that keeps arriving, because connections can be slow.
func TestFaults_SlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pieces = 100
		slow := roundTripper(func(r *http.Request) (*http.Response, error) {
			body, answer := io.Pipe()
			go func() {
				if r.Body != nil { // 4 Mbit per second
					sent, _ := io.Copy(io.Discard, r.Body)
					time.Sleep(time.Duration(sent) * time.Second / (500 << 10))
				}
				text := accepted + strings.Repeat(" ", 1<<20)
				if r.Method == http.MethodGet {
					text = `{"events":[` + readEvent(1) + `]}` + strings.Repeat(" ", 1<<20)
				}
				for i := range pieces {
					time.Sleep(time.Second)
					if _, err := io.WriteString(answer, text[i*len(text)/pieces:(i+1)*len(text)/pieces]); err != nil {
						return
					}
				}
				answer.Close()
			}()
			return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: body, Request: r}, nil
		})
		c, err := New(Config{Nodes: []string{"a:1"}, Fixed: true, Transport: slow, RetryFor: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if p, err := c.ReadStream(t.Context(), "a", ReadOptions{}); err != nil || len(p.Events) != 1 {
			t.Errorf("a large answer: %v", err)
		}
		large := []event.Event{{Type: "T", Data: []byte(`"` + strings.Repeat("x", 1<<20) + `"`)}, {Type: "T", Data: []byte(`"` + strings.Repeat("x", 900<<10) + `"`)}}
		if _, err := c.Append(t.Context(), "a", large); err != nil {
			t.Errorf("a large append: %v", err)
		}
	})
}

// If a proxy sends an answer twice, no line is acknowledged that never arrived.
func TestFaults_RepeatedAnswer(t *testing.T) {
	f := newNode(t)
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
	checkAll(t, newClient(t, nil, f.URL), f, 20, PipelineOptions{})
}
