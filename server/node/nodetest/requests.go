package nodetest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
)

// Ask sends an API request to a node and decodes a successful response into v, unless v is nil. It retries 503 and 504
// responses for a minute, because the leader can change on a busy machine. An idempotency key prevents duplicate
// appends.
func Ask(t testing.TB, n *node.Node, method, path, body string, v any) (status int) {
	t.Helper()
	key := event.NewID()
	var w *httptest.ResponseRecorder
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", key)
		w = httptest.NewRecorder()
		n.Parts().Server.ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable && w.Code != http.StatusGatewayTimeout || time.Since(begun) > time.Minute {
			break
		}
	}
	if v != nil && w.Code < 300 {
		if err := json.Unmarshal(w.Body.Bytes(), v); err != nil {
			t.Fatalf("%s %s: %v", method, path, err)
		}
	}
	return w.Code
}

// Ask calls the package-level Ask on this node.
func (w *Node) Ask(t testing.TB, method, path, body string, v any) (status int) {
	t.Helper()
	return Ask(t, w.Node, method, path, body, v)
}

// URL returns the node's client URL.
func (w *Node) URL() string { return w.url }

// Get sends a GET request. If after is not empty, it requests server-sent events following that Last-Event-ID.
func (w *Node) Get(path, after string) (status int, body string) {
	w.T.Helper()
	req, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, w.URL()+path, nil)
	if err != nil {
		w.T.Fatal(err)
	}
	if after != "" {
		req.Header.Set("Last-Event-ID", after)
		req.Header.Set("Accept", "text/event-stream")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		w.T.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		w.T.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// Append appends the given number of events, about 300 bytes each, in batches of ten. It retries until they are
// accepted.
func (w *Node) Append(events int) {
	w.T.Helper()
	for range events / 10 {
		a := &event.Append{}
		for i := range 10 {
			a.Events = append(a.Events, event.Event{
				Stream:   fmt.Sprintf("s-%d", i),
				Type:     "T",
				ID:       event.NewID(),
				IDChosen: true,
				Tags:     []string{"a tag to look for"},
				Data:     []byte(`{"text":"` + strings.Repeat("x", 200) + `"}`),
			})
		}
		eventually.True(w.T, "an append", func() bool {
			ctx, cancel := context.WithTimeout(w.T.Context(), 2*time.Second)
			defer cancel()
			out, err := w.Cluster().Propose(ctx, a)
			return err == nil && out.OK()
		})
	}
}

// Propose appends one event, retrying until it is accepted or rejected, and returns the outcome.
func (w *Node) Propose(stream, typ string, amount int) event.Outcome {
	a := &event.Append{Events: []event.Event{{Stream: stream, Type: typ, ID: event.NewID(), IDChosen: true, Data: fmt.Appendf(nil, `{"amount":%d}`, amount)}}}
	for w.T.Context().Err() == nil {
		ctx, cancel := context.WithTimeout(w.T.Context(), 5*time.Second)
		sent := *a
		out, err := w.Cluster().Propose(ctx, &sent)
		cancel()
		if err == nil {
			return out
		}
	}
	return event.Outcome{}
}

// Accounts is a projection whose guard refuses to withdraw more than the balance.
const Accounts = `{"match":{"category":"account"},"init":{"balance":0},
	"when":{"Deposited":"{'balance': state.balance + event.data.amount}","Withdrawn":"{'balance': state.balance - event.data.amount}"},
	"guards":{"Withdrawn":[{"rule":"state.balance >= event.data.amount","message":"insufficient funds"}]}}`

// Define defines a projection through a node and waits until it is live there.
func (w *Node) Define(name, definition string) {
	w.T.Helper()
	eventually.True(w.T, "a definition", func() bool { return w.Ask(w.T, "PUT", "/v1/projections/"+name+"?force=true", definition, nil) < 300 })
	eventually.True(w.T, name+" to be live", func() bool {
		live, next := w.Machine().Catalog().Find(name)
		return live != nil && next == nil
	})
}

// AwaitStatus waits until the cluster status field selected by part contains text.
func (w *Node) AwaitStatus(text string, part func(api.Cluster) string) {
	w.T.Helper()
	eventually.True(w.T, "the status to say: "+text, func() bool {
		var s api.Cluster
		return w.Ask(w.T, "GET", "/v1/cluster", "", &s) == 200 && strings.Contains(part(s), text)
	})
}

// ReasonOf selects the Reason field of the cluster status, for use with AwaitStatus.
func ReasonOf(s api.Cluster) string { return s.Reason }
