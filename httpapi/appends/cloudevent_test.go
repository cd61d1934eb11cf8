package appends_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/event/cloudevent"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// sameJSON compares two JSON values, whatever the order of their members.
func sameJSON(t *testing.T, got, want string) {
	t.Helper()
	var g, w any
	if err := json.Unmarshal([]byte(got), &g); err != nil {
		t.Fatalf("%v: %s", err, got)
	}
	if err := json.Unmarshal([]byte(want), &w); err != nil {
		t.Fatalf("%v: %s", err, want)
	}
	gb, _ := json.Marshal(g)
	wb, _ := json.Marshal(w)
	if string(gb) != string(wb) {
		t.Errorf("got  %s\nwant %s", gb, wb)
	}
}

// A read returns all attributes and data that were appended.
func TestCloudEvent_RoundTrip(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for i, c := range []struct{ name, in, out string }{ // an empty out means the same as in
		{"least", ``, ``},
		{"all attributes", `,"subject":"order 7 ü \"x\"","time":"2026-01-31T09:30:00.5+01:00","dataschema":"urn:x:1","datacontenttype":"application/json","data":{"a":[1,2.50]}`, ``},
		{"extensions", `,"traceparent":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01","flag":true,"off":false,"count":-2147483648,"empty":"","areallylongnameforanattribute":"x"`, ``},
		{"correlation", `,"correlationid":"c","causationid":"d"`, ``},
		{"JSON without its type", `,"data":"a string"`, `,"datacontenttype":"application/json","data":"a string"`},
		{"null data", `,"data":null`, `,"datacontenttype":"application/json","data":null`},
		{"null bytes", `,"data_base64":null`, ` `},
		{"no data, but a type of it", `,"datacontenttype":"image/png"`, ``},
		{"bytes", `,"datacontenttype":"image/png","data_base64":"AAEC"`, ``},
		{"no bytes", `,"datacontenttype":"image/png","data_base64":""`, ``},
		{"bytes of no type", `,"data_base64":"AAEC"`, `,"datacontenttype":"application/octet-stream","data_base64":"AAEC"`},
		{"text", `,"datacontenttype":"text/plain","data":"h\u00e4?"`, `,"datacontenttype":"text/plain","data_base64":"aMOkPw=="`},
		{"another JSON type", `,"datacontenttype":"application/vnd.x+json; v=1","data":[1]`, ``},
		{"JSON as bytes", `,"datacontenttype":"application/json","data_base64":"eyJhIjogMX0="`, `,"datacontenttype":"application/json","data":{"a":1}`},
		{"JSON as bytes of no type", `,"data_base64":"eyJhIjogMX0="`, `,"datacontenttype":"application/json","data":{"a":1}`},
		{"unset attributes", `,"subject":null,"time":null,"ext":null`, ``},
		{"another log's places", `,"cairnposition":"77","cairnversion":"8"`, ``},
	} {
		t.Run(c.name, func(t *testing.T) {
			in := apitest.CloudEvent(c.name, c.in)
			want := map[string]any{}
			if err := json.Unmarshal([]byte(apitest.CloudEvent(c.name, cmpOr(c.out, c.in))), &want); err != nil {
				t.Fatal(err)
			}
			maps.DeleteFunc(want, func(name string, v any) bool { return v == nil && name != "data" })
			a := ts.Do("POST", "/v1/streams/order-7/events", in, apitest.IsCloudEvent)
			a.Check(t, 201, `"duplicate":false`)
			want["cairnposition"], want["cairnversion"] = fmt.Sprint(i+2), fmt.Sprint(i+1)
			wanted, _ := json.Marshal(want)
			for _, path := range []string{fmt.Sprintf("/v1/events/%d", i+2), a.Header.Get("Location")} {
				out := ts.Get(path, apitest.AsksOne)
				out.Check(t, 200)
				out.CheckHeader(t, "Content-Type", "application/cloudevents+json", "Cairn-Position", fmt.Sprint(i+2))
				sameJSON(t, out.Body, string(wanted))
			}
			ts.Do("POST", "/v1/streams/order-7/events", in, apitest.IsCloudEvent).Check(t, 200, `"duplicate":true`)
			stored, err := event.DecodeEvent([]byte(ts.Get(a.Header.Get("Location")).Body))
			if err != nil || stored.ID != cloudevent.ID("/shop", c.name) || stored.Type != "OrderPlaced" {
				t.Errorf("stored as %+v (%v)", stored, err)
			}
		})
	}
}

