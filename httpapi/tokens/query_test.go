package tokens_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// A caller that may read the streams named in a query can use that query in reads and in append conditions.
func TestAccess_NamedStreams(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	// After a rename, the query matches both type names but stays limited to its streams.
	ts.Do("PUT", "/v1/types/Placed/schemas/1", `{"schema":{},"upcast":"data","renamed":"Ordered","examples":[{"old":1,"new":1}]}`, apitest.IsJSON).Check(t, 201)
	for _, stream := range []string{"order-1", "order-2", "order", "secret-1"} {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: "T", Tags: []string{"x"}})
	}
	shop := ts.Token(t, "shop", event.Rights{Append: []string{"cart"}, Read: []string{"order-*", "note"}})
	one := ts.Token(t, "one", event.Rights{Append: []string{"cart"}, Read: []string{"order-2"}})
	ts.Require()
	const tagged = `"items":[{"tags":["x"]}]`
	for _, test := range []struct {
		who, query string
		found      int    // number of events; -1 if rejected
		says       string // substring of the rejection
	}{
		{shop, `{"category":"order",` + tagged + `}`, 3, ""},
		{shop, `{"category":"order"}`, 3, ""},
		{shop, `{"category":"order","streams":["order-2","secret-1"]}`, 1, ""},
		{shop, `{"streams":["order-2","order-1"],` + tagged + `}`, 2, ""},
		{shop, `{"streams":["note"]}`, 0, ""},
		{one, `{"streams":["order-2"],` + tagged + `}`, 1, ""},
		{one, `{"streams":["order-2","order-1"]}`, -1, `"right":"read order-1"`},
		{one, `{"category":"order"}`, -1, `"right":"read order-*"`},
		{one, `{` + tagged + `}`, -1, "must name a stream_prefix, a category or streams"},
		{shop, `{"category":"secret"}`, -1, `"right":"read secret-*"`},
		{shop, `{"category":""}`, -1, "query.category: must not be empty"},
		{shop, `{"streams":[]}`, -1, "query.streams: must not be empty"},
		{shop, `{"streams":["order-1",""]}`, -1, "query.streams[1]: must not be empty"},
		{shop, `{"category":"order-1"}`, -1, "such as order"},
		{shop, `{"streams":["$log"]}`, -1, "system streams"},
	} {
		a := ts.Post("/v1/query", `{"query":`+test.query+`}`, test.who)
		if test.found >= 0 && (a.Status != 200 || strings.Count(a.Body, `"position"`) != test.found) || test.found < 0 && (a.Status < 400 || !strings.Contains(a.Body, test.says)) {
			t.Errorf("query %s: %d %s", test.query, a.Status, a.Body)
		}
		a = ts.Post("/v1/append", `{"events":[{"stream":"cart","type":"T"}],"conditions":[{"query":`+test.query+`}]}`, test.who)
		switch {
		case test.found > 0 && (a.Status != 409 || !strings.Contains(a.Body, `"conflicting_type":"T"`)),
			test.found == 0 && a.Status != 201,
			test.found < 0 && (a.Status < 400 || !strings.Contains(a.Body, test.says)):
			t.Errorf("condition %s: %d %s", test.query, a.Status, a.Body)
		}
	}
}

// A worker may query the types that its groups deliver, including earlier events, but no other types.
func TestAccess_QueryOfWorkers(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for name, match := range map[string]string{"fulfil": `{"types":["A","B"]}`, "letters": `{"types":["C"],"category":"order"}`, "all": `{}`, "other": `{"types":["D"]}`} {
		ts.Do("PUT", "/v1/groups/"+name, `{"match":`+match+`}`, apitest.IsJSON).Check(t, 201)
	}
	for _, typ := range []string{"A", "B", "C", "D"} {
		ts.Store.AddEvents(event.Event{Stream: "order-1", Type: typ, Tags: []string{"order:1"}})
	}
	worker := ts.Token(t, "worker", event.Rights{Work: []string{"fulfil", "letters", "all"}})
	ts.Require()
	for items, found := range map[string]int{
		`{"types":["A","B"],"tags":["order:1"]}`: 2, `{"types":["A"]},{"types":["B"]}`: 2, `{"types":["A","C"]}`: -1, `{"types":["D"]}`: -1,
		`{"types":["A"]},{"tags":["order:1"]}`: -1, `{}`: -1,
	} {
		a := ts.Post("/v1/query", `{"query":{"items":[`+items+`]}}`, worker)
		if found >= 0 && (a.Status != 200 || strings.Count(a.Body, `"position"`) != found) || found < 0 && a.Status != 403 {
			t.Errorf("%s: %d %s", items, a.Status, a.Body)
		}
	}
	for _, empty := range []string{`{}`, `{"items":[]}`} {
		if a := ts.Post("/v1/query", `{"query":`+empty+`}`, worker); a.Status != 403 {
			t.Errorf("%s: %d", empty, a.Status)
		}
	}
}

// A subscription receives new events only from the streams named in its query.
func TestQuery_FollowsNamedStreams(t *testing.T) {
	for _, query := range []string{`{"category":"order"}`, `{"streams":["order-1","order-2"]}`, `{"category":"order","items":[{"types":["T"]}]}`} {
		ts := apitest.Serve(t, apitest.NewNode())
		req, err := http.NewRequest("POST", ts.URL+"/v1/query?follow=true", strings.NewReader(`{"query":`+query+`}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := ts.HTTP1.Do(req)
		if err != nil || resp.StatusCode != 200 {
			t.Fatalf("%s: %+v, %v", query, resp, err)
		}
		for _, stream := range []string{"order-1", "secret-1", "order-2", "last"} {
			ts.Store.AddEvents(event.Event{Stream: stream, Type: "T"})
		}
		var got strings.Builder
		piece := make([]byte, 4096)
		for !strings.Contains(got.String(), "order-2") {
			n, err := resp.Body.Read(piece)
			if got.Write(piece[:n]); err != nil && err != io.EOF {
				t.Fatalf("%s: %v after %s", query, err, &got)
			}
		}
		_ = resp.Body.Close()
		if text := got.String(); !strings.Contains(text, "order-1") || strings.Contains(text, "secret") {
			t.Errorf("%s: %s", query, text)
		}
	}
}

// An append condition that lists streams needs a newer cluster version, because older nodes could not decode it.
func TestCondition_NamedStreamsNeedVersion(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionNamedStreams - 1: 400, event.ClusterVersionNamedStreams: 201} {
		ts := apitest.Serve(t, apitest.NewNodeAt(version))
		ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}],"conditions":[{"query":{"category":"b"}}]}`).Check(t, want)
		ts.Post("/v1/query", `{"query":{"category":"a"}}`).Check(t, 200)
	}
}
