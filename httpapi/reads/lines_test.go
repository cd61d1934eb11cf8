package reads_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/reads"
)

// readAnswer is a line of the response to POST /v1/reads.
type readAnswer struct {
	Request, Status int
	Position        uint64
	Log             string
	Rewritten       json.Number
	Body            json.RawMessage
}

// readConn is an open-ended request to POST /v1/reads.
type readConn struct {
	t     *testing.T
	body  *io.PipeWriter
	lines *bufio.Reader
}

// openReads opens a readConn. header is "" or "Name: value".
func openReads(ts *apitest.Server, t *testing.T, via *http.Client, header string) *readConn {
	t.Helper()
	from, to := io.Pipe()
	req, err := http.NewRequest("POST", ts.URL+"/v1/reads", from)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	if name, value, has := strings.Cut(header, ": "); has {
		req.Header.Set(name, value)
	}
	resp, err := via.Do(req)
	if err != nil || resp.StatusCode != 200 {
		t.Fatal(resp, err)
	}
	t.Cleanup(func() {
		_ = to.Close()
		_ = resp.Body.Close()
	})
	return &readConn{t, to, bufio.NewReader(resp.Body)}
}

func (c *readConn) send(request int, target string) {
	c.t.Helper()
	if _, err := fmt.Fprintf(c.body, "{\"request\":%d,\"target\":%q}\n", request, target); err != nil {
		c.t.Fatal(err)
	}
}

func (c *readConn) next() (a readAnswer) {
	c.t.Helper()
	line, err := c.lines.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &a)
	}
	if err != nil {
		c.t.Fatalf("%q: %v", line, err)
	}
	return a
}

func (c *readConn) ask(target string) readAnswer {
	c.t.Helper()
	c.send(7, target)
	return c.next()
}

func (c *readConn) ends() {
	c.t.Helper()
	if rest, err := io.ReadAll(c.lines); len(rest) > 0 || err != nil {
		c.t.Errorf("the response goes on with %q, %v", rest, err)
	}
}

// A read that is multiplexed on POST /v1/reads gets the same response as a GET, including errors, and the connection stays open.
func TestReadLines_LikeGet(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, stream := range []string{"a/1", "a/1", "a/1", "secret"} {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: "T", Data: []byte(`{"text":"two\nlines"}`)})
	}
	token := ts.Token(t, "reader", event.Rights{Read: []string{"a*"}})
	ts.Require()
	for _, via := range []*http.Client{ts.HTTP1, ts.HTTP2} {
		c := openReads(ts, t, via, token)
		for target, status := range map[string]int{
			"a%2F1/events": 200, "a%2F1/events?limit=1&order=desc": 200, "a%2F1/events?from=4": 200, "a%2F1/events?type=U": 200, "absent/events": 404, "secret/events": 403,
			"a%2F1/events?what=1": 400, "a%2F1/events?at_position=99": 409, "a%2F1/events?at_position=2@other": 409,
		} {
			got, want := c.ask("/v1/streams/"+target), ts.Get("/v1/streams/"+target, token)
			position, _ := strconv.ParseUint(want.Header.Get("Cairn-Position"), 10, 64)
			if got.Status != status || string(got.Body)+"\n" != want.Body || got.Position != position || got.Log != want.Header.Get("Cairn-Log") || got.Request != 7 {
				t.Errorf("%s: got %d at %d@%s %s, want %+v", target, got.Status, got.Position, got.Log, got.Body, want)
			}
			want.CheckHeader(t, "Cairn-Rewritten", string(got.Rewritten))
		}
		for _, target := range []string{
			"", "/v1/events", "/v1/streams//events", "/v1/streams/a/events/1", "/v1/streams/a/ids/events", "/v1/streams/%zz/events",
			"/v1/streams/a%2F1/events?follow=true", "/v1/streams/a%2F1/events?accept=text/event-stream", "/v1/streams/a%2F1/events?accept=application/x-ndjson",
		} {
			if a := c.ask(target); a.Status != 400 || !strings.Contains(string(a.Body), "invalid-request") {
				t.Errorf("%q: %d %s", target, a.Status, a.Body)
			}
		}
		_ = c.body.Close()
		c.ends()
	}
}

func TestReadLines_InvalidLines(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(3))
	const good = `{"request":1,"target":"/v1/streams/none/events"}` + "\n"
	for line, want := range map[string]string{
		`{"target":"/v1/streams/a/events"}`: "invalid-request", `{"request":2,"more":1}`: "invalid-request", `[`: "invalid-request",
		strings.Repeat(" ", reads.MaxReadLine): "too-large",
	} {
		got := strings.Split(ts.Do("POST", "/v1/reads", good+"\n"+line+"\n"+good, apitest.IsLines).Body, "\n")
		if len(got) != 3 || !strings.HasPrefix(got[0], `{"request":1,"status":404,`) || !strings.HasPrefix(got[1], `{"type":"urn:cairn:error:`+want) {
			t.Errorf("%.40q: %q", line, got)
		}
	}
	ts.Do("POST", "/v1/reads", `{"request":1,"target":"/v1/streams/none/events","log":"other"}`, apitest.IsLines).Check(t, 200, `"status":409`, "log-changed")
	ts.Do("POST", "/v1/reads", good, apitest.IsJSON).Check(t, 415)
}

