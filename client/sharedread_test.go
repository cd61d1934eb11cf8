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

	"cairn/event"
	"cairn/httpapi/memserver"
)

// shareReads makes the client open the shared connection for reads.
func shareReads(t testing.TB, c *Client) {
	t.Helper()
	c.reading.open(c, c.nodes.seeds[0])
	for ctx := testContext(t); !c.reading.conn.Load().usable(); time.Sleep(time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the connection did not open")
		}
	}
}

// readsAlone returns how many reads were requests of their own.
func readsAlone(f *memserver.Server) int { return len(f.Requests("GET /v1/streams/")) }

// Each caller gets its own page, which has what was appended before the call and stays as it is.
func TestSharedReads_ManyCallers(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	shareReads(t, c)
	var wg sync.WaitGroup
	for caller := range 16 {
		wg.Go(func() {
			stream := fmt.Sprint("s-", caller)
			var pages []Page
			for n := range 10 {
				f.Add(moved(stream, "T", 100*caller+n))
				p, err := c.ReadStream(testContext(t), stream, ReadOptions{})
				if err != nil {
					t.Error(err)
					return
				}
				pages = append(pages, p)
			}
			for n, p := range pages {
				if e := p.Events[len(p.Events)-1]; p.Version != uint64(n+1) || e.Stream != stream || string(e.Data) != fmt.Sprint(100*caller+n) {
					t.Errorf("%s, read %d: %+v", stream, n, p)
				}
			}
		})
	}
	wg.Wait()
	if c.Close(); readsAlone(f) != 0 || !c.reading.conn.Load().isOver() {
		t.Errorf("%d reads were alone; the connection is closed: %t", readsAlone(f), c.reading.conn.Load().isOver())
	}
}

func TestSharedReads_LikeAlone(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "T", 1), moved("a", "T", 2), moved(`größe/"`, "T", 3), event.Event{Stream: "large", Type: "T", Data: []byte(`"` + strings.Repeat("x", 70<<10) + `"`)})
	shared, alone := newClient(t, nil, f.URL), newClient(t, nil, f.URL)
	shareReads(t, shared)
	for _, test := range []struct {
		stream   string
		o        ReadOptions
		requests int
	}{
		{stream: "a"}, {stream: `größe/"`}, {stream: "missing"}, {"a", ReadOptions{Limit: 1, Descending: true}, 0}, {"a", ReadOptions{AtPosition: 99}, 0},
		{"a", ReadOptions{Limit: 1 << 20}, 0}, {"a", ReadOptions{Log: otherLog}, 0}, {"a", ReadOptions{Text: strings.Repeat("x", 5000)}, 1}, {stream: "large", requests: 1},
	} {
		before := readsAlone(f)
		got, gotErr := shared.ReadStream(testContext(t), test.stream, test.o)
		requests := readsAlone(f) - before
		want, wantErr := alone.ReadStream(testContext(t), test.stream, test.o)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotErr, wantErr) || requests != test.requests {
			t.Errorf("%s %.100v, in %d requests:\n got %.300v, %#v\nwant %.300v, %#v", test.stream, fmt.Sprint(test.o), requests, fmt.Sprint(got), gotErr, fmt.Sprint(want), wantErr)
		}
	}
	before := readsAlone(f)
	if _, err := shared.ReadStream(testContext(t), "a", ReadOptions{MinPosition: 2}); err != nil || readsAlone(f) != before {
		t.Errorf("a read that goes on from a position did not share: %v", err)
	}
	for range 2 * aloneAfterRedirect {
		if _, err := shared.ReadStream(testContext(t), "a", ReadOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if n := readsAlone(f) - before; n != aloneAfterRedirect {
		t.Errorf("%d reads were alone after a long page", n)
	}
}

// A client that reads much asks for the connection. Without it all reads work, too.
func TestSharedReads_Opens(t *testing.T) {
	for name, route := range map[string]string{"new node": "", "old node": "GET /v1/limits", "proxy without the route": "POST /v1/reads"} {
		t.Run(name, func(t *testing.T) {
			f := newNode(t)
			f.Add(moved("a", "T", 1))
			if route != "" {
				f.Replace(route, func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost {
						w.WriteHeader(http.StatusNotFound)
					}
					fmt.Fprint(w, `{"request":64}`)
				})
			}
			c := newClient(t, func(c *Config) { c.RetryFor = -1 }, f.URL)
			read := func() {
				for range sharedAfter + 1 {
					if _, err := c.ReadStream(testContext(t), "a", ReadOptions{}); err != nil {
						t.Fatal(err)
					}
				}
			}
			read()
			s := c.reading.conn.Load()
			for ctx := testContext(t); !s.usable() && !s.isOver() && ctx.Err() == nil; {
				time.Sleep(time.Millisecond)
			}
			before := readsAlone(f)
			read()
			if shares := readsAlone(f) == before; shares != (route == "") || c.reading.conn.Load() != s {
				t.Errorf("reads share: %t, in %q", shares, f.Requests("/v1/reads"))
			}
			if name == "old node" && len(f.Requests("/v1/reads")) > 0 {
				t.Error("the node was asked for a route that it lacks")
			}
		})
	}
}

// readingNode is a node that has an empty page for each GET, and calls line for each line of POST /v1/reads after the probe.
func readingNode(line func(w http.ResponseWriter) (goOn bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, `{"request":64,"read_line":4096,"events":[],"version":3}`)
			return
		}
		w.(http.Flusher).Flush()
		lines := bufio.NewScanner(r.Body)
		lines.Scan()
		fmt.Fprintln(w, `{"request":0,"status":400}`)
		w.(http.Flusher).Flush()
		for lines.Scan() && line(w) {
			w.(http.Flusher).Flush()
		}
	}
}

// Whatever becomes of the connection, the read is answered.
func TestSharedReads_Faults(t *testing.T) {
	for name, test := range map[string]struct {
		line  func(http.ResponseWriter) bool
		waits bool
	}{
		"ends":   {line: func(http.ResponseWriter) bool { return false }},
		"breaks": {line: func(http.ResponseWriter) bool { abort(); return false }},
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
					c.cfg.RetryFor = -1 // it is no failed attempt
				}
				shareReads(t, c)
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
		shareReads(t, c)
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
			shareReads(t, c)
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
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		got, err := decodeReadAnswer(line)
		if err != nil || !json.Valid(got.Body) { // the caller refuses such a body
			return
		}
		var fields map[string]json.RawMessage // names in a struct would match in any case
		var want readAnswer
		err = json.Unmarshal(line, &fields)
		for name, to := range map[string]any{"request": &want.Request, "status": &want.Status, "position": &want.Position, "log": &want.Log} {
			if fields[name] != nil {
				err = errors.Join(err, json.Unmarshal(fields[name], to))
			}
		}
		if want.Body = got.Body; err != nil || !reflect.DeepEqual(got, want) || !bytes.Equal(bytes.TrimSpace(got.Body), fields["body"]) {
			t.Errorf("%s:\n got %+v\nwant %+v, %v", line, got, want, err)
		}
	})
}
