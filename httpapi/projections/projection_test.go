package projections_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
	"cairn/internal/testutil/sample"
)

func TestProjection_Define(t *testing.T) {
	ts := apitest.ServeProjections(t)
	const path = "/v1/projections/a.b-c_1"
	a := ts.Do("PUT", path, apitest.Counting, apitest.IsJSON)
	a.Check(t, http.StatusAccepted, `"generation":64,"state":"live"`)
	a.CheckHeader(t, "Location", path, "Cairn-Position", "65", "Cairn-Leader", "http://leader:7070", "Cairn-Log", apitest.LogID)
	ts.Do("PUT", path, apitest.Counting, apitest.IsJSON).Check(t, http.StatusOK, `"generation":64`)
	ts.Do("PUT", path, strings.Replace(apitest.Counting, "+ 1", "+ 2", 1), apitest.IsJSON).Check(t, http.StatusAccepted, `"generation":66`)
	ts.Get("/v1/projections").Check(t, http.StatusOK, `{"projections":[{"name":"a.b-c_1","generation":66,"state":"live","guarding":false,"since":67,"position":`,
		`"rows":{"failed":0},"engine":3,"definition":{`, `{"name":"counts"`, `"as_of":67}`)
	ts.Get(path).Check(t, http.StatusOK, `{"name":"a.b-c_1","generation":66,`)
	ts.Do("DELETE", path, "").Check(t, http.StatusNoContent)
	ts.Do("DELETE", path, "").Check(t, http.StatusNotFound, `"detail":"projection \"a.b-c_1\": no such projection`)
	ts.Get(path).Check(t, http.StatusNotFound)
	ts.Do("PUT", path, `{"when":{"T":"event.data +\n sum("}}`, apitest.IsJSON).Check(t, http.StatusUnprocessableEntity,
		`"type":"urn:cairn:error:bad-definition"`, `"detail":"when.T, line 2, column `, `"path":"when.T","line":2,"column":`)

	// The error distinguishes an unknown outcome from a request that was definitely not written.
	for _, method := range []string{"PUT", "DELETE"} {
		ts.Store.Set(func() { ts.Store.Undefined = errors.New("connection lost") })
		ts.Do(method, path, apitest.Counting, apitest.IsJSON).Check(t, http.StatusGatewayTimeout, `outcome-unknown`, `it is safe to retry`)
		ts.Store.Set(func() { ts.Store.Undefined = cluster.ErrNoLeader })
		ts.Do(method, path, apitest.Counting, apitest.IsJSON).Check(t, http.StatusServiceUnavailable, `no-leader`)
	}
}

func TestProjection_Row(t *testing.T) {
	ts := apitest.ServeProjections(t)
	const path = "/v1/projections/counts/rows/a-1"
	a := ts.Get(path)
	a.Check(t, http.StatusOK, `{"key":"a-1","state":{"n":12},"events":12,"position":58,"replayed":0,"final":true,"as_of":63,"generation":62,"basis":"63@`+apitest.LogID+`"}`)
	a.CheckHeader(t, "Cairn-Position", "63", "Cairn-Log", apitest.LogID)
	for query, want := range map[string]string{
		"?at_version=3":   `"state":{"n":3},"events":3,"position":13`,
		"?at_position=20": `"state":{"n":4},"events":4,"position":18`,
		"?at_position=20@" + apitest.LogID + "&consistency=local": `"events":4`,
		"?at_time=2023-11-14T22:13:40Z":                           `"events":4,"position":18`,
		"?min_position=63&timeout=2s":                             `"events":12`,
	} {
		ts.Get(path+query).Check(t, http.StatusOK, want)
	}
	ts.Store.AddEvents(event.Event{Stream: "a/ü", Type: "T"})
	ts.Get("/v1/projections/counts/rows/a%2F%C3%BC").Check(t, http.StatusOK, `{"key":"a/ü",`)
	missing := ts.Get("/v1/projections/counts/rows/none")
	missing.Check(t, http.StatusNotFound, `"detail":"projection \"counts\", row \"none\": no such row`)
	missing.CheckHeader(t, "Cairn-Position", "64")
	ts.Get(path+"?at_version=101").Check(t, http.StatusNotFound, `stream \"a-1\" is at version 12`)
	ts.Do("PUT", "/v1/projections/types", `{"key":"event.type","when":{"*":"{}"}}`, apitest.IsJSON).Check(t, http.StatusAccepted)
	ts.Get("/v1/projections/types/rows/T0?at_version=1").Check(t, http.StatusBadRequest, `the rows of this projection are not streams`)
}