func cmpOr(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

// Checks how a CloudEvent appears in Cairn's native format.
func TestCloudEvent_Stored(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	in := apitest.CloudEvent("7", `,"zone":"b","subject":"s","correlationid":"c","causationid":"d","data":{"n" : 1},"time":"2026-01-31T09:30:00Z","count":3`)
	ts.Do("POST", "/v1/streams/order-7/events", in, apitest.IsCloudEvent+"; charset=UTF-8").Check(t, 201)
	ts.Get("/v1/events/2").Check(t, 200,
		`"stream":"order-7"`, `"id":"135v025WwaGX3EmTVXKkzbUIrOiBcR-djf8yPS50Tz0"`, `"type":"OrderPlaced"`, `"correlation_id":"c"`, `"causation_id":"d"`, `"data":{"n":1}`,
		`"meta":{"cloudevent":{"count":3,"id":"7","source":"/shop","subject":"s","time":"2026-01-31T09:30:00Z","zone":"b"}}`)
	ts.Do("POST", "/v1/streams/order-7/events", apitest.CloudEvent("8", ``), apitest.IsCloudEvent).Check(t, 201)
	ts.Get("/v1/events/3").Check(t, 200, `"data":null`, `"meta":{"cloudevent":{"id":"8","source":"/shop","data":false}}`)
}

// CloudEvents' binary and structured content modes give the same event, so one is deduplicated against the other.
func TestCloudEvent_Binary(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	headers := []string{"ce-specversion: 1.0", "ce-id: 7", "CE-Source: /shop", "ce-type: OrderPlaced", "ce-subject: Euro%20%E2%82%AC%20%f0%9f%98%80", "ce-time: 2026-01-31T09:30:00Z",
		`ce-quoted: "a \"b\" %25"`, "ce-percent: 100% %zz %4", "ce-correlationid: c", apitest.IsJSON}
	ts.Do("POST", "/v1/streams/a/events", `{"n": 1}`, headers...).Check(t, 201, `"duplicate":false`)
	same := apitest.CloudEvent("7", `,"subject":"Euro € 😀","time":"2026-01-31T09:30:00Z","quoted":"a \"b\" %","percent":"100% %zz %4","correlationid":"c","datacontenttype":"application/json","data":{"n":1}`)
	ts.Do("POST", "/v1/streams/a/events", same, apitest.IsCloudEvent).Check(t, 200, `"duplicate":true`)
	out := ts.Get("/v1/events/2", apitest.AsksOne).Body
	sameJSON(t, out, strings.TrimSuffix(same, "}")+`,"cairnposition":"2","cairnversion":"1"}`)

	some := []string{"ce-specversion: 1.0", "ce-source: /shop", "ce-type: T"}
	ts.Do("POST", "/v1/streams/a/events", "\x00\xff", append(some, "ce-id: 8", "Content-Type: image/png")...).Check(t, 201)
	ts.Get("/v1/events/3").Check(t, 200, `"content_type":"image/png","data_base64":"AP8="`)
	ts.Do("POST", "/v1/streams/a/events", "x", append(some, "ce-id: 9")...).Check(t, 201)
	ts.Get("/v1/events/4").Check(t, 200, `"content_type":"application/octet-stream","data_base64":"eA=="`)
	ts.Get("/v1/events/4", apitest.AsksOne).Check(t, 200, `"data_base64":"eA=="`)
	ts.Do("POST", "/v1/streams/a/events", "", append(some, "ce-id: 10", "Content-Type: image/png")...).Check(t, 201)
	if a := ts.Get("/v1/events/5", apitest.AsksOne); strings.Contains(a.Body, "data_base64") || !strings.Contains(a.Body, `"datacontenttype":"image/png"`) {
		t.Errorf("an event without data: %s", a.Body)
	}
	// In structured mode, ce- headers are ignored.
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("11", ``), apitest.IsCloudEvent, "ce-specversion: 0.3", "ce-id: other").Check(t, 201)
	ts.Get("/v1/events/6").Check(t, 200, cloudevent.ID("/shop", "11"))
}

