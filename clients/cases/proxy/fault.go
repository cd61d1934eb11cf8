package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"
)

// fault says what happens to some requests:
//
//	drop    the request does not arrive, and the connection is closed
//	mute    the request does not arrive, and the connection stays open
//	cut     the request arrives, and the connection is closed after so many responses: events, or
//	        responses to lines
//	delay   the request arrives later
//	decode  the request arrives with a decoded path, as behind nginx with a path prefix
//	double  the request, or each of its lines, arrives twice
//	hold    the request arrives when its body has ended
//	mix     the request arrives, and the client gets the response to another one
//	precede another program's request arrives first
//	lag     like precede, except that a local read does not see the other request yet, as on a lagging follower
//	stale   a local read gets the oldest earlier response that its min_position allows
//	late    the connection is closed, and the request arrives only at the action "deliver"
//	refuse  the client gets a problem; without a code, it gets a proxy's 502 page. With for, Retry-After says how long
//	        to wait, and a request that comes earlier is refused for good
type fault struct {
	On     string `json:"on"`    // kind of the requests, see kindOf; "" = all
	Node   *int   `json:"node"`  // through which address; nil = both
	Skip   int    `json:"skip"`  // so many of them pass first
	Times  int    `json:"times"` // so many of them are hit; 0 = all
	Do     string `json:"do"`    // one of the words above
	After  int    `json:"after"` // cut: so many responses arrive first
	For    string `json:"for"`   // delay, refuse: how long
	Code   string `json:"code"`  // refuse: of the problem; "" = it is no node's
	Status int    `json:"status"`

	Request *request `json:"request"` // precede, lag: the other request

	again time.Time      // refuse: no request may come before
	past  []pastResponse // stale: guarded by cluster.mu
}

// find returns the fault that hits a request, or nil, and counts the request.
func find(faults []*fault, node int, r *http.Request) *fault {
	for _, f := range faults {
		isOtherKind := f.On != "" && f.On != kindOf(r)
		isOtherNode := f.Node != nil && *f.Node != node
		if isOtherKind || isOtherNode || f.Times < 0 {
			continue
		}
		if f.Skip > 0 {
			f.Skip--
			continue
		}
		f.Times--
		if f.Times == 0 {
			f.Times = -1 // it is used up
		} else if f.Times < 0 {
			f.Times = 0 // it has no end
		}
		return f
	}
	return nil
}

// kindOf returns what a request is for.
func kindOf(r *http.Request) string {
	path := r.URL.Path
	switch {
	case r.Method == http.MethodPost && (path == "/v1/append" || strings.HasSuffix(path, "/events")):
		return "append"
	case strings.HasSuffix(path, "/lease"):
		return "lease"
	case strings.HasSuffix(path, "/report"):
		return "report"
	case strings.HasSuffix(path, "/settle"):
		return "settle"
	case r.Header.Get("Accept") == "text/event-stream" || r.URL.Query().Get("follow") == "true":
		return "follow"
	case path == "/v1/cluster" || path == "/v1/limits":
		return "cluster"
	case path == "/readyz":
		return "ready"
	}
	return "read"
}

