package projections_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// readBy makes the server upcast events with u.
func readBy(ts *apitest.Server, u request.Upcasts) { ts.Forms.Store(&u) }

// fakeUpcasts converts types that start with "Old" to schema 2: it wraps the data in an object, pads it by grow bytes, and
// renames OldName to NewName. It fails for data that contains "bad".
type fakeUpcasts struct{ grow int }

func (fakeUpcasts) NeedsUpcast(typ string, schema uint32) bool {
	return strings.HasPrefix(typ, "Old") && schema < 2
}

func (u fakeUpcasts) Upcast(e *event.Event, to uint32) error {
	switch {
	case to != 0:
		panic("a read asks for the newest")
	case strings.Contains(string(e.Data), "bad"):
		return errors.New(`it is "bad"`)
	}
	e.Data = fmt.Appendf(nil, `{"was":%s,"more":"%s"}`, e.Data, strings.Repeat("x", u.grow))
	e.Schema = 2
	if e.Type == "OldName" {
		e.Type = "NewName"
	}
	return nil
}

func TestRegisterSchema(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(3))
	path := "/v1/types/Order%2FPlaced/schemas/1"
	a := ts.Do("PUT", path, apitest.Registration, apitest.IsJSON)
	a.Check(t, 201, `{"type":"Order/Placed","number":1,"created":true}`)
	if a.Header.Get("Location") != path || a.Header.Get("Cairn-Position") == "" || a.Header.Get("Cairn-Leader") == "" {
		t.Errorf("header %v", a.Header)
	}
	ts.Do("PUT", path, apitest.Registration, apitest.IsJSON).Check(t, 200, `{"type":"Order/Placed","number":1,"created":false}`)
	ts.Get(path).Check(t, 200, apitest.Registration)
	const renamed = `{"schema":{},"upcast":"{'n': data}","renamed":"NewA","examples":[{"old":1,"new":{"n":1}}]}`
	ts.Do("PUT", "/v1/types/A/schemas/1", renamed, apitest.IsJSON).Check(t, 201)
	ts.Get("/v1/types").Check(t, 200, `{"types":[{"type":"A","newest":1,"schemas":[1],"renamed":"NewA","names":["A","NewA"],"read_as":"NewA"},{"type":"Order/Placed","newest":1,"schemas":[1]}]}`)
	for _, c := range []struct {
		name, method, path, body string
		header                   string
		status                   int
		want                     []string
	}{
		{"another of that number", "PUT", path, `{"schema":{}}`, apitest.IsJSON, 409, []string{"schema-conflict", `"newest":1`}},
		{"a bad one", "PUT", "/v1/types/B/schemas/1", strings.Replace(renamed, "data}", "data +}", 1), apitest.IsJSON, 422, []string{"bad-definition", `"path":"upcast"`, `"line":1`}},
		{"unknown number", "GET", "/v1/types/A/schemas/2", "", "", 404, []string{`there is no schema 2 of type \"A\"`}},
		{"number 0", "GET", "/v1/types/A/schemas/0", "", "", 400, []string{"number: must be a whole number, 1 or more"}},
		{"large number", "PUT", "/v1/types/A/schemas/4294967296", apitest.Registration, apitest.IsJSON, 400, []string{"number: must be at most"}},
		{"no such type", "GET", "/v1/types/%00/schemas/1", "", "", 400, []string{"type: must not contain control characters"}},
		{"long type", "GET", "/v1/types/" + strings.Repeat("x", 257) + "/schemas/1", "", "", 413, []string{"type: 257 is over the limit of 256"}},
		{"another content type", "PUT", path, apitest.Registration, "Content-Type: text/plain", 415, nil},
		{"long body", "PUT", path, strings.Repeat(" ", 512<<10+1), apitest.IsJSON, 413, nil},
		{"parameter", "PUT", path + "?force=true", apitest.Registration, apitest.IsJSON, 400, []string{"is not a parameter"}},
		{"method", "DELETE", path, "", "", 405, []string{"PUT, GET"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var headers []string
			if c.header != "" {
				headers = append(headers, c.header)
			}
			ts.Do(c.method, c.path, c.body, headers...).Check(t, c.status, c.want...)
		})
	}
	next := strings.Replace(path, "schemas/1", "schemas/2", 1)
	const second = `{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`
	ts.Store.Set(func() { ts.Store.Undefined = errors.New("connection lost") })
	ts.Do("PUT", next, second, apitest.IsJSON).Check(t, 504, "outcome-unknown")
	ts.Store.Set(func() { ts.Store.Undefined = cluster.ErrNoLeader })
	ts.Do("PUT", next, second, apitest.IsJSON).Check(t, 503, "no-leader")
}