// If a projection fails to apply an event to a row, both the row and the projection's status report the reason.
func TestProjection_FailedRow(t *testing.T) {
	store := apitest.NewNode()
	store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(`{"n":1}`)}, event.Event{Stream: "a", Type: "T", Data: []byte(`{}`)})
	ts := apitest.Serve(t, store)
	const path = "/v1/projections/sums"
	ts.Do("PUT", path, `{"init":{"n":0},"when":{"*":"{'n': state.n + event.data.n}"}}`, apitest.IsJSON).Check(t, http.StatusAccepted,
		`"trial":{"tried":2,"failed":1,"failures":[{"key":"a","position":3,"reason":"when.*`)
	ts.Get(path+"/rows/a").Check(t, http.StatusOK, `"state":{"n":1},"events":1,"position":2,"failed":{"position":3,"reason":"when.*`)
	ts.Get(path).Check(t, http.StatusOK, `"rows":{"failed":1},"failures":[{"key":"a","position":3,"reason":"when.*`)
	// Finding a projection's failed rows is expensive, so clients can omit them from the status.
	if got := ts.Get(path + "?failures=false&consistency=local"); got.Status != http.StatusOK || strings.Contains(got.Body, "fail") {
		t.Errorf("%d %s", got.Status, got.Body)
	}
	ts.Get(path+"?failures=0").Check(t, http.StatusBadRequest, "failures: must be")
}

// An event whose row key cannot be computed does not count as a failed row.
func TestProjection_FailedWithoutRow(t *testing.T) {
	store := apitest.NewNode()
	for _, data := range []string{`{"owner":"x","n":1}`, `{"owner":"x"}`, `{"n":1}`, `{"n":2}`} {
		store.AddEvents(event.Event{Stream: "a", Type: "T", Data: []byte(data)})
	}
	ts := apitest.Serve(t, store)
	ts.Do("PUT", "/v1/projections/owners", `{"key":"event.data.owner","init":{"n":0},"when":{"*":"{'n': state.n + event.data.n}"}}`, apitest.IsJSON).Check(t, http.StatusAccepted)
	ts.Get("/v1/projections/owners").Check(t, http.StatusOK, `"rows":{"failed":3,"unkeyed":2},"failures":[{"key":"x","position":3,`)
}

// A read at a past position uses the current projection definition, so the node must still catch up first.
func TestProjection_OldPositionNewDefinition(t *testing.T) {
	ts := apitest.ServeProjections(t)
	ts.Store.Set(func() { ts.Store.Indexed = cluster.ErrNoLeader })
	const path = "/v1/projections/counts/rows/a-1?at_position=20"
	ts.Get(path).Check(t, http.StatusServiceUnavailable, "no-leader")
	ts.Get(path+"&consistency=local").Check(t, http.StatusOK)
	ts.Get("/v1/streams/b/state?at_position=40").Check(t, http.StatusServiceUnavailable)
	ts.Get("/v1/projections/counts/rows/a-1?at_position=99&consistency=local&timeout=20ms").Check(t, http.StatusServiceUnavailable, `within 20ms`)
}

