package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
	"cairn/internal/testutil/eventually"
)

// dial opens a raw connection and sends text.
func dial(ts *apitest.Server, text string) net.Conn {
	ts.T.Helper()
	c, err := ts.Dials(context.Background(), "tcp", strings.TrimPrefix(ts.URL, "http://"))
	if err != nil {
		ts.T.Fatal(err)
	}
	ts.T.Cleanup(func() { c.Close() })
	if _, err := io.WriteString(c, text); err != nil {
		ts.T.Fatal(err)
	}
	return c
}

// A slow body times out in every protocol, and nothing is appended.
func TestSlow_Body(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.BodyTimeout = 50 * time.Millisecond })
	c := dial(ts, "POST /v1/streams/a/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 12\r\n\r\n{\"type\":")
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 503 || !resp.Close {
		t.Errorf("status %d, close %v", resp.StatusCode, resp.Close)
	}

	r, w := io.Pipe()
	defer w.Close()
	go func() { _, _ = io.WriteString(w, `{"type":`) }()
	req, _ := http.NewRequest("POST", ts.URL+"/v1/streams/a/events", r)
	req.Header.Set("Content-Type", "application/json")
	h2, err := ts.HTTP2.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	h2.Body.Close()
	if h2.StatusCode != 503 {
		t.Errorf("status %d", h2.StatusCode)
	}
	if n := store.Count(); n != 1 {
		t.Errorf("%d events were written", n-1)
	}
}

// An oversized Content-Length is rejected before the body arrives.
func TestSlow_OversizedBodyIsRejectedEarly(t *testing.T) { synctest.Test(t, testSlowTooLong) }

func testSlowTooLong(t *testing.T) {
	ts := apitest.ServeInBubble(t, apitest.NewNode())
	c := dial(ts, fmt.Sprintf("POST /v1/append HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", request.MaxBody+1))
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != 413 {
		t.Errorf("status %d", resp.StatusCode)
	}
}

// Trickling single bytes does not extend the timeout for one NDJSON line.
func TestSlow_Line(t *testing.T) { synctest.Test(t, testSlowLine) }

func testSlowLine(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.BodyTimeout = 100 * time.Millisecond })
	d := ts.Duplex("/v1/append?on_error=continue")
	time.Sleep(150 * time.Millisecond) // there is no timeout between lines
	d.Send(apitest.One("a"))
	d.Expect(`"status":201`)
	var sending sync.WaitGroup
	sending.Go(func() {
		for _, b := range []byte(apitest.One("a") + apitest.One("a")) {
			if _, err := d.In.Write([]byte{b}); err != nil {
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	d.Expect("urn:cairn:error:timeout")
	if d.Answers.Scan() {
		t.Errorf("more came: %s", d.Answers.Text())
	}
	if n := store.Count(); n != 2 {
		t.Errorf("%d events were written", n-1)
	}
	eventually.True(t, "the stream is gone", func() bool { return ts.RequestNode().Streams.Load() == 0 })
	d.In.Close()
	sending.Wait()
}

// A client that never reads is disconnected, and does not slow down other clients.
func TestSlow_NeverReads(t *testing.T) { synctest.Test(t, testSlowNeverReads) }

func testSlowNeverReads(t *testing.T) {
	store := apitest.NewNode()
	for range 40 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 1<<20-2) + `"`)})
	}
	var log sync.Map // the logged messages
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.StallTimeout, o.Logger = 200*time.Millisecond, slog.New(noting{&log}) })
	for _, path := range []string{"/v1/events?follow=true", "/v1/events", "/v1/events?limit=1000"} {
		accept := ""
		if !strings.Contains(path, "limit") {
			accept = "Accept: application/x-ndjson\r\n"
		}
		c := dial(ts, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n"+accept+"\r\n")
		if resp, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || resp.StatusCode != 200 { // reads only the headers
			t.Fatal(resp, err)
		}
	}
	ts.Get("/v1/streams/a/events?limit=1").Check(t, 200)
	eventually.True(t, "all are given up", func() bool { return ts.RequestNode().Streams.Load()+ts.RequestNode().Requests.Load() == 0 })
	if _, said := log.Load("disconnected a client that stopped reading"); !said {
		t.Error("the log does not say so")
	}
}