func TestCloudEvent_Batch(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	body := `[` + apitest.CloudEvent("1", ``) + ` , ` + apitest.CloudEvent("2", `,"data":2`) + `]`
	ts.Do("POST", "/v1/streams/a/events", body, apitest.IsBatch, "If-None-Match: *").Check(t, 201, `"first_position":2,"last_position":3`)
	ts.Do("POST", "/v1/streams/a/events", body, apitest.IsBatch, "If-None-Match: *").Check(t, 200, `"duplicate":true`)
	before := ts.Store.Count()
	ts.Do("POST", "/v1/streams/a/events", `[`+apitest.CloudEvent("2", `,"data":2`)+`,`+apitest.CloudEvent("1", ``)+`]`, apitest.IsBatch).Check(t, 409, "id-reused")
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("2", `,"data":3`), apitest.IsCloudEvent).Check(t, 409, "id-reused", cloudevent.ID("/shop", "2"))
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("3", ``), apitest.IsCloudEvent, `If-Match: "9"`).Check(t, 412)
	ts.Do("POST", "/v1/streams/a/events", `[`+apitest.CloudEvent("4", ``)+`,`+apitest.CloudEvent("4", ``)+`]`, apitest.IsBatch).Check(t, 400, "events[1].id: is also the id of events[0]")
	ts.Do("POST", "/v1/streams/a/events", `[`+apitest.CloudEvent("4", ``)+`,`+apitest.CloudEvent("5", `,"subject":""`)+`]`, apitest.IsBatch).Check(t, 400, "events[1].subject: must not be empty")
	ts.Do("POST", "/v1/streams/a/events", `[`+apitest.CloudEvent("4", ``)+`,`+apitest.CloudEvent("5", `,"x":"`+strings.Repeat("x", cloudevent.MaxAttribute+1)+`"`)+`]`, apitest.IsBatch).Check(t, 413, "events[1].x: ")
	if ts.Store.Count() != before {
		t.Errorf("%d events were written", ts.Store.Count()-before)
	}
	// The same ID with another source or stream is a different event.
	ts.Do("POST", "/v1/streams/a/events", strings.Replace(apitest.CloudEvent("1", ``), "/shop", "/store", 1), apitest.IsCloudEvent).Check(t, 201)
	ts.Do("POST", "/v1/streams/b/events", apitest.CloudEvent("1", ``), apitest.IsCloudEvent).Check(t, 201)
}

// An empty batch is valid, and only evaluates its conditions.
func TestCloudEvent_EmptyBatch(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("1", ``), apitest.IsCloudEvent).Check(t, 201)
	for _, c := range []struct {
		stream string
		status int
		header string
	}{
		{"a", 204, "X: none"}, {"none", 204, "X: none"},
		{"a", 204, `If-Match: "1"`}, {"a", 412, `If-Match: "2"`},
		{"a", 204, "If-Match: *"}, {"none", 412, "If-Match: *"},
		{"none", 204, "If-None-Match: *"}, {"a", 412, "If-None-Match: *"},
	} {
		a := ts.Do("POST", "/v1/streams/"+c.stream+"/events", ` [ ] `, apitest.IsBatch, c.header)
		a.Check(t, c.status)
		a.CheckHeader(t, "Cairn-Position", "2")
	}
	if n := ts.Store.Count(); n != 2 {
		t.Errorf("the log has %d events", n)
	}
	ts.Post("/v1/streams/a/events", `[]`).Check(t, 400, "at least one")
}

