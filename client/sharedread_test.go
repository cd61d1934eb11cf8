package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
)

// readingNode is a fake node that returns an empty page for each GET. It calls line for each read multiplexed on POST /v1/reads,
// except the initial probe.
func readingNode(line func(w http.ResponseWriter) (goOn bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, `{"request":64,"read_line":4096,"events":[],"version":3}`)
			return
		}
		w.(http.Flusher).Flush()
		// As on a node, stop reading at the end. Otherwise an HTTP/1.1 server drains the body before it closes the connection.
		defer func() { _ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) }()
		lines := bufio.NewScanner(r.Body)
		lines.Scan()
		fmt.Fprintln(w, `{"request":0,"status":400}`)
		w.(http.Flusher).Flush()
		for lines.Scan() && line(w) {
			w.(http.Flusher).Flush()
		}
	}
}

// A read succeeds however the shared connection fails.
func TestSharedReads_Faults(t *testing.T) {
	for name, test := range map[string]struct {
		line  func(http.ResponseWriter) bool
		waits bool
	}{
		"ends":   {line: func(http.ResponseWriter) bool { return false }},
		"breaks": {line: func(http.ResponseWriter) bool { clienttest.Abort(); return false }},
		"is no answer": {line: func(w http.ResponseWriter) bool {
			fmt.Fprintln(w, "<html>")
			return true
		}},
		"is silent": {line: func(http.ResponseWriter) bool { return true }, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := bubble(t, readingNode(test.line))
				if !test.waits {
					c.cfg.RetryFor = -1 // the fallback must not count as a retry
				}
				clienttest.ShareReads(t, c)
				begun := time.Now()
				p, err := c.ReadStream(t.Context(), "a", ReadOptions{})
				if took := time.Since(begun); err != nil || p.Version != 3 || (took >= c.cfg.AttemptTimeout) != test.waits {
					t.Errorf("%+v, %v after %s", p, err, took)
				}
			})
		})
	}
}

func TestSharedReads_CancelAndIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 0
		c, _ := bubble(t, readingNode(func(w http.ResponseWriter) bool {
			time.Sleep(time.Second)
			fmt.Fprintf(w, `{"request":%d,"status":200,"body":{"events":[],"version":%d}}`+"\n", n+1, 10+n)
			n++
			return true
		}))
		clienttest.ShareReads(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := c.ReadStream(ctx, "a", ReadOptions{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		if p, err := c.ReadStream(t.Context(), "a", ReadOptions{}); err != nil || p.Version != 11 {
			t.Errorf("the next read got %+v, %v", p, err)
		}
		if time.Sleep(2 * sharedIdle); !c.reading.conn.Load().isOver() {
			t.Error("the idle connection is still open")
		}
	})
}

// On a slow link reads stop sharing the connection, so that small ones don't wait for large ones.
func TestSharedReads_SlowLink(t *testing.T) {
	for perAnswer, shares := range map[time.Duration]bool{time.Millisecond: true, 100 * time.Millisecond: false} {
		synctest.Test(t, func(t *testing.T) {
			n := 0
			c, _ := bubble(t, readingNode(func(w http.ResponseWriter) bool {
				time.Sleep(perAnswer)
				fmt.Fprintf(w, `{"request":%d,"status":200,"body":{"events":[],%s"version":10}}`+"\n", n+1, strings.Repeat(" ", 40<<10))
				n++
				return true
			}))
			clienttest.ShareReads(t, c)
			read := func() (shared bool) {
				p, err := c.ReadStream(t.Context(), "a", ReadOptions{})
				if err != nil {
					t.Error(err)
				}
				return p.Version == 10
			}
			var callers sync.WaitGroup
			for range 8 {
				callers.Go(func() { read() })
			}
			callers.Wait()
			for i := range 2 * sharedAfter {
				if synctest.Wait(); read() != shares {
					t.Fatalf("%s for each answer: read %d shares the connection: %t", perAnswer, i, !shares)
				}
			}
		})
	}
}

// If a line is JSON and has a valid body, decodeReadAnswer reads it as encoding/json does.
func FuzzDecodeReadAnswer(f *testing.F) {
	for _, line := range []string{
		`{"request":7,"status":200,"position":12,"log":"a","body":{"events":[],"version":1}}`, `{"request":0,"status":303}`,
		`{"request":7,"status":404,"position":12,"log":"a\"","body":{"type":"x"}}`, `{"request":7,"status":200,"position":1,"log":"a","body":}`, `{"type":"x"}`,
		`{"request":7,"status":200,"position":12,"log":"a","rewritten":0,"system_versions":"1,0,2","applied":14,"body":{}}`,
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		got, err := decodeReadAnswer(line)
		if err != nil || !json.Valid(got.Body) { // the caller refuses such a body
			return
		}
		var fields map[string]json.RawMessage // struct fields would match case-insensitively
		var want readAnswer
		err = json.Unmarshal(line, &fields)
		for name, to := range map[string]any{"request": &want.Request, "status": &want.Status, "position": &want.Position, "log": &want.Log,
			"rewritten": &want.Rewritten, "system_versions": &want.System, "applied": &want.Applied} {
			if fields[name] != nil {
				err = errors.Join(err, json.Unmarshal(fields[name], to))
			}
		}
		if want.Body = got.Body; err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(bytes.TrimSpace(got.Body), fields["body"]) {
			t.Errorf("%s:\n got %+v\nwant %+v, %v", line, got, want, err)
		}
	})
}

// A node of release 0.8 serves only streams on the connection. The client asks it for a row once.
func TestSharedReads_NodeWithoutRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lineCount := 0
		c, _ := bubble(t, readingNode(func(w http.ResponseWriter) bool {
			lineCount++
			const problem = `{"type":"urn:cairn:error:invalid-request","code":"invalid-request","status":400,"detail":"target: must be /v1/streams/STREAM/events"}`
			fmt.Fprintf(w, `{"request":%d,"status":400,"body":%s}`+"\n", lineCount, problem)
			return true
		}))
		clienttest.ShareReads(t, c)
		for range 3 {
			if _, err := c.RowsPage(t.Context(), "p", RowsOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if lineCount != 1 {
			t.Errorf("the client sent %d lines, want 1", lineCount)
		}
	})
}