// A projection is unreadable until its first build (generation) is active. During a rebuild it stays readable, and its status
// shows both builds.
func TestProjection_Building(t *testing.T) {
	sample.Long(t)
	ts := apitest.ServeProjections(t)
	ts.Store.Paused.Store(true)
	ts.Do("PUT", "/v1/projections/more", apitest.Counting, apitest.IsJSON).Check(t, http.StatusAccepted, `"generation":64,"state":"building"`)
	for _, path := range []string{"/rows", "/rows/a-1", "/rows/a-1/history"} {
		a := ts.Get("/v1/projections/more" + path)
		a.Check(t, http.StatusServiceUnavailable, `"type":"urn:cairn:error:projection-building"`, `"detail":"the projection is being built`, `"progress":1.0000`)
		a.CheckHeader(t, "Retry-After", "1")
	}
	ts.Do("PUT", "/v1/projections/counts", strings.Replace(apitest.Counting, "+ 1", "+ 2", 1), apitest.IsJSON).Check(t, http.StatusAccepted, `"generation":65,"state":"building"`)
	ts.Get("/v1/projections/counts").Check(t, http.StatusOK, `{"name":"counts","generation":62,"state":"live",`, `"next":{"name":"counts","generation":65,"state":"building",`)
	ts.Get("/v1/projections/counts/rows/a-1").Check(t, http.StatusOK, `{"n":12}`)
}

func TestProjection_Rows(t *testing.T) {
	ts := apitest.ServeProjections(t)
	const path = "/v1/projections/counts/rows"
	ts.Get(path+"?prefix=a-&after=a-1&limit=2").Check(t, http.StatusOK,
		`{"rows":[{"key":"a-2","state":{"n":12},"events":12,"position":59},{"key":"a-3","state":{"n":12},"events":12,"position":60}],"next":"a-3","as_of":63,"generation":62,"rules_id":"63-cbf29ce484222325"}`)
	ts.Get(path+"?prefix=a-&after=a-3&limit=2&at_position=30").Check(t, http.StatusOK,
		`{"rows":[{"key":"a-4","state":{"n":3},"events":3,"position":26}],"as_of":30,"generation":62,"rules_id":"63-cbf29ce484222325"}`)
	ts.Get(path+"?prefix=z").Check(t, http.StatusOK, `{"rows":[],"as_of":63,"generation":62,"rules_id":"63-cbf29ce484222325"}`)
}

func TestProjection_History(t *testing.T) {
	ts := apitest.ServeProjections(t)
	const path = "/v1/projections/counts/rows/a-1/history"
	ts.Get(path+"?limit=2&after=3").Check(t, http.StatusOK,
		`{"history":[{"position":8,"version":2,"type":"T0","stream":"a-1","time":"2023-11-14T22:13:28.000000000Z","before":{"n":1},"state":{"n":2}},{"position":13,`,
		`"state":{"n":3}}],"next":13,"as_of":63,"generation":62,"rules_id":"63-cbf29ce484222325"}`)
	ts.Get(path+"?after=58@"+apitest.LogID).Check(t, http.StatusOK, `{"history":[],"as_of":63,"generation":62,"rules_id":"63-cbf29ce484222325"}`)
	ts.Get(path+"?after=58@other").Check(t, http.StatusConflict, "log-changed")
}

func TestStreamState(t *testing.T) {
	store := apitest.Filled(3)
	store.AddEvents(event.Event{Stream: "m", Type: "T", Data: []byte(`{"n":1}`)}, event.Event{Stream: "m", Type: "T", Data: []byte(`{"n":2,"o":"x"}`)},
		event.Event{Stream: "m", Type: "T", Data: []byte(`{"n":3}`)})
	ts := apitest.Serve(t, store)
	const path = "/v1/streams/m/state"
	ts.Get(path).Check(t, http.StatusOK, `{"stream":"m","state":{"n":3,"o":"x"},"version":3,"events":3,"position":7,"replayed":3,"final":true,"as_of":7}`)
	ts.Get(path+"?at_version=2").Check(t, http.StatusOK, `"n":2`, `"version":2,"events":2`)
	ts.Get(path+"?at_position=5").Check(t, http.StatusOK, `"version":1`, `"as_of":5`)
	ts.Get("/v1/streams/$log/state").Check(t, http.StatusOK, `"stream":"$log"`)
	ts.Get("/v1/streams/none/state").Check(t, http.StatusNotFound, `stream \"none\" does not exist`)
}