// An event is deduplicated across content modes, whichever mode is used first.
func TestCloudEvent_Modes(t *testing.T) {
	const json, text = "Content-Type: application/json; charset=utf-8", "Content-Type: text/plain;charset=UTF-8"
	binary := []string{"ce-specversion: 1.0", "ce-id: 7", "ce-source: /shop", "ce-type: OrderPlaced"}
	for _, c := range []struct {
		name, structured string
		headers          []string
		body             string
		same             bool
	}{
		{"no type of JSON", `,"data":{"n":1}`, []string{json}, `{"n": 1}`, true},
		{"no type at all", `,"data":{"n":1}`, nil, `{"n": 1}`, true},
		{"its type", `,"datacontenttype":"application/json","data":"x"`, []string{json}, `"x"`, true},
		{"another type", `,"datacontenttype":"application/vnd.x+json","data":"x"`, []string{json}, `"x"`, false},
		{"other JSON", `,"data":{"n":1}`, []string{json}, `{"n":2}`, false},
		{"numbers and booleans", `,"count":-3,"flag":true,"data":1`, []string{json, "ce-count: -3", "ce-flag: true"}, `1`, true},
		{"another number", `,"count":3,"data":1`, []string{json, "ce-count: 4"}, `1`, false},
		{"one more", `,"data":1`, []string{json, "ce-count: 4"}, `1`, false},
		{"times", `,"time":"2026-01-31T10:30:00.50+01:00"`, []string{"ce-time: 2026-01-31T09:30:00.5Z"}, ``, true},
		{"a time in small letters", `,"time":"2026-01-31t09:30:00z"`, []string{"ce-time: 2026-01-31T09:30:00Z"}, ``, true},
		{"another time", `,"time":"2026-01-31T10:30:00Z"`, []string{"ce-time: 2026-01-31T09:30:00Z"}, ``, false},
		{"text", `,"datacontenttype":"text/plain","data":"h\u00e4"`, []string{text}, "hä", true},
		{"other text", `,"datacontenttype":"text/plain","data":"ha"`, []string{text}, "hä", false},
		{"no text", `,"datacontenttype":"text/plain","data":""`, []string{text}, "", true},
		{"bytes of no type", `,"data_base64":"AAEC"`, nil, "\x00\x01\x02", true},
		{"no data", `,"subject":"x"`, []string{json, "ce-subject: x"}, "", true},
		{"no data, and null", `,"data":null`, []string{json}, "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			status, part := 200, `"duplicate":true`
			if !c.same {
				status, part = 409, "id-reused"
			}
			const path = "/v1/streams/a/events"
			headers := append(slices.Clone(binary), c.headers...)
			ts := apitest.Serve(t, apitest.NewNode())
			ts.Do("POST", path, apitest.CloudEvent("7", c.structured), apitest.IsCloudEvent).Check(t, 201)
			ts.Do("POST", path, c.body, headers...).Check(t, status, part)
			ts = apitest.Serve(t, apitest.NewNode())
			ts.Do("POST", path, c.body, headers...).Check(t, 201)
			ts.Do("POST", path, apitest.CloudEvent("7", c.structured), apitest.IsCloudEvent).Check(t, status, part)
			ts.Do("POST", path, ts.Get("/v1/events/2", apitest.AsksOne).Body, apitest.IsCloudEvent).Check(t, 200, `"duplicate":true`)
			ts.Do("POST", path, `[`+apitest.CloudEvent("7", c.structured)+`,`+apitest.CloudEvent("8", ``)+`]`, apitest.IsBatch).Check(t, 409, "id-reused")
		})
	}
}

// A retry matches an event without a content type that an earlier release stored as opaque bytes.
func TestCloudEvent_StoredAsBytes(t *testing.T) {
	store := apitest.NewNode()
	store.AddEvents(event.Event{Stream: "a", Type: "OrderPlaced", ID: cloudevent.ID("/shop", "7"), IDChosen: true,
		ContentType: cloudevent.OpaqueContent, Data: []byte(`{"n": 1}`), Meta: []byte(`{"cloudevent":{"id":"7","source":"/shop"}}`)})
	ts := apitest.Serve(t, store)
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("7", `,"data_base64":"eyJuIjogMX0="`), apitest.IsCloudEvent).Check(t, 200, `"duplicate":true`)
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("7", `,"data":{"n":2}`), apitest.IsCloudEvent).Check(t, 409)
	ts.Get("/v1/events/2", apitest.AsksOne).Check(t, 200, `"datacontenttype":"application/octet-stream"`, `"data_base64":"eyJuIjogMX0="`)
}