// noting is a slog handler that records messages.
type noting struct{ messages *sync.Map }

func (noting) Enabled(context.Context, slog.Level) bool { return true }
func (n noting) WithAttrs([]slog.Attr) slog.Handler     { return n }
func (n noting) WithGroup(string) slog.Handler          { return n }
func (n noting) Handle(_ context.Context, r slog.Record) error {
	n.messages.Store(r.Message, true)
	return nil
}

// The stall timeout also applies to one HTTP/2 stream, and to an NDJSON append whose responses are not read.
func TestSlow_NeverReadsHTTP2(t *testing.T) { synctest.Test(t, testSlowNeverReadsHTTP2) }

func testSlowNeverReadsHTTP2(t *testing.T) {
	store := apitest.NewNode()
	for range 4 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 1<<20-2) + `"`)})
	}
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.StallTimeout = 300 * time.Millisecond })
	ts.HTTP2.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	resp, err := ts.HTTP2.Get(ts.URL + "/v1/events?follow=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	eventually.True(t, "it is given up", func() bool { return ts.RequestNode().Streams.Load() == 0 })
	resp2, err := ts.HTTP2.Get(ts.URL + "/v1/events/2")
	if err != nil {
		t.Fatal(err)
	}
	defer resp2.Body.Close()
	if n, err := io.Copy(io.Discard, resp2.Body); err != nil || n < 1<<20 {
		t.Errorf("%d bytes, %v", n, err)
	}
	d := ts.Duplex("/v1/append?on_error=continue")
	go func() {
		for {
			if _, err := io.WriteString(d.In, "x\n"); err != nil {
				return
			}
		}
	}()
	eventually.True(t, "it is given up", func() bool { return ts.RequestNode().Streams.Load() == 0 })
	d.In.Close()
}

func TestServer_StreamsOutliveTheWriteTimeout(t *testing.T) {
	synctest.Test(t, testServerStreamsOutliveTheWriteTimeout)
}

func testServerStreamsOutliveTheWriteTimeout(t *testing.T) {
	store := apitest.Filled(3)
	s := apitest.NewHandler(t, store)
	s.SetWriteTimeout(100 * time.Millisecond)
	ts := apitest.InBubble(t, store, s)
	f, g := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream), ts.Follow(ts.HTTP2, "/v1/events", apitest.AsEventStream)
	f.History()
	g.History()
	d := ts.Duplex("/v1/append")
	time.Sleep(300 * time.Millisecond)
	d.Send(apitest.One("a"))
	d.Expect(`"status":201`)
	for _, f := range []*apitest.Tail{f, g} {
		if m := f.Message(); !strings.Contains(m, `"stream":"a"`) {
			t.Errorf("got %s", m)
		}
	}
}

// A stalled subscriber is disconnected even if each write is small.
func TestSlow_NeverReadsSmallWrites(t *testing.T) { synctest.Test(t, testSlowNeverReadsSmallWrites) }

func testSlowNeverReadsSmallWrites(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.StallTimeout = 300 * time.Millisecond })
	ts.HTTP2.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
	resp, err := ts.HTTP2.Get(ts.URL + "/v1/events?follow=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	eventually.True(t, "it is given up", func() bool {
		store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`"` + strings.Repeat("x", 1000) + `"`)})
		return ts.RequestNode().Streams.Load() == 0
	})
}

// idleSubscribers opens n caught-up subscriptions over raw connections.
func idleSubscribers(ts *apitest.Server, n int) {
	ts.T.Helper()
	const request = "GET /v1/events?type=Rare HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n"
	conns := make([]net.Conn, n)
	for i := range conns {
		conns[i] = dial(ts, request)
	}
	buf := make([]byte, 4096)
	for i, c := range conns {
		for got := ""; !strings.Contains(got, "caught_up"); {
			k, err := c.Read(buf)
			if err != nil {
				ts.T.Fatalf("follower %d: %v", i, err)
			}
			got += string(buf[:k])
		}
	}
}