// The request returns while the schema is still waiting for projections to be rebuilt.
func TestRegisterSchema_Pending(t *testing.T) {
	ts := apitest.ServeProjections(t)
	ts.Store.Paused.Store(true)
	const body = `{"schema":{},"upcast":"{'n': 1}","examples":[{"old":1,"new":{"n":1}}]}`
	ts.Do("PUT", "/v1/types/T0/schemas/1", body, apitest.IsJSON).Check(t, 202, `{"type":"T0","number":1,"created":true,"pending":true,"release":64}`)
	ts.Get("/v1/types").Check(t, 200, `{"types":[{"type":"T0","newest":0,"schemas":[],"pending":1}]}`)
}

func TestListTypes_None(t *testing.T) {
	apitest.Serve(t, apitest.Filled(3)).Get("/v1/types").Check(t, 200, `{"types":[]}`)
}

// old returns a server with five events at positions 2 to 6: one to rename, one whose upcast fails, one of another type, one
// in the newest version, and an image.
func old(t *testing.T) *apitest.Server {
	store := apitest.NewNode()
	store.AddEvents(event.Event{Stream: "s", Type: "OldName", ID: "1", Schema: 1, Data: []byte(`1`)},
		event.Event{Stream: "s", Type: "OldOne", ID: "2", Data: []byte(`"bad"`)},
		event.Event{Stream: "s", Type: "T", ID: "3", Schema: 1, Data: []byte(`3`)},
		event.Event{Stream: "s", Type: "OldOne", ID: "4", Schema: 2, Data: []byte(`4`)})
	ts := apitest.Serve(t, store)
	readBy(ts, fakeUpcasts{})
	return ts
}

func line(f *apitest.Tail) string {
	f.T.Helper()
	if !f.Lines.Scan() {
		f.T.Fatalf("the follower ended: %v", f.Lines.Err())
	}
	return f.Lines.Text()
}

// readOld reads the events that the function old created, through every read route.
func readOld(ts *apitest.Server, raw string) map[string]string {
	got := map[string]string{}
	for name, path := range map[string]string{"page": "/v1/events?after=1", "stream": "/v1/streams/s/events?from=1"} {
		got[name] = ts.Get(path + "&raw=" + raw).Body
		got[name+" lines"] = ts.Get(path+"&raw="+raw, "Accept: application/x-ndjson").Body
	}
	got["query"] = ts.Post("/v1/query?raw="+raw, `{"query":{}}`).Body
	for i := 2; i <= 5; i++ {
		got["positions"] += ts.Get(fmt.Sprintf("/v1/events/%d?raw=%s", i, raw)).Body
		got["versions"] += ts.Get(fmt.Sprintf("/v1/streams/s/events/%d?raw=%s", i-1, raw)).Body
	}
	return got
}

