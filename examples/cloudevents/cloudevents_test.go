// Package cloudevents tests Cairn with the CloudEvents SDK for Go: each event is stored once, in
// whichever mode the SDK sends it, and is read as it was sent.
package cloudevents

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/client"
	"github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/protocol"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"cairn/internal/testutil/testnode"
)

// order returns an event with the common attributes, modified by more.
func order(id string, more func(*event.Event)) event.Event {
	e := event.New()
	e.SetID(id)
	e.SetSource("/shop/berlin")
	e.SetType("com.example.order.placed")
	more(&e)
	return e
}

func set(t *testing.T, e *event.Event, media string, data any) {
	t.Helper()
	if err := e.SetData(media, data); err != nil {
		t.Fatal(err)
	}
}

// orders returns events with all kinds of data and attributes.
func orders(t *testing.T) []event.Event {
	return []event.Event{
		order("json", func(e *event.Event) { set(t, e, event.ApplicationJSON, map[string]any{"total": 12.5}) }),
		order("json bytes", func(e *event.Event) { set(t, e, event.ApplicationJSON, []byte(`{"total":1}`)) }),
		order("json of no type", func(e *event.Event) { e.DataEncoded = []byte(`{"total":2}`) }),
		order("json bytes of no type", func(e *event.Event) { e.DataEncoded, e.DataBase64 = []byte(`{"total":3}`), true }),
		order("bytes of no type", func(e *event.Event) { e.DataEncoded, e.DataBase64 = []byte{0, 255}, true }),
		order("text", func(e *event.Event) { set(t, e, event.TextPlain, "ring twice") }),
		order("image", func(e *event.Event) { set(t, e, "image/png", []byte{0, 1, 2}) }),
		order("nothing", func(*event.Event) {}),
		order("attributes", func(e *event.Event) {
			e.SetSubject("order 7 ü")
			e.SetDataSchema("urn:order:1")
			e.SetTime(time.Date(2026, 1, 31, 9, 30, 0, 5e8, time.FixedZone("", 3600)))
			e.SetExtension("count", 3)
			e.SetExtension("urgent", true)
			e.SetExtension("thisisalongnameforanattribute", "x")
			set(t, e, event.ApplicationJSON, "text")
		}),
	}
}

func get(t *testing.T, url, accept string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", accept)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// checkSame fails the test unless an event is read as it was sent.
func checkSame(t *testing.T, got, sent event.Event) {
	t.Helper()
	if err := got.Validate(); err != nil {
		t.Errorf("%s: %v", sent.ID(), err)
	}
	if got.ID() != sent.ID() || got.Source() != sent.Source() || got.Type() != sent.Type() || got.Subject() != sent.Subject() ||
		!got.Time().Equal(sent.Time()) || got.DataSchema() != sent.DataSchema() || string(got.Data()) != string(sent.Data()) {
		t.Errorf("sent %s\nread %s", sent, got)
	}
	for name, value := range sent.Extensions() {
		if fmt.Sprint(got.Extensions()[name]) != fmt.Sprint(value) {
			t.Errorf("%s: %s is %v, not %v", sent.ID(), name, got.Extensions()[name], value)
		}
	}
	if sent.DataMediaType() == event.ApplicationJSON || sent.DataMediaType() == "" && len(sent.Data()) > 2 {
		var was, is any
		if err := got.DataAs(&is); err != nil || sent.DataAs(&was) != nil || fmt.Sprint(is) != fmt.Sprint(was) {
			t.Errorf("%s: the data is %v, not %v (%v)", sent.ID(), is, was, err)
		}
	}
}

func TestSDK(t *testing.T) {
	node := testnode.Start(t)
	t.Run("modes", func(t *testing.T) { tryModes(t, node) })
	t.Run("batches", func(t *testing.T) { tryBatches(t, node+"/v1/streams/batches/events") })
}

func tryModes(t *testing.T, node string) {
	modes := map[string]func(context.Context) context.Context{"binary": binding.WithForceBinary, "structured": binding.WithForceStructured}
	for first, force := range modes {
		url := node + "/v1/streams/" + first + "/events"
		p, err := cehttp.New(cehttp.WithTarget(url))
		if err != nil {
			t.Fatal(err)
		}
		c, err := client.New(p) // client.NewHTTP would give each attempt a new time
		if err != nil {
			t.Fatal(err)
		}
		sent := orders(t)
		for _, e := range sent {
			if result := c.Send(force(t.Context()), e); !protocol.IsACK(result) {
				t.Errorf("%s, %s: %v", first, e.ID(), result)
			}
			for again, force := range modes {
				if result := c.Send(force(t.Context()), e); !protocol.IsACK(result) {
					t.Errorf("%s, again %s after %s: %v", e.ID(), again, first, result)
				}
			}
		}
		read, err := cehttp.NewEventsFromHTTPResponse(get(t, url, event.ApplicationCloudEventsBatchJSON))
		if err != nil || len(read) != len(sent) {
			t.Fatalf("read %d events of %d (%v)", len(read), len(sent), err)
		}
		for i := range sent {
			checkSame(t, read[i], sent[i])
			one, err := cehttp.NewEventFromHTTPResponse(get(t, fmt.Sprint(url, "/", i+1), event.ApplicationCloudEventsJSON))
			if err != nil {
				t.Fatal(err)
			}
			checkSame(t, *one, sent[i])
		}
	}
}

func tryBatches(t *testing.T, url string) {
	sent := orders(t)
	for _, c := range []struct {
		events []event.Event
		status int
	}{{[]event.Event{}, http.StatusNoContent}, {sent, http.StatusCreated}, {sent, http.StatusOK}} {
		req, err := cehttp.NewHTTPRequestFromEvents(t.Context(), url, c.events)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != c.status {
			t.Errorf("%d events: status %d, not %d", len(c.events), resp.StatusCode, c.status)
		}
	}
}
