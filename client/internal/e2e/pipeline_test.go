package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/sample"
)

// checkAll sends n appends with AppendStream, and checks that each is acknowledged and stored once, in order. It returns how many
// were resent after being stored.
func checkAll(t *testing.T, c *client.Client, f *memserver.Server, n int, o client.PipelineOptions) (again int) {
	t.Helper()
	next := 0
	for out, err := range c.AppendStream(clienttest.Context(t), clienttest.Numbered(n), o) {
		if err != nil {
			t.Fatal(err)
		}
		if out.Err != nil || out.Line != next || out.Result.Version != uint64(next+1) || out.Result.IDs[0] != fmt.Sprint(next) {
			t.Fatalf("got %+v, want line %d", out, next)
		}
		if out.Result.Duplicate {
			again++
		}
		next++
	}
	ids := idsOf(f, "a")
	if next != n || len(ids) != n {
		t.Fatalf("%d outcomes, %d in the log, want %d", next, len(ids), n)
	}
	for i, id := range ids {
		if id != fmt.Sprint(i) {
			t.Fatalf("event %d has the id %s", i, id)
		}
	}
	return again
}

func TestAppendStream(t *testing.T) {
	for _, o := range []client.PipelineOptions{{}, {Window: 1}, {Window: 7, OneByOne: true}, {WindowBytes: 1}, {InOrder: true}} {
		t.Run(fmt.Sprintf("%+v", o), func(t *testing.T) {
			f := newNode(t)
			again := checkAll(t, newClient(t, nil, f.URL), f, 300, o)
			want := "POST /v1/append?on_error=continue"
			switch {
			case o.OneByOne:
				want = "POST /v1/append"
			case o.InOrder:
				want += "&ordered=true"
			}
			all, got := f.Requests(""), f.Requests("POST") // the other request asks for the log's position
			if !slices.Equal(got, []string{want}) || len(all) > 2 || again > 0 {
				t.Errorf("got %q, want %s; %d lines were sent again", all, want, again)
			}
		})
	}
}

// Nodes of the first release reject the parameter "ordered", so the client keeps the order by sending each append only after the
// previous responses.
func TestAppendStream_InOrderWithAnOldNode(t *testing.T) {
	f := newNode(t)
	f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("ordered") {
			clienttest.Problem(w, 400, client.CodeInvalidRequest, "")
			return
		}
		r.Body = &oneLineAhead{t: t, node: f, ReadCloser: r.Body}
		f.API.ServeHTTP(w, r)
	})
	lines := func(yield func(event.Append) bool) {
		for i := range 50 {
			if !yield(event.Append{Events: []event.Event{{Stream: fmt.Sprint("s-", i), Type: "T", ID: fmt.Sprint(i)}}}) {
				return
			}
		}
	}
	n := 0
	for out, err := range newClient(t, nil, f.URL).AppendStream(clienttest.Context(t), lines, client.PipelineOptions{InOrder: true}) {
		if n++; err != nil || out.Err != nil || out.Result.Duplicate {
			t.Fatal(out, err)
		}
	}
	if asked := f.Requests("POST"); n != 50 || len(f.All()) != 1+50 || len(asked) != 2 {
		t.Errorf("%d outcomes, %d events, requests %q", n, len(f.All()), asked)
	}
}

// oneLineAhead wraps an NDJSON request body, and checks that at most one of the appends read from it is not yet stored.
type oneLineAhead struct {
	io.ReadCloser
	t     *testing.T
	node  *memserver.Server
	lines uint64
}

func (b *oneLineAhead) Read(to []byte) (int, error) {
	n, err := b.ReadCloser.Read(to)
	b.lines += uint64(bytes.Count(to[:n], []byte("\n")))
	if _, events := b.node.Machine.Applied(); b.lines > events { // the first event created the log
		b.t.Errorf("%d lines were sent when %d were in the log", b.lines, events-1)
	}
	return n, err
}

