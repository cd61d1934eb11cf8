package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestAppendMany_Body(t *testing.T) {
	var body string
	node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		body = r.URL.Path + " " + string(b)
		_, _ = io.WriteString(w, clienttest.Accepted)
	})
	_, err := newClient(t, nil, node).AppendMany(clienttest.Context(t), event.Append{
		Events: []event.Event{
			{Stream: "a", Type: "T\n", ID: "1", Tags: []string{"x:1", `y"`}, Data: []byte(`[1]`), Meta: []byte(`{"m":1}`), Schema: 2},
			{Stream: "b", Type: "U", ID: "2", ContentType: "image/png", Data: []byte{0, 1, 2}, CorrelationID: "c", CausationID: "d", Compensates: "e"},
		},
		Conditions: []event.Condition{
			{Kind: event.StreamAtVersion, Stream: "a", Version: 7}, {Kind: event.StreamMissing, Stream: "b"}, {Kind: event.StreamExists, Stream: "c"},
			{Kind: event.NoMatch, Query: event.Query{Items: []event.QueryItem{{Types: []string{"T"}, Tags: []string{"x:1"}}, {Tags: []string{"y"}}}}, After: 123},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := `/v1/append {"events":[{"type":"T\n","stream":"a","id":"1","tags":["x:1","y\""],"schema":2,"data":[1],"meta":{"m":1}},` +
		`{"type":"U","stream":"b","id":"2","correlation_id":"c","causation_id":"d","compensates":"e","content_type":"image/png","data_base64":"AAEC"}],` +
		`"conditions":[{"stream":"a","version":7},{"stream":"b","exists":false},{"stream":"c","exists":true},` +
		`{"query":{"items":[{"types":["T"],"tags":["x:1"]},{"tags":["y"]}]},"after":123}]}`
	if body != want {
		t.Errorf("got  %s\nwant %s", body, want)
	}
}

func TestAppend_InvalidText(t *testing.T) {
	_, err := newClient(t, nil, "h:1").Append(t.Context(), "a", []event.Event{{Type: "\xff"}})
	if err == nil || IsUnknown(err) {
		t.Errorf("got %v, want an encoding error", err)
	}
}

// After a broken connection the outcome of an append is unknown. The client sends it again with the
// same ids, and the caller sees one success.
func TestAppend_RetryHasTheSameIDs(t *testing.T) {
	var mu sync.Mutex
	var bodies []string
	node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		bodies = append(bodies, string(b))
		switch len(bodies) {
		case 1:
			clienttest.Abort()
		case 2:
			clienttest.Problem(w, 504, CodeOutcomeUnknown, `,"ids":["x"]`)
		default:
			_, _ = io.WriteString(w, strings.Replace(clienttest.Accepted, "false", "true", 1))
		}
	})
	events := clienttest.OneEvent()
	got, err := newClient(t, nil, node).Append(clienttest.Context(t), "a", events)
	if err != nil || !got.Duplicate {
		t.Fatalf("got %+v, %v", got, err)
	}
	if events[0].ID != "" {
		t.Error("the caller's events were changed")
	}
	if len(bodies) != 3 || bodies[0] != bodies[1] || bodies[1] != bodies[2] || !strings.Contains(bodies[0], got.IDs[0]) {
		t.Errorf("bodies %q, ids %q", bodies, got.IDs)
	}
}

// Only an operator can free disk space, so the caller gets the error at once. It says that nothing was
// written, unless an earlier attempt may have written.
func TestAppend_DiskFull(t *testing.T) {
	for _, unknown := range []bool{false, true} {
		var asked atomic.Int32
		node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) == 1 && unknown {
				clienttest.Problem(w, 504, CodeOutcomeUnknown, "")
				return
			}
			clienttest.Problem(w, 507, CodeDiskFull, "")
		})
		_, err := newClient(t, nil, node).Append(clienttest.Context(t), "a", clienttest.OneEvent())
		if IsDiskFull(err) == unknown || IsUnknown(err) != unknown {
			t.Errorf("earlier attempt with an unknown outcome: %t; got %v", unknown, err)
		}
		if got := asked.Load(); !unknown && got != 1 {
			t.Errorf("it got %d requests", got)
		}
	}
}

// If an append is retried until it times out, the error includes the node's last rejection.
func TestAppend_LastRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		node := clienttest.Direct(func(w http.ResponseWriter, r *http.Request) {
			if calls++; calls == 1 {
				clienttest.Problem(w, 503, CodeNoLeader, "")
				return
			}
			<-r.Context().Done()
		})
		c := newClient(t, func(c *Config) { c.Transport, c.AttemptTimeout, c.RetryFor = node, time.Second, 500*time.Millisecond }, "node")
		_, err := c.ReadStream(t.Context(), "a", ReadOptions{})
		if codeOf(err) != CodeNoLeader || !IsUnavailable(err) || calls < 2 {
			t.Errorf("after %d calls: %v", calls, err)
		}
	})
}