func TestProjection_Malformed(t *testing.T) {
	ts := apitest.ServeProjections(t)
	before := ts.Store.Count()
	long := strings.Repeat("k", request.MaxRowKey+1)
	for _, c := range []struct {
		method, target, body string
		headers              []string
		status               int
		detail               string
	}{
		{"PUT", "/v1/projections/Account", `{}`, []string{apitest.IsJSON}, 400, `name: must be 1 to 64 of the characters`},
		{"PUT", "/v1/projections/-a", `{}`, []string{apitest.IsJSON}, 400, `name: must be`},
		{"PUT", "/v1/projections/" + strings.Repeat("a", 65), `{}`, []string{apitest.IsJSON}, 400, `name: must be`},
		{"PUT", "/v1/projections/a%2Fb", `{}`, []string{apitest.IsJSON}, 400, `name: must be`},
		{"PUT", "/v1/projections/a", `{}`, nil, 415, `Content-Type`},
		{"PUT", "/v1/projections/a", `{}`, []string{"Content-Type: text/plain"}, 415, `Content-Type`},
		{"PUT", "/v1/projections/a?x=1", `{}`, []string{apitest.IsJSON}, 400, `x: is not a parameter`},
		{"PUT", "/v1/projections/a", strings.Repeat(" ", request.MaxDefinition+1), []string{apitest.IsJSON}, 413, `over the limit of 65536 bytes`},
		{"POST", "/v1/projections/a", `{}`, []string{apitest.IsJSON}, 405, `supports only PUT, GET, DELETE`},
		{"DELETE", "/v1/projections/a?x=1", ``, nil, 400, `x: is not`},
		{"GET", "/v1/projections?limit=1", ``, nil, 400, `limit: is not`},
		{"GET", "/v1/projections/counts/rows?at_version=1", ``, nil, 400, `at_version: is not a parameter`},
		{"GET", "/v1/projections/counts/rows?limit=1001", ``, nil, 400, `limit: must be a whole number from 1 to 1000`},
		{"GET", "/v1/projections/counts/rows?prefix=" + long, ``, nil, 413, `prefix: 513 is over the limit of 512 bytes`},
		{"GET", "/v1/projections/counts/rows?after=%ff", ``, nil, 400, `after: must be UTF-8`},
		{"GET", "/v1/projections/counts/rows?at_position=0", ``, nil, 400, `at_position: must be a position`},
		{"GET", "/v1/projections/counts/rows/" + long, ``, nil, 413, `key: 513 is over`},
		{"GET", "/v1/projections/counts/rows/%ff", ``, nil, 400, `key: must be UTF-8`},
		{"GET", "/v1/projections/counts/rows/a?at_version=0", ``, nil, 400, `at_version: must be`},
		{"GET", "/v1/projections/counts/rows/a?at_time=yesterday", ``, nil, 400, `at_time: \"yesterday\" is not a time`},
		{"GET", "/v1/projections/counts/rows/a?at_version=1&at_position=2", ``, nil, 400, `at_position: conflicts with another point in time; give one`},
		{"GET", "/v1/projections/counts/rows/a?at_position=2&at_time=2026-01-01T00:00:00Z", ``, nil, 400, `at_time: conflicts with another point in time`},
		{"GET", "/v1/projections/counts/rows/a?at_position=2@other", ``, nil, 409, `log-changed`},
		{"GET", "/v1/projections/counts/rows/a/history?at_position=2", ``, nil, 400, `at_position: is not a parameter`},
		{"GET", "/v1/projections/counts/rows/a/history?after=x", ``, nil, 400, `after: must be a position`},
		{"GET", "/v1/streams/../state", ``, nil, 400, `stream`},
		{"GET", "/v1/streams/b/state?at_version=1&at_version=2", ``, nil, 400, `at_version: must appear only once`},
		{"GET", "/v1/projections/none/rows", ``, nil, 404, `projection \"none\": no such projection`},
	} {
		a := ts.Do(c.method, c.target, c.body, c.headers...)
		if a.Status != c.status || !strings.Contains(a.Body, c.detail) {
			t.Errorf("%s %s: status %d, %s; want %d, %s", c.method, c.target, a.Status, a.Body, c.status, c.detail)
		}
	}
	if ts.Store.Count() != before {
		t.Errorf("%d events were written", ts.Store.Count()-before)
	}
}