// meddle answers a request as the fault says.
func (f *fault) meddle(c *cluster, x *passage, r *http.Request, node http.Handler) {
	switch f.Do {
	case "drop":
		x.breakOff()
	case "mute":
		_, _ = io.Copy(io.Discard, r.Body) // the server notices that the client leaves only when it has read the body
		<-r.Context().Done()
		x.breakOff()
	case "cut":
		x.cutting = true
		x.left = f.After
	case "delay":
		time.Sleep(f.time())
	case "decode":
		r.URL.RawPath = ""
	case "double":
		if isLines(r) {
			r.Body = struct {
				io.Reader
				io.Closer
			}{&doubled{from: r.Body}, r.Body}
			break
		}
		duplicate := r.Clone(r.Context())
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		duplicate.Body = io.NopCloser(bytes.NewReader(body))
		node.ServeHTTP(httptest.NewRecorder(), duplicate)
	case "precede", "lag":
		f.race(c, x, r, node)
		return
	case "stale":
		f.serveStale(c, x, r, node)
		return
	case "late":
		body, _ := io.ReadAll(r.Body) // the node rejects an incomplete body
		kept := r.Clone(context.WithoutCancel(r.Context()))
		kept.Body = io.NopCloser(bytes.NewReader(body))
		c.mu.Lock()
		c.late = append(c.late, kept)
		c.mu.Unlock()
		x.breakOff()
	case "hold":
		body, err := io.ReadAll(r.Body)
		if err != nil {
			x.breakOff()
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.ContentLength = int64(len(body))
	case "mix":
		node.ServeHTTP(httptest.NewRecorder(), r)
		r = httptest.NewRequest(http.MethodGet, "/v1/limits", nil)
		r.Host = "localhost"
		r.Header.Set("Cairn-Request", "another")
	case "refuse":
		f.refuse(x)
		return
	default:
		panic("there is no fault " + f.Do)
	}
	node.ServeHTTP(x, r)
	if x.cutting {
		x.breakOff()
	}
}

// race serves both the client's request and the fault's before the client gets its response.
func (f *fault) race(c *cluster, w http.ResponseWriter, r *http.Request, node http.Handler) {
	var stale *httptest.ResponseRecorder
	if f.Do == "lag" && r.URL.Query().Get("consistency") == "local" {
		stale = httptest.NewRecorder()
		node.ServeHTTP(stale, r)
	}
	if _, err := c.ask(f.Request); err != nil {
		fmt.Fprintln(os.Stderr, "proxy:", err)
	}
	if stale == nil {
		node.ServeHTTP(w, r)
		return
	}
	maps.Copy(w.Header(), stale.Header())
	w.WriteHeader(stale.Code)
	_, _ = stale.Body.WriteTo(w) // the client may have left
}

func (f *fault) time() time.Duration {
	d, err := time.ParseDuration(f.For)
	if err != nil {
		panic(err)
	}
	return d
}

func (f *fault) refuse(w http.ResponseWriter) {
	if f.Code == "" {
		http.Error(w, "<html>Bad Gateway</html>", http.StatusBadGateway)
		return
	}
	if time.Now().Before(f.again) {
		f.Code, f.Status = "invalid-request", http.StatusBadRequest
	}
	if f.For != "" {
		f.again = time.Now().Add(f.time())
		w.Header().Set("Retry-After", fmt.Sprint(int(f.time().Seconds())))
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(f.Status)
	fmt.Fprintf(w, `{"type":"urn:cairn:error:%s","title":"refused","status":%d,"detail":"the case says so"}`, f.Code, f.Status)
}

func isLines(r *http.Request) bool { return r.Header.Get("Content-Type") == "application/x-ndjson" }

// doubled reads each line twice.
type doubled struct {
	from io.Reader
	line []byte // that has begun
	out  []byte
}

func (d *doubled) Read(to []byte) (int, error) {
	for len(d.out) == 0 {
		b := make([]byte, 4096)
		n, err := d.from.Read(b)
		for _, c := range b[:n] {
			d.line = append(d.line, c)
			if c == '\n' {
				d.out = append(d.out, d.line...)
				d.out = append(d.out, d.line...)
				d.line = d.line[:0]
			}
		}
		if err != nil && len(d.out) == 0 {
			return 0, err
		}
	}
	n := copy(to, d.out)
	d.out = d.out[n:]
	return n, nil
}

// passage is a response on its way to the client.
type passage struct {
	http.ResponseWriter
	conn    net.Conn
	cutting bool
	left    int // answers until the cut
}

// breakOff closes the connection, and ends the handler.
func (x *passage) breakOff() {
	_ = x.conn.Close()
	panic(http.ErrAbortHandler)
}

// Unwrap is for http.ResponseController.
func (x *passage) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Write passes answers on until the cut. Any goroutine of the handler may call it, so it does not panic.
func (x *passage) Write(b []byte) (int, error) {
	if !x.cutting {
		return x.ResponseWriter.Write(b)
	}
	terminator := []byte("\n")
	if x.Header().Get("Content-Type") == "text/event-stream" {
		terminator = []byte("\n\n")
	}

	passedBytes := 0
	for x.left > 0 {
		i := bytes.Index(b[passedBytes:], terminator)
		if i < 0 {
			return x.ResponseWriter.Write(b)
		}
		passedBytes += i + len(terminator)
		x.left--
	}
	if passedBytes > 0 {
		_, _ = x.ResponseWriter.Write(b[:passedBytes])
		_ = http.NewResponseController(x.ResponseWriter).Flush()
	}
	_ = x.conn.Close()
	return 0, net.ErrClosed
}
