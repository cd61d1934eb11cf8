package apitest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// Counting defines a projection that counts the events of each stream.
const Counting = `{"when":{"*":"{'n': (has(state.n) ? state.n : 0) + 1}"}}`

// ServeProjections starts a server with 60 events and the projection "counts", which is defined at position 62 and live
// from position 63.
func ServeProjections(t testing.TB) *Server {
	t.Helper()
	ts := Serve(t, Filled(60))
	a := ts.Do("PUT", "/v1/projections/counts", Counting, IsJSON)
	if a.Status != http.StatusAccepted || !strings.HasPrefix(a.Body, `{"name":"counts","generation":62,"state":"live","trial":{"tried":60,"failed":0}}`) {
		t.Fatalf("%d %s", a.Status, a.Body)
	}
	return ts
}

// BySKU defines a projection with a row for each line of an order.
const BySKU = `{"match":{"types":["OrderPlaced"]},"parts":{"OrderPlaced":"event.data.lines"},"key":"part.sku","when":{"OrderPlaced":"{}"}}`

// Registration is a request body that registers a schema accepting any object.
const Registration = `{"schema":{"type":"object"}}`

// Registers registers bodies as schema versions 1, 2, … of an event type.
func (ts *Server) Registers(t *testing.T, typ string, bodies ...string) {
	t.Helper()
	for i, body := range bodies {
		a := ts.Do("PUT", fmt.Sprintf("/v1/types/%s/schemas/%d", typ, i+1), body, IsJSON)
		if a.Status == http.StatusAccepted && !ts.Store.Paused.Load() {
			ts.Store.Enforce() // the request waits only a second for the schema to become active
			continue
		}
		a.Check(t, 201)
	}
}