// A rejection by a guard or schema includes the details that a client needs to handle it.
func TestAppend_Guarded(t *testing.T) {
	d := apitest.OpenDocument(t)
	for _, c := range []struct {
		outcome event.Outcome
		status  int
		want    string
	}{
		{event.Outcome{Code: event.GuardFailed, Guard: &event.GuardFailure{
			Event: 1, Projection: "account", Key: "account-42", Rule: "state.balance >= event.data.amount", Message: "insufficient funds", StatePosition: 9,
		}}, 409, `"detail":"a guard of projection \"account\" rejected events[1] for row \"account-42\": insufficient funds",` +
			`"projection":"account","event":1,"key":"account-42","guard":"state.balance >= event.data.amount","message":"insufficient funds","state_position":9}`},
		{event.Outcome{Code: event.GuardFailed, Guard: &event.GuardFailure{Projection: "account", Key: "account-42", Rule: "false"}}, 409,
			`"guard":"false","message":"false","state_position":0}`},
		{event.Outcome{Code: event.FoldFailed, Guard: &event.GuardFailure{Projection: "account", Key: "account-42", Message: "no such overload"}}, 422,
			`"detail":"projection \"account\" can't fold the event into row \"account-42\": no such overload",` +
				`"projection":"account","event":0,"key":"account-42","message":"no such overload"}`},
		{event.Outcome{Code: event.SchemaViolation, Violation: &event.Violation{Event: 2, Type: "T", Schema: 3, Errors: []event.ViolationError{
			{Path: "/amount", Message: "must be a number"}, {Message: "lacks \"b\""},
		}}}, 422, `"detail":"events[2] does not match schema 3 of \"T\": /amount: must be a number; lacks \"b\"","event":2,"event_type":"T","schema":3,` +
			`"errors":[{"path":"/amount","message":"must be a number"},{"path":"","message":"lacks \"b\""}]}`},
		{event.Outcome{Code: event.SchemaChanged}, 503, `"type":"urn:cairn:error:overloaded"`},
		{event.Outcome{Code: event.NotNow, Reason: "it is early"}, 503, `"type":"urn:cairn:error:overloaded","title":"The server is overloaded","status":503,"detail":"it is early; try again"`},
	} {
		store := apitest.NewNode()
		store.Refuses = &c.outcome
		ts := apitest.Serve(t, store)
		for _, headers := range [][]string{{apitest.IsJSON}, {apitest.IsLines}} {
			a := ts.Do("POST", "/v1/append", apitest.One("a"), headers...)
			status := c.status
			if headers[0] == apitest.IsLines {
				status = http.StatusOK
			}
			a.Check(t, status, c.want)
			if err := d.Fits("POST", "/v1/append", a); err != nil {
				t.Error(err)
			}
		}
	}
}