func TestCloudEvent_Rejects(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	long := func(n int) string { return strings.Repeat("x", n) }
	for _, c := range []struct {
		body   string
		status int
		part   string
	}{
		{`{"id":"1","source":"/s","type":"T"}`, 400, "specversion: is missing"},
		{`{"specversion":"0.3","id":"1","source":"/s","type":"T","schemaurl":"x"}`, 400, "specversion: must be"},
		{`{"specversion":1.0,"id":"1","source":"/s","type":"T"}`, 400, "specversion: must be an integer"},
		{`{"specversion":"1.0","source":"/s","type":"T"}`, 400, "id: is missing"},
		{`{"specversion":"1.0","id":null,"source":"/s","type":"T"}`, 400, "id: is missing"},
		{`{"specversion":"1.0","id":"1","type":"T"}`, 400, "source: is missing"},
		{`{"specversion":"1.0","id":"1","source":"/s"}`, 400, "type: is missing"},
		{`{"specversion":"1.0","id":"","source":"/s","type":"T"}`, 400, "id: must not be empty"},
		{`{"specversion":"1.0","id":7,"source":"/s","type":"T"}`, 400, "id: must be a string"},
		{`{"specversion":"1.0","id":"7","source":"%zz","type":"T"}`, 400, "source: must be a URI-reference"},
		{`{"specversion":"1.0","id":"7","source":"/s","type":"` + long(event.MaxType+1) + `"}`, 413, "type: "},
		{apitest.CloudEvent("1", `,"time":"yesterday"`), 400, "time: must be a time"},
		{apitest.CloudEvent("1", `,"time":"2026-01-31T9:30:00Z"`), 400, "time: must be a time"},
		{apitest.CloudEvent("1", `,"dataschema":"x"`), 400, "dataschema: must be a URI"},
		{apitest.CloudEvent("1", `,"datacontenttype":"json"`), 400, "datacontenttype: must be a media type"},
		{apitest.CloudEvent("1", `,"correlationid":5`), 400, "correlationid: must be a string"},
		{apitest.CloudEvent("1", `,"causationid":"`+long(event.MaxID+1)+`"`), 413, "causationid: "},
		{apitest.CloudEvent("1", `,"traceParent":"x"`), 400, "traceParent: is not a valid attribute name"},
		{apitest.CloudEvent("1", `,"trace_parent":null`), 400, "trace_parent: is not a valid attribute name"},
		{apitest.CloudEvent("1", `,"":"x"`), 400, "is not a valid attribute name"},
		{apitest.CloudEvent("1", `,"`+long(event.MaxMeta)+`":"x"`), 413, "attributes: "},
		{apitest.CloudEvent("1", `,"ext":{}`), 400, "ext: must be a string, a boolean or an integer"},
		{apitest.CloudEvent("1", `,"ext":1.5`), 400, "ext: must be an integer"},
		{apitest.CloudEvent("1", `,"ext":2147483648`), 400, "ext: must be an integer"},
		{apitest.CloudEvent("1", `,"ext":"a\u0007"`), 400, "ext: must not contain control"},
		{apitest.CloudEvent("1", `,"ext":"\uffff"`), 400, "ext: must not contain control"},
		{apitest.CloudEvent("1", `,"ext":"`+long(cloudevent.MaxAttribute+1)+`"`), 413, "ext: "},
		{apitest.CloudEvent("1", fmt.Sprintf(`,"a":%[1]q,"b":%[1]q,"c":%[1]q,"d":%[1]q`, long(cloudevent.MaxAttribute))), 413, "attributes: "},
		{apitest.CloudEvent("1", `,"ext":1,"ext":2`), 400, "body: "},
		{apitest.CloudEvent("1", `,"data":1,"data_base64":"AA=="`), 400, "data_base64: can't be combined"},
		{apitest.CloudEvent("1", `,"data_base64":"AA==","data":null`), 400, "data_base64: can't be combined"},
		{apitest.CloudEvent("1", `,"data_base64":"A"`), 400, "data_base64: must be base64"},
		{apitest.CloudEvent("1", `,"datacontenttype":"application/json","data_base64":"eyJhIjox"`), 400, "data: is not the JSON"},
		{apitest.CloudEvent("1", `,"datacontenttype":"text/plain","data":5`), 400, "data: must be a string"},
		{apitest.CloudEvent("1", `,"data":"`+long(event.MaxData)+`"`), 413, "data: "},
		{apitest.CloudEvent("1", ``) + `x`, 400, "body: "},
		{`[]`, 400, "body: must be a JSON object"},
		{``, 400, "body: "},
	} {
		a := ts.Do("POST", "/v1/streams/a/events", c.body, apitest.IsCloudEvent)
		a.Check(t, c.status, c.part)
	}
	binary := func(more ...string) []string {
		h := []string{"ce-specversion: 1.0", "ce-id: 1", "ce-source: /s", "ce-type: T"}
		return slices.DeleteFunc(append(h, more...), func(s string) bool { return slices.Contains(more, "no "+s) || strings.HasPrefix(s, "no ") })
	}
	for _, c := range []struct {
		headers []string
		body    string
		status  int
		part    string
	}{
		{binary("no ce-specversion: 1.0", apitest.IsJSON), `1`, 400, "specversion: is missing"},
		{binary("no ce-id: 1", apitest.IsJSON), `1`, 400, "id: is missing"},
		{binary("ce-id: 2"), `1`, 400, "id: must appear only once"},
		{binary("ce-datacontenttype: a/b"), `1`, 400, "datacontenttype: is the header Content-Type"},
		{binary("ce-data: x"), `1`, 400, "data: is not a valid attribute name"},
		{binary("ce-a-b: x"), `1`, 400, "a-b: is not a valid attribute name"},
		{binary("ce-subject: "), `1`, 400, "subject: must not be empty"},
		{binary("ce-subject: %C0%A0"), `1`, 400, "subject: must be UTF-8"},
		{binary("ce-subject: %00"), `1`, 400, "subject: must not contain control"},
		{binary(apitest.IsJSON), `{"a":1,"a":2}`, 400, "data: is not the JSON"},
		{binary(apitest.IsJSON), strings.Repeat("[", event.MaxDepth) + strings.Repeat("]", event.MaxDepth), 400, "data: is nested deeper"},
		{binary("Content-Type: nonsense"), `1`, 400, "datacontenttype: must be a media type"},
		{binary("Content-Type: a/b", "Content-Type: a/c"), `1`, 400, "datacontenttype: "},
		{binary(apitest.IsJSON, "Content-Encoding: gzip"), `1`, 415, "Content-Encoding"},
		{[]string{"Content-Type: application/cloudevents+avro"}, `1`, 415, "application/cloudevents-batch+json"},
		{binary("Content-Type: application/cloudevents+avro"), `1`, 415, "Content-Type"},
	} {
		ts.Do("POST", "/v1/streams/a/events", c.body, c.headers...).Check(t, c.status, c.part)
	}
	ts.Do("POST", "/v1/append", apitest.CloudEvent("1", ``), apitest.IsCloudEvent).Check(t, 415)
	if n := ts.Store.Count(); n != 1 {
		t.Errorf("%d events were written", n-1)
	}
}