// Thousands of idle subscribers use little memory, and are not woken by events that they do not match.
func TestLimits_IdleSubscribers(t *testing.T) {
	const n, most = 2500, 48 << 10
	store := apitest.Filled(5)
	ts := apitest.Serve(t, store)
	memory := func() int64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapInuse + m.StackInuse)
	}
	before := memory()
	idleSubscribers(ts, n)
	after := memory()
	each := (after - before) / n
	t.Logf("%d bytes for each of %d followers", each, n)
	if each > most && !raceEnabled {
		t.Errorf("a follower costs %d bytes, more than %d", each, most)
	}
	last := ts.Follow(ts.HTTP1, "/v1/events?type=Last", apitest.AsEventStream)
	last.History()
	store.Set(func() { store.Readings = 0 })
	for range 200 {
		ts.Post("/v1/streams/a/events", `{"type":"Often"}`).Check(t, 201)
	}
	ts.Post("/v1/streams/a/events", `{"type":"Last"}`).Check(t, 201)
	for !strings.Contains(last.Message(), `"type":"Last"`) { // the node has then processed all events
	}
	selects := 0
	store.Set(func() { selects = store.Readings })
	if selects > 250 {
		t.Errorf("200 appends that nobody follows made for %d reads", selects)
	}
	ts.Post("/v1/streams/a/events", `{"type":"Rare"}`).Check(t, 201)
}

func TestLimits_Requests(t *testing.T) {
	store := apitest.NewNode()
	entered, leave := make(chan struct{}, 10), make(chan struct{})
	store.Hook = func(context.Context, *event.Append) error {
		entered <- struct{}{}
		<-leave
		return nil
	}
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.MaxRequests, o.MaxStreams = 2, 1 })
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() { ts.Post("/v1/streams/a/events", `{"type":"T"}`).Check(t, 201) })
	}
	<-entered
	<-entered
	a := ts.Post("/v1/streams/a/events", `{"type":"T"}`)
	a.Check(t, 503, "urn:cairn:error:overloaded")
	a.CheckHeader(t, "Retry-After", "1")
	ts.Get("/healthz").Check(t, 200)
	ts.Get("/readyz").Check(t, 200)
	close(leave)
	wg.Wait()
	// Subscriptions and streaming appends have a separate limit.
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream)
	f.History()
	ts.Get("/v1/events?follow=true").Check(t, 503, "urn:cairn:error:overloaded")
	ts.Do("POST", "/v1/append", apitest.One("a"), apitest.IsLines).Check(t, 503, "urn:cairn:error:overloaded")
	ts.Get("/v1/events").Check(t, 200)
	f.Close()
	eventually.True(t, "the place is free", func() bool { return ts.RequestNode().Streams.Load() == 0 && ts.RequestNode().Requests.Load() == 0 })
	ts.Do("POST", "/v1/append", apitest.One("a"), apitest.IsLines).Check(t, 200)
	if n := store.Count(); n != 4 {
		t.Errorf("%d events were written", n-1)
	}
}

