package reads_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

func appendOn(ts *apitest.Server, condition string) apitest.Answer {
	return ts.Post("/v1/append", `{"events":[{"stream":"result","type":"Decided"}],"conditions":[{`+condition+`}]}`)
}

func TestBasis_ReadAndAppend(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	basis := fmt.Sprint(ts.Store.Last(), "@", apitest.LogID)
	field := fmt.Sprintf(`"basis":%q`, basis)
	ts.Get("/v1/streams/b/events").Check(t, 200, field)
	ts.Get("/v1/events?category=b").Check(t, 200, field)
	ts.Get("/v1/streams/absent/events").Check(t, 404, field)
	appendOn(ts, `"stream":"b",`+field).Check(t, 201)

	ts.Do("DELETE", "/v1/streams/b", "").Check(t, 200)
	ts.Get("/v1/streams/b/events?basis="+basis).Check(t, 404, `"stale":true`)
	ts.Get("/v1/events?category=b&at_position="+basis).Check(t, 200, `"stale":true`)
	ts.Get(fmt.Sprint("/v1/events?category=b&at_position=", basis, "&basis=", ts.Store.Last())).Check(t, 200, `"stale":true`)
	ts.Get("/v1/events?category=a&at_position="+basis).Check(t, 200, field)
	appendOn(ts, `"stream":"b",`+field).Check(t, 409, `"changed":"deleted"`, `"stream":"b"`)
	appendOn(ts, `"query":{"category":"b"},`+field).Check(t, 409, `"changed":"deleted"`)
	appendOn(ts, `"stream":"result",`+field).Check(t, 409, `"changed":"appended"`, `"expected":0,"actual":1`)
	appendOn(ts, `"query":{"category":"result"},`+field).Check(t, 409, `"conflicting_type":"Decided"`)

	for _, invalid := range []string{field, `"stream":"",` + field, `"stream":"b","version":1,` + field, `"stream":"b","basis":""`, `"stream":"b","basis":0`} {
		appendOn(ts, invalid).Check(t, 400)
	}
	for _, unsupported := range []string{"follow=true", "accept=application/x-ndjson", "stream_prefix=a"} {
		ts.Get("/v1/events?type=T&"+unsupported+"&basis="+basis).Check(t, 400, "basis")
	}
}

func TestBasis_BeyondEnd(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(20))
	basis := fmt.Sprint("basis=", ts.Store.Last()+1, "@", apitest.LogID)
	for _, read := range []string{"/v1/streams/b/events?", "/v1/events?category=b&", "/v1/events?category=b&at_position=5&"} {
		ts.Get(read+basis).Check(t, 409, "beyond-end")
		ts.Get(read+basis+"&consistency=local&timeout=10ms").Check(t, 503, "timeout")
	}
}

func TestBasis_NextPageSkipsCheckedRemovals(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	at := ts.Store.Last()
	ts.Do("DELETE", "/v1/streams/b", "").Check(t, 200)
	var page struct{ Next, Basis string }
	if err := json.Unmarshal([]byte(ts.Get(fmt.Sprint("/v1/events?category=a&limit=1&at_position=", at)).Body), &page); err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("basis=%d%%40", at+1); !strings.Contains(page.Next, want) {
		t.Errorf("got %s, want it to contain %s", page.Next, want)
	}
	ts.Get(page.Next).Check(t, 200, fmt.Sprintf(`"basis":%q`, page.Basis))
	ts.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
	ts.Get(page.Next).Check(t, 200, `"stale":true`)
}

func TestBasis_RowNeedsPermission(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	token := ts.Token(t, "writer", event.Rights{Append: []string{"b"}})
	ts.Require()
	ts.Post("/v1/append", `{"events":[{"stream":"b","type":"T"}],"conditions":[{"projection":"p","stream":"b","basis":1}]}`, token).Check(t, 403, "projection p")
}

func TestBasis_NeedsClusterVersion(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionBasis-1))
	if body := ts.Get("/v1/events?category=a").Body; strings.Contains(body, "basis") {
		t.Errorf("got %s, want no basis", body)
	}
	appendOn(ts, `"stream":"b","basis":"1@`+apitest.LogID+`"`).Check(t, 400, "cluster version 9")
}

// interruptedResponse calls a function when the first chunk of a response is written.
type interruptedResponse struct {
	*httptest.ResponseRecorder
	interrupt func()
}

func (w interruptedResponse) Write(b []byte) (int, error) {
	w.interrupt()
	return w.ResponseRecorder.Write(b)
}

func TestBasis_ErasureWithinPage(t *testing.T) {
	store := apitest.NewNode()
	store.AddEvents(slices.Repeat([]event.Event{{Stream: "a", Type: "T", Data: fmt.Appendf(nil, `"%3000d"`, 1)}}, 600)...)
	handler := apitest.NewHandler(t, store)
	w := interruptedResponse{httptest.NewRecorder(), sync.OnceFunc(func() {
		erase := httptest.NewRequest("POST", "http://127.0.0.1/v1/erasures", strings.NewReader(`{"stream":"a","reason":"test"}`))
		erase.Header.Set("Content-Type", "application/json")
		handler.ServeHTTP(httptest.NewRecorder(), erase)
	})}
	handler.ServeHTTP(w, httptest.NewRequest("GET", "http://127.0.0.1/v1/streams/a/events?limit=1000", nil))
	if body := w.Body.String(); !strings.HasSuffix(body, `"version":600,"stale":true}`+"\n") {
		t.Errorf("the page ends with %s", body[max(0, len(body)-200):])
	}
}