// Native events can also be read as CloudEvents.
func TestCloudEvent_Native(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/streams/a%2Fb%20%C3%BC/events", `[{"type":"T","id":"mine","data":{"a":1},"tags":["x"],"correlation_id":"c","causation_id":"d","meta":{"actor":"z"}},`+
		`{"type":"T","id":"two","content_type":"image/png","data_base64":"AAEC"},{"type":"T","id":"three"}]`).Check(t, 201)
	out := ts.Get("/v1/streams/a%2Fb%20%C3%BC/events", apitest.AsksBatch)
	out.Check(t, 200)
	out.CheckHeader(t, "Content-Type", "application/cloudevents-batch+json", "ETag", `"3"`, "Cairn-Position", "4", "Link", "")
	const common = `"specversion":"1.0","source":"/streams/a%2Fb%20%C3%BC","type":"T","time":"2027-01-15T08:00:00.000000000Z"`
	sameJSON(t, out.Body, `[{`+common+`,"id":"mine","datacontenttype":"application/json","correlationid":"c","causationid":"d","cairnposition":"2","cairnversion":"1","data":{"a":1}},`+
		`{`+common+`,"id":"two","datacontenttype":"image/png","cairnposition":"3","cairnversion":"2","data_base64":"AAEC"},`+
		`{`+common+`,"id":"three","datacontenttype":"application/json","cairnposition":"4","cairnversion":"3","data":null}]`)
}