// Each multiplexed read is linearizable by itself, however long its connection has been open.
func TestReadLines_AreLinearizable(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "a", Type: "T"})
	c := openReads(ts, t, ts.HTTP2, "")
	before := c.ask("/v1/streams/a/events")
	ts.Store.Set(func() { ts.Store.Indexed = cluster.ErrNoLeader })
	if after, local := c.ask("/v1/streams/a/events"), c.ask("/v1/streams/a/events?consistency=local"); before.Status != 200 || after.Status != 503 || local.Status != 200 {
		t.Errorf("with a leader %d, without %d, local %d", before.Status, after.Status, local.Status)
	}
}

// Multiplexed reads do not delay each other: a large page is redirected to a separate request, and a waiting read blocks no
// other.
func TestReadLines_NoneDelaysAnother(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	many := make([]event.Event, 257)
	for i := range many {
		many[i] = event.Event{Stream: "many", Type: "T"}
	}
	ts.Store.AddEvents(many...)
	ts.Store.AddEvents(event.Event{Stream: "large", Type: "T", Data: []byte(`"` + strings.Repeat("x", 64<<10) + `"`)})
	c := openReads(ts, t, ts.HTTP2, "")
	for target, want := range map[string]int{
		"large/events": 303, "large/events?preview=10": 200, "many/events?limit=1000": 303, "many/events?limit=1000&order=desc": 303,
		"many/events?limit=256": 200, "many/events?limit=1000&from=2": 200, "a.*/events": 303,
	} {
		if a := c.ask("/v1/streams/" + target); a.Status != want || (a.Body == nil) != (want == 303) {
			t.Errorf("%s: %d %.100s, want %d", target, a.Status, a.Body, want)
		}
	}

	waits := fmt.Sprintf("/v1/streams/late/events?timeout=60s&min_position=%d", ts.RequestNode().Applied()+1)
	for i := range 255 {
		c.send(100+i, waits)
	}
	if a := c.ask("/v1/streams/many/events"); a.Request != 7 || a.Status != 200 {
		t.Errorf("beside reads that wait: %d for request %d", a.Status, a.Request)
	}
	c.send(99, waits)
	if a := c.ask("/v1/streams/many/events"); a.Request != 7 || a.Status != 303 {
		t.Errorf("beside too many: %d for request %d", a.Status, a.Request)
	}
	ts.Store.AddEvents(event.Event{Stream: "late", Type: "T"})
	answered := map[int]bool{}
	for range 256 {
		if a := c.next(); a.Status == 200 {
			answered[a.Request] = true
		}
	}
	if len(answered) != 256 {
		t.Errorf("%d of those that waited got a page", len(answered))
	}
}

func TestReadLines_Ends(t *testing.T) {
	for name, end := range map[string]func(*apitest.Server, *readConn){
		"with the token": func(ts *apitest.Server, c *readConn) {
			ts.Do("DELETE", "/v1/tokens/reader", "", ts.Operator())
			c.ends()
		},
		"with the node": func(ts *apitest.Server, c *readConn) {
			ts.RequestNode().End()
			c.ends()
		},
		"if the client does not read responses that were sent one by one": func(ts *apitest.Server, c *readConn) {
			for i := range 200 {
				c.send(i, "/v1/streams/a/events")
				synctest.Wait()
			}
			time.Sleep(2 * ts.RequestNode().StallTimeout)
		},
		"if the client does not read": func(ts *apitest.Server, c *readConn) {
			for i := range 200 {
				c.send(i, "/v1/streams/a/events")
			}
			time.Sleep(2 * ts.RequestNode().StallTimeout)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ts := apitest.ServeInBubble(t, apitest.NewNode())
				ts.Store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 50<<10) + `"`)})
				token := ts.Token(t, "reader", event.Rights{Read: []string{"a"}})
				ts.Require()
				c := openReads(ts, t, ts.HTTP2, token)
				time.Sleep(time.Hour) // an idle connection does not time out
				if a := c.ask("/v1/streams/a/events"); a.Status != 200 {
					t.Fatalf("%d %s", a.Status, a.Body)
				}
				end(ts, c)
				synctest.Wait()
				node := ts.RequestNode()
				if free := node.BudgetOf(0).Take(node.MaxHeldBytes); !free || node.Streams.Load() != 0 {
					t.Errorf("%d streams are left; all memory is free: %t", node.Streams.Load(), free)
				}
			})
		})
	}
}
