package apitest

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi"
)

// WorkServer is a test server with a manual clock and a consumer group named "mailer".
type WorkServer struct {
	*Server
	Now atomic.Int64
}

// ServeWork starts a WorkServer. If definition is empty, the consumer group is not created.
func ServeWork(t *testing.T, definition string, options ...func(*httpapi.Options)) *WorkServer {
	t.Helper()
	w := &WorkServer{}
	w.Now.Store(1_800_000_000_000_000_000)
	n := NewNode()
	n.Now = w.Now.Load
	w.Server = Serve(t, n, options...)
	if definition != "" {
		w.Want(201, w.Do("PUT", "/v1/groups/mailer", definition, IsJSON))
	}
	return w
}

// Want asserts that a has the given status and returns a.
func (w *WorkServer) Want(status int, a Answer) Answer {
	w.T.Helper()
	if a.Status != status {
		w.T.Fatalf("%d, want %d: %s", a.Status, status, a.Body)
	}
	return a
}

// AddEvents appends one OrderPlaced event to each stream and returns the last position.
func (w *WorkServer) AddEvents(streams ...string) (last uint64) {
	for _, s := range streams {
		last = w.Store.AddEvents(event.Event{Stream: s, Type: "OrderPlaced", Data: []byte(`{}`), Time: w.Now.Load()})
	}
	return last
}

// Delivered is an event that the consumer group delivered to a worker.
type Delivered struct {
	Event struct {
		Position uint64
		Stream   string
		Type     string
		Schema   uint32
		Erased   bool
		Data     json.RawMessage
	}
	Key         string
	Attempt     uint32
	Fence       uint64
	ExpiresIn   string `json:"expires_in"`
	Redelivered bool
}

// Lease leases events from the "mailer" group.
func (w *WorkServer) Lease(body string, headers ...string) []Delivered {
	w.T.Helper()
	return w.Deliveries(w.Want(200, w.Post("/v1/groups/mailer/lease", body, headers...)))
}

// Deliveries decodes the response to a lease request.
func (w *WorkServer) Deliveries(a Answer) []Delivered {
	w.T.Helper()
	var l struct{ Deliveries []Delivered }
	if err := json.Unmarshal([]byte(a.Body), &l); err != nil || l.Deliveries == nil {
		w.T.Fatalf("%s: %v", a.Body, err)
	}
	return l.Deliveries
}

// Settled reports result for one delivery. It returns the problem code, or "" if the result was accepted.
func (w *WorkServer) Settled(d Delivered, result string) string {
	w.T.Helper()
	a := w.Want(200, w.Post("/v1/groups/mailer/settle", fmt.Sprintf(`{"worker":"w","results":[{"position":%d,"fence":%d,%s}]}`, d.Event.Position, d.Fence, result)))
	var s api.Settled
	if err := json.Unmarshal([]byte(a.Body), &s); err != nil || len(s.Results) != 1 || s.Results[0].Position != d.Event.Position || (s.Results[0].Status == 200) != (s.Results[0].Type == "") {
		w.T.Fatalf("%s: %v", a.Body, err)
	}
	return strings.TrimPrefix(s.Results[0].Type, api.CodePrefix)
}

// Done is the result to pass to Settled to acknowledge an event.
const Done = `"result":"done"`

// Group returns the state of the group.
func (w *WorkServer) Group() api.Group {
	w.T.Helper()
	var g api.Group
	a := w.Want(200, w.Get("/v1/groups/mailer"))
	if err := json.Unmarshal([]byte(a.Body), &g); err != nil {
		w.T.Fatalf("%s: %v", a.Body, err)
	}
	return g
}

// Command returns a command for a system stream.
func Command(t *testing.T, stream, typ string, body any) event.Command {
	t.Helper()
	c, err := event.SystemCommand(stream, typ, body)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