// takenThree is a different event with the ID of input line 3. Storing it first makes the node reject that line.
var takenThree = event.Event{Stream: "a", Type: "Other", ID: "3", IDChosen: true}

// With OneByOne, no further append is sent after the first rejection, even if the connection breaks.
func TestAppendStream_OneByOneEndsAtARefusal(t *testing.T) {
	f := newNode(t)
	f.Add(takenThree)
	var codes []string
	for out, err := range newClient(t, nil, f.URL).AppendStream(clienttest.Context(t), clienttest.Numbered(3000), client.PipelineOptions{OneByOne: true}) {
		if err != nil || out.Line != len(codes) {
			t.Fatal(out, err)
		}
		codes = append(codes, codeOf(out.Err))
	}
	if len(codes) != 3000 || codes[2] != "" || codes[3] != client.CodeIDReused || codes[4] != client.CodeNotAttempted || codes[2999] != client.CodeNotAttempted {
		t.Errorf("%d outcomes, %.5q", len(codes), codes)
	}
}

// A proxy that supports only HTTP/1.1 responds only after the request has ended. The client therefore sends its appends in
// several finite requests instead of one streaming request.
func TestAppendStream_HTTP1Only(t *testing.T) {
	t.Run("without TLS", func(t *testing.T) { testOldHTTP(t, nil) })
	t.Run("with TLS", func(t *testing.T) { testOldHTTP(t, &tls.Config{NextProtos: []string{"http/1.1"}}) })
	t.Run("with TLS that names no protocol", func(t *testing.T) { testOldHTTP(t, &tls.Config{NextProtos: []string{}}) })
}

// proxy buffers whole HTTP/1.1 requests and forwards those with at most limit bytes.
func proxy(f *memserver.Server, limit int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		switch {
		case err != nil || r.Method == "PRI": // PRI is the HTTP/2 connection preface
			w.WriteHeader(http.StatusBadRequest)
		case len(body) > limit:
			http.Error(w, "<html>413 Request Entity Too Large</html>", http.StatusRequestEntityTooLarge)
		default:
			r.Body = io.NopCloser(bytes.NewReader(body))
			f.ServeHTTP(w, r)
		}
	}
}

func testOldHTTP(t *testing.T, secure *tls.Config) {
	f := newNode(t)
	node := httptest.NewUnstartedServer(proxy(f, 1<<30))
	change := func(*client.Config) {}
	if secure == nil {
		node.Start()
	} else {
		node.TLS = secure
		node.StartTLS()
		change = func(c *client.Config) {
			c.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
		}
	}
	defer node.Close()
	checkAll(t, newClient(t, change, node.URL), f, 300, client.PipelineOptions{Window: 40, InOrder: true})
	if n := len(f.Requests("POST")); n < 300/40 || n > 300 {
		t.Errorf("%d requests", n)
	}
}

// If a proxy rejects requests above a size limit, the client sends fewer appends per request. Only an append that exceeds the
// limit by itself fails.
func TestAppendStream_ProxyWithLimit(t *testing.T) {
	const limit = 1 << 20
	f := newNode(t)
	node := httptest.NewServer(proxy(f, limit))
	defer node.Close()
	const large = 25
	lines := func(yield func(event.Append) bool) {
		for i := range 40 {
			size := 100_000
			if i == large {
				size = limit
			}
			if !yield(event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: fmt.Sprint(i), Data: []byte(`"` + strings.Repeat("x", size) + `"`)}}}) {
				return
			}
		}
	}
	next := 0
	for out, err := range newClient(t, nil, node.URL).AppendStream(clienttest.Context(t), lines, client.PipelineOptions{InOrder: true}) {
		if err != nil {
			t.Fatal(err)
		}
		if (out.Err != nil) != (next == large) || out.Err != nil && codeOf(out.Err) != client.CodeTooLarge {
			t.Errorf("line %d: %v", next, out.Err)
		}
		next++
	}
	if ids := idsOf(f, "a"); next != 40 || len(ids) != 39 {
		t.Errorf("%d outcomes, %d events in the log", next, len(ids))
	}
}