// Client-written metadata supplies CloudEvent attributes only if a real CloudEvent could have produced it.
func TestCloudEvent_ForeignMeta(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	id := cloudevent.ID("/s", "1")
	for i, c := range []struct {
		id, meta string
		believed bool
	}{
		{id, `{"cloudevent":{"id":"1","source":"/s","more":true},"actor":"x"}`, true},
		{"other", `{"cloudevent":{"id":"1","source":"/s"}}`, false},
		{id, `{"cloudevent":{"id":"1"}}`, false},
		{id, `{"cloudevent":"id"}`, false},
		{id, `{"x":{"cloudevent":{"id":"1","source":"/s"}}}`, false},
		{id, `{"cloudevent":{"id":"1","source":"/s","cairnposition":"5"}}`, false},
		{id, `{"cloudevent":{"id":"1","source":"/s","type":"U"}}`, false},
		{id, `{"cloudevent":{"id":"1","source":"/s","data":5}}`, false},
		{id, `{"cloudevent":{"id":"1","source":"/s","EXT":"a"}}`, false},
		{id, `{"cloudevent":{"id":"1","source":"/s","time":"noon"}}`, false},
		{id, `{"cloudevent":{"id":"1","source":"/s","datacontenttype":"image/png"}}`, false},
	} {
		stream := fmt.Sprintf("/v1/streams/s%d/events", i)
		ts.Post(stream, `{"type":"T","id":"`+c.id+`","meta":`+c.meta+`}`).Check(t, 201)
		source := fmt.Sprintf(`"source":"/streams/s%d"`, i)
		if c.believed {
			source = `"source":"/s"`
		}
		ts.Get(stream+"/1", apitest.AsksOne).Check(t, 200, source, `"type":"T"`, fmt.Sprintf(`"cairnposition":"%d"`, i+2))
	}
}

func TestCloudEvent_Pages(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	path, ids := "/v1/events?limit=7", []string{}
	for path != "" {
		a := ts.Get(path, apitest.AsksBatch)
		a.Check(t, 200)
		a.CheckHeader(t, "ETag", "", "Cairn-Position", fmt.Sprint(ts.Store.Count()))
		var batch []struct{ CairnPosition string }
		if err := json.Unmarshal([]byte(a.Body), &batch); err != nil {
			t.Fatalf("%v: %s", err, a.Body)
		}
		for _, e := range batch {
			ids = append(ids, e.CairnPosition)
		}
		link := a.Header.Get("Link")
		path = strings.TrimSuffix(strings.TrimPrefix(link, "<"), `>; rel="next"`)
		if (path == "") != (link == "") || len(batch) > 7 {
			t.Fatalf("%d events, Link %q", len(batch), link)
		}
	}
	if len(ids) != ts.Store.Count() || ids[0] != "1" || ids[len(ids)-1] != fmt.Sprint(len(ids)) {
		t.Errorf("read %v of %d", ids, ts.Store.Count())
	}
	ts.Get("/v1/events?after=61", apitest.AsksBatch).Check(t, 200, "[]")
	ts.Get("/v1/streams/none/events", apitest.AsksBatch).Check(t, 404)
	ts.Get("/v1/events?follow=true", apitest.AsksBatch).Check(t, 400, "follow: ")
	ts.Do("POST", "/v1/query", `{"query":{"items":[{"types":["T1"]}]},"limit":2}`, apitest.IsJSON, apitest.AsksBatch).Check(t, 200, `[{"specversion"`)
	for _, accept := range []string{apitest.AsksOne, "Accept: text/html, application/json", "Accept: application/cloudevents-batch+json;q=0"} {
		ts.Get("/v1/events?limit=1", accept).CheckHeader(t, "Content-Type", "application/json")
	}
	ts.Get("/v1/events/2", apitest.AsksBatch).CheckHeader(t, "Content-Type", "application/json")
}

// A batch above the chunking threshold is still sent in one piece, with its paging headers.
func TestCloudEvent_LargePage(t *testing.T) {
	store := apitest.NewNode()
	for range 12 {
		store.AddEvents(event.Event{Stream: "a", Type: "T", ID: "i", Data: []byte(`"` + strings.Repeat("x", 500_000) + `"`)})
	}
	ts := apitest.Serve(t, store)
	a := ts.Get("/v1/streams/a/events", apitest.AsksBatch)
	a.Check(t, 200)
	var batch []json.RawMessage
	if err := json.Unmarshal([]byte(a.Body), &batch); err != nil || len(batch) < 2 || len(batch) > 9 {
		t.Fatalf("%d events (%v)", len(batch), err)
	}
	if link := a.Header.Get("Link"); !strings.Contains(link, fmt.Sprintf("from=%d", len(batch)+1)) {
		t.Errorf("Link is %q after %d events", link, len(batch))
	}
	small := apitest.Serve(t, store, func(o *httpapi.Options) { o.MaxHeldBytes = 4 * request.MaxBody })
	held := small.RequestNode().BudgetOf(0).NewBuffer()
	if err := held.Grow(4*request.MaxBody - 1<<20); err != nil {
		t.Fatal(err)
	}
	small.Get("/v1/streams/a/events", apitest.AsksBatch).Check(t, http.StatusServiceUnavailable, "overloaded")
	held.Release()
}

