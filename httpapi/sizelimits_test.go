package httpapi_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/appends"
	"cairn/httpapi/request"
)

// A limit error includes the limit and the actual value as numbers, and /v1/limits lists every limit.
func TestLimit_ErrorReportsLimitAndActual(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	var limits map[string]int
	if err := json.Unmarshal([]byte(ts.Get("/v1/limits").Body), &limits); err != nil {
		t.Fatal(err)
	}
	texts := func(n int) string { return strings.Repeat(`"t",`, n-1) + `"t"` }
	const cloud = `{"specversion":"1.0","id":"1","source":"/s","type":"T"}`
	events := strings.Repeat(`{"stream":"a","type":"T"},`, event.MaxAppendEvents+7)
	for _, c := range []struct {
		name   string
		actual int
		answer apitest.Answer
	}{
		{"tags_of_event", 40, ts.Post("/v1/streams/a/events", `{"type":"T","tags":[`+texts(40)+`]}`)},
		{"type", 300, ts.Post("/v1/streams/a/events", `{"type":"`+strings.Repeat("t", 300)+`"}`)},
		{"events_of_append", event.MaxAppendEvents + 8, ts.Post("/v1/append", `{"events":[`+events+`{}]}`)},
		{"conditions_of_append", 70, ts.Post("/v1/append", `{"events":[],"conditions":[`+strings.Repeat(`{"stream":"a","exists":true},`, 69)+`{"stream":"a","exists":true}]}`)},
		{"terms_of_query", 301, ts.Post("/v1/query", `{"query":{"items":[{"types":[`+texts(150)+`]},{"tags":[`+texts(148)+`]},{}]}}`)},
		{"terms_of_query", 1 + 200 + 1 + 100 + 1 + 50, ts.Post("/v1/query", `{"query":{"items":[{"types":[`+texts(200)+`]},{"tags":[`+texts(100)+`]},{"types":["a",`+texts(49)+`]}]}}`)},
		{"body", request.MaxBody + 5, ts.Post("/v1/append", strings.Repeat(" ", request.MaxBody+5))},
		{"idempotency_key", 250, ts.Post("/v1/streams/a/events", `{"type":"T"}`, "Idempotency-Key: "+strings.Repeat("k", 250))},
		{"events_of_append", event.MaxAppendEvents + 7, ts.Do("POST", "/v1/streams/a/events", strings.Repeat("{\"type\":\"T\"}\n", event.MaxAppendEvents+7), apitest.IsLines)},
		{"events_of_append", event.MaxAppendEvents + 3, ts.Do("POST", "/v1/streams/a/events", `[`+strings.Repeat(cloud+",", event.MaxAppendEvents+2)+cloud+`]`, "Content-Type: application/cloudevents-batch+json")},
		{"id", 257, ts.Get("/v1/events?correlation_id=" + strings.Repeat("c", 257))},
	} {
		c.answer.Check(t, 413, fmt.Sprintf(`"limit":%d`, limits[c.name]), fmt.Sprintf(`"actual":%d`, c.actual))
	}
	lines := strings.Repeat(apitest.One("a")+"\n", appends.MaxLines) + strings.Repeat(" ", 2*request.MaxBody) + "7\n\n" + apitest.One("a")
	ts.Do("POST", "/v1/append?on_error=continue", lines, apitest.IsLines).Check(t, 200, fmt.Sprintf(`"limit":%d,"actual":%d`, appends.MaxLines, appends.MaxLines+2))
	ts.Do("POST", "/v1/append", "\""+strings.Repeat("x", 2*request.MaxBody)+"\"\n", apitest.IsLines).Check(t, 200, fmt.Sprintf(`"limit":%d,"actual":%d`, request.MaxBody, 2*request.MaxBody+2))
	ts.Do("POST", "/v1/append", strings.Repeat("x", request.MaxBody+1), apitest.IsLines).Check(t, 200, fmt.Sprintf(`"limit":%d,"actual":%d`, request.MaxBody, request.MaxBody+1))
	ts.Get("/v1/events?limit=10005").Check(t, 400, `"limit":10000,"actual":10005`)
	ts.Post("/v1/append", strings.Repeat("[", 300)+strings.Repeat("]", 300)).Check(t, 400, `"limit":128,"actual":300`)
	ts.Post("/v1/streams/a/events", `{"type":"T","data":{"a":`+strings.Repeat("[", 300)+strings.Repeat("]", 300)+`}}`).Check(t, 400, `"limit":128,"actual":302`)
	ts.Get("/v1/events?"+strings.Repeat("type=T&", 256)+"type=T").Check(t, 413, `"limit":255`, `"actual":257`)
	ts.Get("/v1/events?correlation_id=%ff").Check(t, 400, "correlation_id: must be UTF-8")
	ts.Get("/v1/streams/a/ids/%ff").Check(t, 400, "id: must be UTF-8")
	ts.Get("/v1/streams/a/ids/"+strings.Repeat("i", 300)).Check(t, 413, `"limit":256,"actual":300`)
}

// Many clients send the whole body before they read the response.
func TestLimit_ResponseToOversizedBodyArrives(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	c, err := net.Dial("tcp", strings.TrimPrefix(ts.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const size = 20 << 20
	_, err = fmt.Fprintf(c, "POST /v1/append HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", size, strings.Repeat(" ", size))
	if err != nil {
		t.Fatalf("while it is sent: %v", err)
	}
	if b, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(b), "HTTP/1.1 413 ") {
		t.Errorf("got %.200s, %v", b, err)
	}
}