func TestUpcastOfReads(t *testing.T) {
	ts := old(t)
	newest := []string{`"type":"NewName","schema":2,"data":{"was":1,"more":""}`, `"type":"OldOne","data":"bad","upcast_error":"it is \"bad\""`,
		`"type":"T","schema":1,"data":3}`, `"type":"OldOne","schema":2,"data":4}`}
	asStored := []string{`"type":"OldName","schema":1,"data":1}`, `"type":"OldOne","data":"bad"}`, newest[2], newest[3]}
	expect := func(raw string, want []string) {
		t.Helper()
		for name, got := range readOld(ts, raw) {
			for _, w := range want {
				if !strings.Contains(got, w) {
					t.Errorf("raw=%s, %s: %s lacks %s", raw, name, got, w)
				}
			}
		}
	}
	expect("false", newest)
	expect("true", asStored)
	readBy(ts, nil)
	expect("false", asStored)
	ts.Get("/v1/events?raw=yes").Check(t, 400, "raw: must be false or true")
	ts.Get("/v1/streams/s/events?limit=1&raw=true").Check(t, 200, "raw=true") // the next URL keeps the parameter
}

func TestUpcastOfSubscriptions(t *testing.T) {
	ts := old(t)
	newest := ts.Follow(ts.HTTP1, "/v1/events?after=1&follow=true")
	stored := ts.Follow(ts.HTTP1, "/v1/events?after=1&follow=true&raw=true")
	events := ts.Follow(ts.HTTP1, "/v1/streams/s/events", apitest.AsEventStream)
	followers := []struct {
		name          string
		next          func() string
		history, live []string
	}{
		{"lines", func() string { return line(newest) }, []string{`"NewName"`, `"upcast_error"`, `"T"`, `"data":4`, "caught_up"}, []string{`"was":5`, `"data":6`}},
		{"raw", func() string { return line(stored) }, []string{`"OldName"`, `"data":"bad"}`, `"T"`, `"data":4`, "caught_up"}, []string{`"data":5`, `"data":6`}},
		{"events", events.Message, []string{`"NewName"`, `"upcast_error"`, `"T"`, `"data":4`, "caught_up"}, []string{`"was":5`, `"data":6`}},
	}
	expect := func(name string, next func() string, wanted []string) {
		t.Helper()
		for _, want := range wanted {
			if got := next(); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
	for _, f := range followers {
		expect(f.name, f.next, f.history)
	}
	ts.Store.AddEvents(event.Event{Stream: "s", Type: "OldName", ID: "5", Schema: 1, Data: []byte(`5`)},
		event.Event{Stream: "s", Type: "OldName", ID: "6", Schema: 2, Data: []byte(`6`)})
	for _, f := range followers {
		expect(f.name, f.next, f.live)
	}
}

// A live subscription uses a schema that is registered after it started.
func TestUpcastOfSubscriptions_Registered(t *testing.T) {
	ts := old(t)
	readBy(ts, nil)
	f := ts.Follow(ts.HTTP1, "/v1/events?after=4&follow=true")
	for _, want := range []string{`"data":4`, "caught_up"} {
		if got := line(f); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	for _, want := range []string{`"data":5`, `"was":6`} {
		ts.Store.AddEvents(event.Event{Stream: "s", Type: "OldName", ID: want, Schema: 1, Data: []byte(want[len(want)-1:])})
		if got := line(f); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
		readBy(ts, fakeUpcasts{})
	}
}

func TestUpcastOfCloudEvents(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	readBy(ts, fakeUpcasts{})
	ts.Do("POST", "/v1/streams/s/events", strings.ReplaceAll(apitest.CloudEvent("1", `,"dataschema":"urn:v1","subject":"x"`), `"type":"OrderPlaced"`, `"type":"OldName"`), apitest.IsCloudEvent).Check(t, 201)
	store.AddEvents(event.Event{Stream: "s", Type: "OldOne", ID: "2", Data: []byte(`"bad"`)})
	one := ts.Get("/v1/events/2", apitest.AsksOne)
	one.Check(t, 200, `"type":"NewName"`, `"subject":"x"`, `"data":{"was":null,"more":""}`)
	if strings.Contains(one.Body, "dataschema") {
		t.Errorf("the schema of the stored data is told of other data: %s", one.Body)
	}
	ts.Get("/v1/events/2?raw=true", apitest.AsksOne).Check(t, 200, `"type":"OldName"`, `"dataschema":"urn:v1"`)
	ts.Get("/v1/events?after=1", apitest.AsksBatch).Check(t, 200, `"type":"NewName"`, `"cairnupcasterror":"it is \"bad\""`, `"data":"bad"`)
	// The upcast error attribute is accepted in an append, but not stored.
	ts.Do("POST", "/v1/streams/s/events", apitest.CloudEvent("3", `,"cairnupcasterror":"gone"`), apitest.IsCloudEvent).Check(t, 201)
	if got := ts.Get("/v1/events/4", apitest.AsksOne).Body; strings.Contains(got, "gone") {
		t.Errorf("an error of another log is kept: %s", got)
	}
}

// Buffers and page limits must allow for an upcast that makes events much larger.
func TestUpcast_Grows(t *testing.T) {
	store := apitest.NewNode()
	for i := range 40 {
		store.AddEvents(event.Event{Stream: "s", Type: "OldOne", ID: fmt.Sprint(i), Data: []byte(`1`)})
	}
	ts := apitest.Serve(t, store)
	readBy(ts, fakeUpcasts{grow: 150 << 10})
	for _, path := range []string{"/v1/events?after=1", "/v1/streams/s/events"} {
		page := ts.Get(path)
		if page.Check(t, 200, `"next":`); len(page.Body) < request.PageBytes/2 || len(page.Body) > request.PageBytes+1<<20 {
			t.Errorf("a page has %d bytes", len(page.Body))
		}
		lines := ts.Get(path, "Accept: application/x-ndjson")
		if n := strings.Count(lines.Body, `"was":1`); lines.Status != 200 || n != 40 {
			t.Errorf("%d events in lines", n)
		}
	}
	f := ts.Follow(ts.HTTP1, "/v1/events?after=1&follow=true")
	for i := range 40 {
		if got := line(f); !strings.Contains(got, `"was":1`) {
			t.Fatalf("line %d: %.100s", i, got)
		}
	}
	if got := line(f); !strings.Contains(got, "caught_up") {
		t.Fatalf("got %.100s", got)
	}
	var live []event.Event
	for i := range 40 {
		live = append(live, event.Event{Stream: "s", Type: "OldOne", ID: fmt.Sprint("live", i), Data: fmt.Append(nil, i)})
	}
	store.AddEvents(live...)
	for i := range 40 {
		if got, want := line(f), fmt.Sprintf(`"was":%d,`, i); !strings.Contains(got, want) {
			t.Fatalf("live line %d: %.100s", i, got)
		}
	}
}

// stuckUpcasts blocks on events of type OldStuck until letGo is closed.
type stuckUpcasts struct {
	fakeUpcasts
	begun chan struct{}
	letGo chan struct{}
}

func (u stuckUpcasts) Upcast(e *event.Event, to uint32) error {
	if e.Type == "OldStuck" {
		u.begun <- struct{}{}
		<-u.letGo
	}
	return u.fakeUpcasts.Upcast(e, to)
}

// A slow upcast for one subscriber does not block the others.
func TestUpcastOfSubscriptions_SlowOneStopsNoOther(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(1))
	upcasts := stuckUpcasts{begun: make(chan struct{}), letGo: make(chan struct{})}
	readBy(ts, upcasts)
	stuck := ts.Follow(ts.HTTP1, "/v1/streams/stuck/events?follow=true")
	other := ts.Follow(ts.HTTP1, "/v1/streams/other/events?follow=true")
	for _, f := range []*apitest.Tail{stuck, other} {
		if got := line(f); !strings.Contains(got, "caught_up") {
			t.Fatal(got)
		}
	}
	ts.Store.AddEvents(event.Event{Stream: "stuck", Type: "OldStuck", ID: "1", Data: []byte(`1`)})
	<-upcasts.begun
	for i := range 3 {
		ts.Store.AddEvents(event.Event{Stream: "other", Type: "T", ID: fmt.Sprint(i), Data: fmt.Append(nil, i)})
		if got, want := line(other), fmt.Sprintf(`"data":%d`, i); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	close(upcasts.letGo)
	if got := line(stuck); !strings.Contains(got, `"was":1`) {
		t.Error(got)
	}
}
