package apitest

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
)

// IsLines is the header of an NDJSON body.
const IsLines = "Content-Type: application/x-ndjson"

// Duplex is an open full-duplex NDJSON append request.
type Duplex struct {
	t       testing.TB
	In      *io.PipeWriter
	Answers *bufio.Scanner
	Close   func()
}

// Duplex opens an NDJSON append request over h2c, or over HTTP/1.1 if path contains duplex=true.
func (ts *Server) Duplex(path string, headers ...string) *Duplex {
	ts.T.Helper()
	client, protocol := ts.HTTP2, 2
	if strings.Contains(path, "duplex=true") {
		client, protocol = ts.HTTP1, 1
	}
	r, w := io.Pipe()
	req, err := http.NewRequest("POST", ts.URL+path, r)
	if err != nil {
		ts.T.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := client.Do(req)
	if err != nil {
		ts.T.Fatal(err)
	}
	if resp.StatusCode != 200 || resp.ProtoMajor != protocol || resp.Header.Get("Content-Type") != "application/x-ndjson" {
		ts.T.Fatalf("%s %d %v", resp.Proto, resp.StatusCode, resp.Header)
	}
	d := &Duplex{t: ts.T, In: w, Answers: bufio.NewScanner(resp.Body), Close: func() { w.Close(); resp.Body.Close() }}
	d.Answers.Buffer(nil, 4<<20)
	ts.T.Cleanup(d.Close)
	return d
}

// Send writes lines to the request body, each followed by a newline.
func (d *Duplex) Send(lines ...string) {
	d.t.Helper()
	for _, line := range lines {
		if _, err := io.WriteString(d.In, line+"\n"); err != nil {
			d.t.Fatal(err)
		}
	}
}

// Answer returns the next line of the response.
func (d *Duplex) Answer() string {
	d.t.Helper()
	if !d.Answers.Scan() {
		d.t.Fatalf("no response: %v", d.Answers.Err())
	}
	return d.Answers.Text()
}

// Expect asserts that the next response line contains all parts.
func (d *Duplex) Expect(parts ...string) {
	d.t.Helper()
	got := d.Answer()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			d.t.Errorf("the response lacks %s: %s", part, got)
		}
	}
}

// One returns the JSON body of an append with a single event.
func One(stream string) string { return `{"events":[{"stream":"` + stream + `","type":"T"}]}` }