func TestAppendStream_NoLines(t *testing.T) {
	for out, err := range newClient(t, nil, deadNode(t)).AppendStream(clienttest.Context(t), clienttest.Numbered(0), client.PipelineOptions{}) {
		t.Errorf("got %+v, %v", out, err)
	}
}

// Connections break before or after an append is stored, leaders change, and nodes are overloaded. AppendStream still stores each
// append once, in order.
func TestAppendStream_Faults(t *testing.T) {
	random := rand.New(rand.NewPCG(sample.Seed(t), 0))
	faults := []string{"break", "break-after",
		`{"type":"urn:cairn:error:overloaded","status":503}`, `{"type":"urn:cairn:error:outcome-unknown","status":504}`,
		`{"type":"urn:cairn:error:not-attempted","status":409}`, "nonsense"}
	random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	var mu sync.Mutex
	seen, decided := map[string]int{}, map[string]bool{}
	next, sent := 0, 0
	failing := "" // after one append fails, a node also fails the later ones
	f := newNode(t)
	meddle(f, func(id string, decide func() string) string {
		mu.Lock()
		defer mu.Unlock()
		sent++
		if !decided[id] { // otherwise its response was lost
			if failing != "" && failing != id {
				return breaks
			}
			failing = ""
			if random.IntN(25) == 0 {
				fault := faults[next%len(faults)]
				next++
				seen[fault]++
				if fault == "break-after" {
					decided[id] = true
					decide()
					return breaks
				}
				if failing = id; fault == "break" {
					return breaks
				}
				return fault
			}
		}
		decided[id] = true
		return decide()
	})
	interrupted := 0
	c := newClient(t, nil, deadNode(t), f.URL, clienttest.Serve(t, f.ServeHTTP))
	checkAll(t, c, f, 1000, client.PipelineOptions{Window: 16, Interrupted: func(error) { interrupted++ }})
	if len(seen) != len(faults) || interrupted < 10 || sent <= 1000 {
		t.Errorf("faults %v, %d interruptions, %d lines sent: too few faults for a useful test", seen, interrupted, sent)
	}
}

func TestAppendStream_RejectedLines(t *testing.T) {
	f := newNode(t)
	f.Add(takenThree)
	lines := func(yield func(event.Append) bool) {
		for i := range 8 {
			e := event.Event{Stream: "a", Type: "T", ID: fmt.Sprint(i)}
			if i == 0 || i == 5 || i == 7 {
				e.Type = "\xff" // invalid UTF-8 cannot be encoded
			}
			if !yield(event.Append{Events: []event.Event{e}}) {
				return
			}
		}
	}
	var failed []int
	n := 0
	for out, err := range newClient(t, nil, f.URL).AppendStream(clienttest.Context(t), lines, client.PipelineOptions{}) {
		if err != nil || out.Line != n {
			t.Fatalf("got %+v, %v", out, err)
		}
		n++
		if out.Err != nil {
			failed = append(failed, out.Line)
		}
		if out.Line == 3 && !client.IsConflict(out.Err) {
			t.Errorf("got %v", out.Err)
		}
	}
	if ids := idsOf(f, "a"); n != 8 || !slices.Equal(failed, []int{0, 3, 5, 7}) || !slices.Equal(ids, []string{"3", "1", "2", "4", "6"}) {
		t.Errorf("%d outcomes, failed %v, log %v", n, failed, ids)
	}
}

