package httpapi_test

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

const ofPage = "Origin: https://app.example"

func allowing(origins ...string) func(*httpapi.Options) {
	return func(o *httpapi.Options) { o.Origins = origins }
}

// An allowed origin can read every response and its documented headers, including errors and unknown routes.
func TestCORS_Responses(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(3), allowing("https://other.example", "https://app.example"))
	for _, a := range []apitest.Answer{
		ts.Get("/v1/events", ofPage),
		ts.Get("/v1/events?nonsense=1", ofPage),
		ts.Get("/v1/streams/none/events", ofPage),
		ts.Get("/nowhere", ofPage),
		ts.Get("/healthz", ofPage),
		ts.Get("/v1/events", ofPage, "Host: evil.example"),
		ts.Post("/v1/streams/a/events", `{"type":"T","data":1}`, ofPage),
		ts.Post("/v1/streams/a/events", `{`, ofPage),
		ts.Do("PATCH", "/v1/events", "", ofPage),
		ts.Get("/v1/streams/a/events?from=-1", ofPage, "Accept: text/event-stream"),
	} {
		if got := a.Header.Get("Access-Control-Allow-Origin"); got != "https://app.example" || a.Header.Get("Vary") != "Origin" {
			t.Errorf("%d %s allows %q, Vary %q", a.Status, a.Body, got, a.Header.Get("Vary"))
		}
		exposed := strings.Split(a.Header.Get("Access-Control-Expose-Headers"), ", ")
		described, _ := apitest.OpenDocument(t).At(map[string]any(apitest.OpenDocument(t)), "components", "headers").(map[string]any)
		for _, name := range append(slices.Collect(maps.Keys(described)), "Retry-After", "Cairn-Request") {
			if !slices.Contains(exposed, name) {
				t.Errorf("%d: %s can't be read", a.Status, name)
			}
		}
	}
}

func TestCORS_Preflight(t *testing.T) {
	asks := []string{"Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: authorization,ce-id"}
	for _, tt := range []struct {
		origins []string
		page    string
		allowed string // "" if the origin is not allowed
	}{
		{nil, ofPage, ""},
		{[]string{"https://app.example"}, ofPage, "https://app.example"},
		{[]string{"*"}, ofPage, "*"},
		{[]string{"*"}, "Origin: null", "*"},
		{[]string{"https://app.example"}, "Origin: https://app.example.evil.example", ""},
		{[]string{"https://app.example"}, "Origin: http://app.example", ""},
	} {
		ts := apitest.Serve(t, apitest.Filled(1), allowing(tt.origins...))
		a := ts.Do("OPTIONS", "/v1/projections/p", "", append(asks, tt.page)...)
		h := a.Header
		if tt.allowed == "" {
			if a.Status < 400 || h.Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%q, %s: %d %v", tt.origins, tt.page, a.Status, h)
			}
			continue
		}
		if a.Status != http.StatusNoContent || h.Get("Access-Control-Allow-Origin") != tt.allowed || h.Get("Access-Control-Allow-Headers") != "authorization,ce-id" ||
			h.Get("Access-Control-Allow-Methods") != "DELETE, GET, HEAD, POST, PUT" || h.Get("Access-Control-Allow-Credentials") != "" {
			t.Errorf("%q, %s: %d %v", tt.origins, tt.page, a.Status, h)
		}
	}
}

// On loopback, a cross-origin write is rejected unless its origin is allowed.
func TestCORS_Writes(t *testing.T) {
	event := `{"type":"T","data":1}`
	ts := apitest.Serve(t, apitest.Filled(1), allowing("https://app.example"))
	if a := ts.Post("/v1/streams/a/events", event, ofPage); a.Status != 201 {
		t.Errorf("of an allowed page: %d %s", a.Status, a.Body)
	}
	if a := ts.Post("/v1/streams/a/events", event, "Origin: https://evil.example"); a.Status != 403 || !strings.Contains(a.Body, "-allow-origin") {
		t.Errorf("of another: %d %s", a.Status, a.Body)
	}
}