// The error includes the event's index even if it is the first of several.
func TestAppend_GuardedFirstOfSeveral(t *testing.T) {
	outcome := event.Outcome{Code: event.GuardFailed, Guard: &event.GuardFailure{Projection: "account", Key: "a", Rule: "false"}}
	store := apitest.NewNode()
	store.Refuses = &outcome
	ts := apitest.Serve(t, store)
	ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"},{"stream":"a","type":"T"}]}`).Check(t, 409, `rejected events[0] for row`)
	ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}]}`).Check(t, 409, `rejected the event for row`)
}

// A request waits for a projection no longer than its timeout.
func TestProjection_SlowerThanTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := apitest.Filled(60)
		ts := apitest.ServeInBubble(t, store)
		ts.Do("PUT", "/v1/projections/counts", apitest.Counting, apitest.IsJSON).Check(t, http.StatusAccepted)
		store.Segments.Delay.Store(int64(10 * time.Second)) // slows down the projection's reads of the following events
		store.AddEvents(event.Event{Stream: "a-1", Type: "T"})
		begin := time.Now()
		ts.Get("/v1/projections/counts/rows?timeout=30ms").Check(t, http.StatusServiceUnavailable, "timeout")
		if took := time.Since(begin); took != 30*time.Millisecond {
			t.Errorf("it took %s", took)
		}
	})
}

// A definition that fails for all existing events is rejected unless forced. Partial failures are reported.
func TestTrial_Definition(t *testing.T) {
	store := apitest.NewNode()
	for _, data := range []string{`{"owner":"x"}`, `{}`, `{"owner":"y"}`} {
		store.AddEvents(event.Event{Stream: fmt.Sprint("a-", store.Count()), Type: "T", Data: []byte(data)})
	}
	ts := apitest.Serve(t, store)
	const (
		path = "/v1/projections/p"
		typo = `{"when":{"*":"{'n': event.data.wner}"}}`
		lost = `{"key":"event.data.owner","when":{"*":"{}"},"guards":{"T":[{"rule":"true"}]}}`
	)
	before := store.Count()
	ts.Do("PUT", path, typo, apitest.IsJSON).Check(t, 422, "bad-definition", `3 of them: row \"a-1\" at position 2: when.*`)
	ts.Do("PUT", path, lost, apitest.IsJSON).Check(t, 422, "bad-definition", `"path":"key"`, "position 3")
	ts.Do("PUT", path+"?force=maybe", typo, apitest.IsJSON).Check(t, 400, "force")
	if n := store.Count(); n != before {
		t.Errorf("%d events were written by what was refused", n-before)
	}
	ts.Do("PUT", path, `{"when":{"*":"{'o': event.data.owner}"}}`, apitest.IsJSON).Check(t, 202, `"trial":{"tried":3,"failed":1,"failures":[{"key":"a-2","position":3,"reason":"when.*`)
	ts.Do("PUT", path+"?force=true", typo, apitest.IsJSON).Check(t, 202, `"failed":3`)
	ts.Do("PUT", path+"?force=true", lost, apitest.IsJSON).Check(t, 202, `"failed":1`)
}

// A schema that would make rows fail in a projection with guards is rejected unless forced.
func TestTrial_Schema(t *testing.T) {
	store := apitest.NewNode()
	for i := range 9 {
		store.AddEvents(event.Event{Stream: fmt.Sprint("a-", i), Type: "Paid", Data: []byte(`{"amount":1}`)})
	}
	ts := apitest.Serve(t, store)
	ts.Do("PUT", "/v1/projections/account", `{"init":{"n":0},"when":{"Paid":"{'n': state.n + event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount > 0"}]}}`, apitest.IsJSON).Check(t, 202)
	const path, body = "/v1/types/Paid/schemas/1", `{"schema":{},"upcast":"{'cents': data.amount}","examples":[{"old":{"amount":1},"new":{"cents":1}}]}`
	before := store.Count()
	ts.Do("GET", "/v1/events?type=Paid&raw=true", "").Check(t, 200) // as cairn schema check does
	ts.Do("GET", "/v1/streams/$projections/events", "").Check(t, 200)
	if r := ts.Do("PUT", path+"?dry_run=true", body, apitest.IsJSON); strings.Contains(r.Body, `"readers"`) {
		t.Errorf("the check counts as a reader: %s", r.Body)
	}
	ts.Do("GET", "/v1/events?type=Paid", "").Check(t, 200)
	ts.Do("GET", "/v1/events?type=Other", "").Check(t, 200)
	ts.Do("PUT", path+"?dry_run=true", body, apitest.IsJSON).Check(t, 200, `"tried":9`, `"refusal":"it would stop rows `, `and 4 more`, `"readers":[{"by":"","schema":0,"all_types":false,"last":"`, `"stops":[{"projection":"account","guarding":true,"key":"a-0","position":2,`,
		`"examples":[{"projection":"account","reason":"examples[0].new: `, `"writers":[{"by":"","schema":0,"events":9,"last":10,"refused":0,"changed":9,`)
	ts.Do("PUT", "/v1/types/Paid/schemas/2?dry_run=true", body, apitest.IsJSON).Check(t, 409, "schema-conflict")
	ts.Do("PUT", path, body, apitest.IsJSON).Check(t, 422, `"path":"upcast"`, `projection account, row \"a-0\" at position 2: `, `and 4 more`)
	if n := store.Count(); n != before {
		t.Errorf("%d events were written by what was refused", n-before)
	}
	ts.Do("PUT", path+"?stop_rows=true", body, apitest.IsJSON).Check(t, 201, `"created":true`)
}
