package appends_test

import (
	"strings"
	"testing"

	"cairn/httpapi/apitest"
)

// The trace context of a request is kept with its events, unless they have their own.
func TestAppend_Trace(t *testing.T) {
	const (
		ofRequest = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
		ofEvent   = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
	)
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("POST", "/v1/append", `{"events":[{"stream":"a","type":"T"},{"stream":"a","type":"T","traceparent":"`+ofEvent+`"}]}`,
		apitest.IsJSON, "Traceparent: "+ofRequest, "Tracestate: a=1", "Tracestate: b=2").Check(t, 201)
	ts.Do("POST", "/v1/streams/a/events", `{"type":"T"}`, apitest.IsJSON, "Traceparent: 00-0-0-00").Check(t, 201)
	ts.Do("POST", "/v1/append", apitest.One("b")+"\n", "Content-Type: application/x-ndjson", "Traceparent: "+ofRequest).Check(t, 200)
	ts.Do("POST", "/v1/streams/c/events", `{"type":"T"}`, apitest.IsJSON, "Traceparent: "+ofRequest, "Tracestate: a=\xff").Check(t, 201)
	for path, want := range map[string]string{
		"/v1/streams/b/events/1": `"traceparent":"` + ofRequest + `"`,
		"/v1/streams/c/events/1": `"traceparent":"` + ofRequest + `"`,
		"/v1/streams/a/events/1": `"traceparent":"` + ofRequest + `","tracestate":"a=1,b=2"`,
		"/v1/streams/a/events/2": `"traceparent":"` + ofEvent + `"`,
	} {
		if got := ts.Do("GET", path, ""); !strings.Contains(got.Body, want) {
			t.Errorf("%s: %s, want %s", path, got.Body, want)
		}
	}
	if got := ts.Do("GET", "/v1/streams/a/events/3", ""); strings.Contains(got.Body, "traceparent") {
		t.Errorf("a trace context that isn't valid was kept: %s", got.Body)
	}
	if got := ts.Do("GET", "/v1/streams/a/events/1", "", apitest.AsksOne); !strings.Contains(got.Body, `"traceparent":"`+ofRequest+`"`) {
		t.Errorf("as a CloudEvent: %s", got.Body)
	}
	ts.Do("POST", "/v1/append", `{"events":[{"stream":"a","type":"T","traceparent":"x"}]}`, apitest.IsJSON).Check(t, 400)
}