// When a reused connection breaks, net/http itself repeats a request with an Idempotency-Key. If that
// second attempt finds no server, the first one may still have succeeded.
func TestAppend_SentAgainByTheTransport(t *testing.T) {
	var server *httptest.Server
	var calls atomic.Int32
	server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			t.Error(err)
		}
		if calls.Add(1) == 1 {
			fmt.Fprint(w, clienttest.Accepted)
			return
		}
		_ = server.Listener.Close() // the append has succeeded, and the node stops
		clienttest.Abort()
	}))
	defer server.Close()
	c := newClient(t, func(c *Config) { c.RetryFor = time.Millisecond }, server.URL)
	if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent(), IdempotencyKey("k")); !IsUnknown(err) || calls.Load() != 2 {
		t.Errorf("after %d calls: %v; it may be in the log", calls.Load(), err)
	}
}

// An attempt with an unknown outcome may still be applied later. So if its retry fails the append condition, the client reports a
// definite conflict only if no append or deletion can make the condition hold again.
func TestAppend_ConflictAfterUnknown(t *testing.T) {
	tests := []struct {
		name    string
		members string
		unknown bool
	}{
		{"past the version", `,"expected":3,"actual":9`, false},
		{"behind the version", `,"expected":9,"actual":3`, true},
		{"does not exist yet", `,"expected":"exists","actual":0`, true},
		{"exists already", `,"expected":0,"actual":4`, true},
		{"query", `,"conflicting_position":8`, true},
		{"query of events that the client may not read", ``, true},
		{"system stream exists", `,"stream":"$erasures","expected":0,"actual":4`, false},
		{"basis", `,"changed":"deleted"`, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var calls atomic.Int32
			node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
				if calls.Add(1) == 1 {
					clienttest.Abort()
				}
				clienttest.Problem(w, 409, CodeConditionFailed, test.members)
			})
			_, err := newClient(t, nil, node).Append(clienttest.Context(t), "a", clienttest.OneEvent())
			if IsUnknown(err) != test.unknown || IsConflict(err) == test.unknown {
				t.Errorf("got %v: unknown %v, conflict %v", err, IsUnknown(err), IsConflict(err))
			}
		})
	}
}

func TestAppend_ContextDone(t *testing.T) {
	hung := make(chan struct{})
	node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		close(hung)
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(clienttest.Context(t))
	go func() {
		<-hung
		cancel()
	}()
	_, err := newClient(t, nil, node).Append(ctx, "a", clienttest.OneEvent())
	if !errors.Is(err, context.Canceled) || !IsUnknown(err) {
		t.Errorf("got %v, want a cancelled append with an unknown outcome", err)
	}
}

func TestDecodeProblem(t *testing.T) {
	tests := []struct {
		name, body string
		want       Problem
	}{
		{"conflict", `{"type":"urn:cairn:error:condition-failed","title":"t","status":412,"detail":"d","condition":0,"stream":"s","expected":3,"actual":4,"new":{"x":1}}`,
			Problem{Type: "urn:cairn:error:condition-failed", Title: "t", Status: 412, Detail: "d", Code: "condition-failed", Condition: []byte("0"), Stream: "s", Expected: []byte("3"), Actual: 4}},
		{"ids", `{"type":"urn:cairn:error:id-reused","status":409,"ids":["x",{"id":"y","stream":"s","position":7}]}`,
			Problem{Type: "urn:cairn:error:id-reused", Status: 409, Code: "id-reused", IDs: []ProblemID{{ID: "x"}, {ID: "y", Stream: "s", Position: 7}}}},
		{"other form", `{"type":"urn:cairn:error:condition-failed","status":412,"detail":"d","actual":{}}`,
			Problem{Type: "urn:cairn:error:condition-failed", Status: 412, Detail: "d", Code: "condition-failed"}},
		{"not ours", "<html>\n no\xff </html>", Problem{Status: 418, Detail: "<html> no? </html>"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got := decodeProblem(418, "node-1", []byte(test.body))
			test.want.Node = "node-1"
			if !reflect.DeepEqual(*got, test.want) {
				t.Errorf("got  %+v\nwant %+v", *got, test.want)
			}
		})
	}
}

func TestDecodeProblem_SchemaViolation(t *testing.T) {
	v := decodeProblem(422, "n", []byte(`{"type":"urn:cairn:error:schema-violation","status":422,"event":2,"event_type":"T","schema":3,"errors":[{"path":"/a","message":"no"}]}`))
	if v.Code != CodeSchemaViolation || v.Event != 2 || v.EventType != "T" || v.Schema != 3 || !slices.Equal(v.Errors, []ProblemPlace{{"/a", "no"}}) {
		t.Errorf("got %+v", v)
	}
}