// A native event that is read as a CloudEvent and resent to its stream is a duplicate, although a CloudEvent would get a different ID.
func TestCloudEvent_ResendIsDuplicate(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const path = "/v1/streams/a%2Fb/events"
	ts.Post(path, `{"type":"T","id":"n","tags":["x"],"correlation_id":"c","meta":{"by":"me"},"data":{"n":1}}`).Check(t, 201)
	ts.Post(path, `{"type":"T","id":"bytes","content_type":"text/plain","data_base64":"aGk="}`).Check(t, 201)
	read := ts.Get("/v1/events/2", apitest.AsksOne).Body
	for body, media := range map[string]string{read: apitest.IsCloudEvent, "[" + read + "]": apitest.IsBatch, ts.Get("/v1/events/3", apitest.AsksOne).Body: apitest.IsCloudEvent} {
		ts.Do("POST", path, body, media).Check(t, 200, `"duplicate":true`)
	}
	ts.Do("POST", path, `{"n":1}`, "Ce-Specversion: 1.0", "Ce-Id: n", "Ce-Source: /streams/a%252Fb", "Ce-Type: T", "Ce-Correlationid: c",
		"Ce-Time: "+event.FormatTime(ts.Store.All()[1].Time), apitest.IsJSON).Check(t, 200, `"duplicate":true`)
	for _, change := range [][2]string{{`"n":1`, `"n":2`}, {`"type":"T"`, `"type":"U"`}, {`"correlationid":"c"`, `"correlationid":"d"`}, {`"source"`, `"subject":"s","source"`}} {
		ts.Do("POST", path, strings.Replace(read, change[0], change[1], 1), apitest.IsCloudEvent).Check(t, 409, "id-reused")
	}
	ts.Do("POST", path, strings.Replace(read, `"id":"n"`, `"id":"m"`, 1), apitest.IsCloudEvent).Check(t, 201)            // as if from another store
	ts.Do("POST", "/v1/streams/b/events", read, apitest.IsCloudEvent).Check(t, 201)                                      // another stream, so a new event
	ts.Do("POST", path, ts.Get("/v1/events/4", apitest.AsksOne).Body, apitest.IsCloudEvent).Check(t, 200, `"duplicate"`) // an event that was appended as a CloudEvent
}

// An erased CloudEvent that is copied to another stream is stored as erased. In its own stream, it is a duplicate.
func TestCloudEvent_Erased(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("POST", "/v1/streams/a/events", apitest.CloudEvent("7", `,"data":{"n":1}`), apitest.IsCloudEvent).Check(t, 201)
	ts.Post("/v1/erasures", `{"stream":"a","reason":"r"}`).Check(t, 202)
	read := ts.Get("/v1/events/2", apitest.AsksOne)
	read.Check(t, 200, `"cairnerased":true`)
	ts.Do("POST", "/v1/streams/a/events", read.Body, apitest.IsCloudEvent).Check(t, 200, `"duplicate":true,"erased":true`)
	copied := ts.Do("POST", "/v1/streams/b/events", read.Body, apitest.IsCloudEvent)
	copied.Check(t, 201, `"duplicate":false`)
	ts.Do("POST", "/v1/streams/b/events", read.Body, apitest.IsCloudEvent).Check(t, 200, `"duplicate":true,"erased":true`)
	ts.Get(copied.Header.Get("Location")).Check(t, 200, `"data":null,"erased":true`)
	ts.Get(copied.Header.Get("Location"), apitest.AsksOne).Check(t, 200, `"cairnerased":true`)
	ts.Do("POST", "/v1/streams/b/events", apitest.CloudEvent("8", `,"cairnerased":true,"data":1`), apitest.IsCloudEvent).Check(t, 400, "erased")
}