// An append that cannot be encoded is queued while the client waits for a response. That response must not be attributed to it,
// because it was never sent.
func TestAppendStream_UnsendableMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answered := make(chan struct{})
		lines := func(yield func(event.Append) bool) {
			for i, typ := range []string{"T", "\xff", "T"} {
				if i == 1 {
					<-answered
					synctest.Wait() // until the receiver waits again
				}
				if !yield(event.Append{Events: []event.Event{{Stream: "a", Type: typ, ID: fmt.Sprint(i)}}}) {
					return
				}
			}
		}
		c, _ := bubble(t, memserver.Open(t, nil).ServeHTTP)
		n := 0
		for out, err := range c.AppendStream(t.Context(), lines, client.PipelineOptions{}) {
			if err != nil || out.Result.IDs[0] != fmt.Sprint(n) || (out.Err != nil) != (n == 1) {
				t.Fatalf("outcome %d: %+v, %v", n, out, err)
			}
			if n++; n == 1 {
				close(answered)
			}
		}
		if n != 3 {
			t.Errorf("%d outcomes", n)
		}
	})
}

func TestAppendStream_Stalled(t *testing.T) {
	f := newNode(t)
	stalled := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	c := newClient(t, func(c *client.Config) { c.AttemptTimeout = 50 * time.Millisecond }, stalled, f.URL)
	checkAll(t, c, f, 100, client.PipelineOptions{})
}

// Slow input is not mistaken for an unresponsive node.
func TestAppendStream_SlowInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		c, _ := bubble(t, f.ServeHTTP)
		slow := func(yield func(event.Append) bool) {
			for a := range clienttest.Numbered(3) {
				time.Sleep(2 * testhook.Of(c).AttemptTimeout)
				if !yield(a) {
					return
				}
			}
		}
		for out, err := range c.AppendStream(t.Context(), slow, client.PipelineOptions{Interrupted: func(err error) { t.Errorf("interrupted: %v", err) }}) {
			if err != nil || out.Err != nil {
				t.Fatal(out, err)
			}
		}
		if ids := idsOf(f, "a"); len(ids) != 3 {
			t.Errorf("log %v", ids)
		}
	})
}

func TestAppendStream_GivesUp(t *testing.T) {
	tests := []struct {
		name    string
		handler http.HandlerFunc
		check   func(error) bool
	}{
		{"refused", nil, client.IsUnavailable},
		{"unanswered", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadFull(r.Body, make([]byte, 1))
			clienttest.Abort()
		}, func(err error) bool {
			var unknown *client.UnknownError
			return errors.As(err, &unknown) && slices.Contains(unknown.IDs, "0")
		}},
		{"http/1.1 only", func(w http.ResponseWriter, r *http.Request) { clienttest.Problem(w, 415, client.CodeMediaType, "") },
			func(err error) bool { return codeOf(err) == client.CodeMediaType }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := deadNode(t)
			synctest.Test(t, func(t *testing.T) {
				c := newClient(t, func(c *client.Config) { c.RetryFor = 20 * time.Millisecond }, node)
				if test.handler != nil {
					clienttest.Connect(t, c, test.handler)
				}
				var last error
				for out, err := range c.AppendStream(clienttest.Context(t), clienttest.Numbered(50), client.PipelineOptions{}) {
					if last = err; err == nil {
						t.Errorf("got %+v", out)
					}
				}
				if last == nil || !test.check(last) {
					t.Errorf("got %v", last)
				}
			})
		})
	}
}

func TestAppendStream_CallerStops(t *testing.T) {
	f, other := newNode(t), newNode(t)
	ctx, cancel := context.WithCancel(clienttest.Context(t))
	defer cancel()
	n := 0
	var last error
	for _, err := range newClient(t, nil, f.URL).AppendStream(ctx, clienttest.Numbered(1<<30), client.PipelineOptions{Window: 4}) {
		if n++; n == 10 {
			cancel()
		}
		last = err
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("got %v", last)
	}
	for range newClient(t, nil, other.URL).AppendStream(clienttest.Context(t), clienttest.Numbered(1<<30), client.PipelineOptions{}) {
		break
	}
	if sent := len(f.All()) + len(other.All()); sent > 5000 {
		t.Errorf("%d lines were sent", sent)
	}
}