// Request bodies in flight share one memory budget. Small bodies do not count against it.
func TestLimits_HeldBytes(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.MaxHeldBytes = 4 * request.MaxBody })
	const size = request.MaxBody - 1000
	head := fmt.Sprintf("POST /v1/streams/a/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", size)
	var conns []net.Conn
	for range 3 {
		conns = append(conns, dial(ts, head+strings.Repeat(" ", size-1)))
	}
	taken := func() bool { return !hasFree(ts, 512<<10) }
	eventually.True(t, "the budget is used up", taken)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`).Check(t, 201)
	ts.Post("/v1/streams/a/events", `{"type":"T","data":"`+strings.Repeat("x", 1000<<10)+`"}`).Check(t, 503, "urn:cairn:error:overloaded")
	for _, c := range conns {
		c.Close()
	}
	eventually.True(t, "the budget is whole again", func() bool { return hasFree(ts, 4*request.MaxBody) })
	ts.Post("/v1/streams/a/events", `{"type":"T","data":"`+strings.Repeat("x", 1000<<10)+`"}`).Check(t, 201)
	// A large Content-Length reserves no memory until the bytes arrive.
	for range 50 {
		dial(ts, head+" ")
	}
	eventually.True(t, "they are all there", func() bool { return ts.RequestNode().Requests.Load() == 50 })
	if taken() {
		t.Error("what a client only announces is held already")
	}
}

// hasFree reports whether the budget has the given number of bytes left.
func hasFree(ts *apitest.Server, bytes int64) bool {
	free := ts.RequestNode().BudgetOf(0).Take(bytes)
	if free {
		ts.RequestNode().BudgetOf(0).Release(bytes)
	}
	return free
}

// Long lines that together exhaust the budget release their memory, even if their clients stall.
func TestLimits_LongLines(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.MaxHeldBytes = 4 * request.MaxBody })
	var conns []net.Conn
	for range 3 {
		conns = append(conns, dial(ts, "POST /v1/append HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\nContent-Length: 9000000\r\n\r\n"+
			strings.Repeat("x", 2_200_000)))
	}
	eventually.True(t, "the budget is used up", func() bool { return !hasFree(ts, 512<<10) })
	for _, c := range conns {
		if _, err := io.WriteString(c, "\n"); err != nil {
			t.Fatal(err)
		}
	}
	eventually.True(t, "the budget is whole again", func() bool { return hasFree(ts, 4*request.MaxBody) })
}

func TestLimits_Connections(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.MaxConnections = 2 })
	first := dial(ts, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
	dial(ts, "")
	third := dial(ts, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
	_ = third.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := third.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Fatalf("the third connection was served: %v", err)
	}
	first.Close()
	_ = third.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := third.Read(make([]byte, 1)); err != nil {
		t.Errorf("the third connection is not served though there is room: %v", err)
	}
}

func TestServer_PanicCostsOneRequest(t *testing.T) {
	store := apitest.NewNode()
	store.Hook = func(context.Context, *event.Append) error { panic("boom") }
	ts := apitest.Serve(t, store)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`).Check(t, 500, "urn:cairn:error:internal")
	ts.Get("/healthz").Check(t, 200)
}

func TestServer_Options(t *testing.T) {
	_, err := httpapi.New(httpapi.Options{RequestOptions: httpapi.RequestOptions{NodeID: "x", MaxHeldBytes: 1}, URL: "::"})
	for _, want := range []string{"machine", "cluster", "snapshots", "signer", "eraser", "operator", "logger", "max held bytes", "url"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %s is not named", err, want)
		}
	}
}

func TestServer_Metrics(t *testing.T) {
	reg := prometheus.NewRegistry()
	store := apitest.NewNode()
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.Registerer = reg })
	ts.Post("/v1/streams/a/events", `[{"type":"T"},{"type":"T"}]`).Check(t, 201)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`, `If-Match: "7"`).Check(t, 412)
	ts.Do("MADEUP", "/v1/events", "").Check(t, 405)
	ts.Get("/nowhere").Check(t, 404)
	eventually.True(t, "all are counted", func() bool { return ts.RequestNode().Requests.Load() == 0 })
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	for _, f := range families {
		for _, m := range f.GetMetric() {
			fmt.Fprintf(&text, "%s%v %v %v\n", f.GetName(), m.GetLabel(), m.GetCounter().GetValue(), m.GetGauge().GetValue())
		}
	}
	for _, want := range []string{
		`cairn_http_appends_total[name:"outcome" value:"accepted"] 1`,
		`cairn_http_appends_total[name:"outcome" value:"condition-failed"] 1`,
		`cairn_http_appended_events_total[] 2`,
		`cairn_http_requests_total[name:"method" value:"other" name:"route" value:"/v1/events" name:"status" value:"405"] 1`,
		`cairn_http_requests_total[name:"method" value:"POST" name:"route" value:"/v1/streams/{stream}/events" name:"status" value:"201"] 1`,
		`cairn_http_requests_total[name:"method" value:"GET" name:"route" value:"other" name:"status" value:"404"] 1`,
	} {
		if !strings.Contains(strings.ReplaceAll(text.String(), "  ", " "), want) {
			t.Errorf("there is no %s in\n%s", want, text.String())
		}
	}
}
