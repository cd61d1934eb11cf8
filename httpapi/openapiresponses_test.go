package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/httpapi/apitest"
)

func checkDeletions(check func(method, path, target, body string, headers ...string)) {
	const stream = "/v1/streams/{stream}"
	check("DELETE", stream, "/v1/streams/new?dry_run=true", "")
	check("DELETE", stream, "/v1/streams/new?before=2", "")
	check("DELETE", stream, "/v1/streams/new", "")
	check("DELETE", stream, "/v1/streams/none", "")
	check("DELETE", "/v1/streams", "/v1/streams?prefix=new", "")
	check("GET", stream+"/events", "/v1/streams/new/events?from=2", "")
}

func checkErasures(ts *apitest.Server, check func(method, path, target, body string, headers ...string)) {
	all, one := "/v1/erasures", "/v1/erasures/{id}"
	check("POST", all, all+"?dry_run=true", `{"stream":"b"}`, apitest.IsJSON)
	check("POST", all, all, `{"tag":"mod:1","reason":"r","by":"b"}`, apitest.IsJSON)
	check("POST", all, all, `{"tag":"mod:1","reason":"r"}`, apitest.IsJSON)
	check("GET", all, all, "")
	var list struct{ Erasures []api.Erasure }
	if err := json.Unmarshal([]byte(ts.Get(all).Body), &list); err != nil || len(list.Erasures) != 1 {
		ts.T.Fatalf("%+v, %v", list, err)
	}
	check("GET", one, all+"/"+list.Erasures[0].ID, "")
	check("GET", one, all+"/other", "")
}

func checkExpiry(check func(verb, path, target, body string, headers ...string)) {
	path := "/v1/expiry/{category}"
	check("PUT", path, "/v1/expiry/order?dry_run=true", `{"after":"1s"}`, apitest.IsJSON)
	check("PUT", path, "/v1/expiry/order", `{"after":"36500d"}`, apitest.IsJSON)
	check("GET", "/v1/expiry", "/v1/expiry", "")
	check("DELETE", path, "/v1/expiry/order", "")
	check("DELETE", path, "/v1/expiry/order", "")
}

// checkGroups exercises the consumer group routes.
func checkGroups(check func(method, path, target, body string, headers ...string)) {
	at := "/v1/groups/g"
	check("PUT", groupPath, at, `{"start":"beginning"}`, apitest.IsJSON)
	check("PUT", groupPath, at, `{"attempts":3}`, apitest.IsJSON)
	check("PUT", groupPath, at, `{"key":"none"}`, apitest.IsJSON)
	check("GET", groupPath, at, "")
	check("POST", groupPath+"/seek", at+"/seek", `{"position":0}`, apitest.IsJSON)
	check("POST", groupPath+"/lease", at+"/lease", `{"max":3}`, apitest.IsJSON)
	check("POST", groupPath+"/settle", at+"/settle", `{"results":[{"position":2,"fence":3,"result":"done"}]}`, apitest.IsJSON)
	check("GET", "/v1/groups", "/v1/groups?limit=1", "")
	for _, verb := range []string{"/pause", "/resume", "/parked/retry", "/parked/drop"} {
		check("POST", groupPath+verb, at+verb, `{}`, apitest.IsJSON)
	}
	check("GET", groupPath+"/parked", at+"/parked", "")
	check("GET", groupPath+"/delayed", at+"/delayed", "")
	check("POST", "/v1/cluster/resume", "/v1/cluster/resume", "", apitest.IsJSON)
	check("DELETE", groupPath, at, "")
	check("GET", groupPath, at, "")
}

const groupPath = "/v1/groups/{name}"

// checkProcesses exercises the workflow routes with one step and one sleep. Their behaviour is tested in client/process.
func checkProcesses(t *testing.T, ts *apitest.Server, check func(method, path, target, body string, headers ...string)) {
	const path, at = "/v1/processes/{name}", "/v1/processes/fulfil"
	check("PUT", path, at, `{"key":"order","begins":"Placed","hears":["Paid"]}`, apitest.IsJSON)
	check("PUT", path, at, `{"key":"order"}`, apitest.IsJSON)
	ts.Do("POST", "/v1/streams/order-1/events", `[{"type":"Placed","tags":["order:1"]},{"type":"Paid","tags":["order:1"]}]`, apitest.IsJSON).Check(t, 201)
	var leased struct {
		Deliveries []struct {
			Event struct{ Position uint64 }
			Fence uint64
		}
	}
	if err := json.Unmarshal([]byte(ts.Do("POST", "/v1/groups/fulfil/lease", "{}", apitest.IsJSON).Body), &leased); err != nil || len(leased.Deliveries) != 1 {
		t.Fatalf("%+v, %v", leased, err)
	}
	var reply struct{ Last uint64 }
	for _, step := range [][2]string{
		{`"did":{"type":"Charged","n":0,"data":"r-1"}`, `"data":"r-1"`},
		{`"waits":{"for":["Paid"]}`, `"type":"Paid"`},
		{`"opens":true`, `"step":"Charged"`},
		{`"waits":{"limit":"1h"}`, `"how":"settled"`},
		{`"nothing":true`, "nothing"},
	} {
		d := leased.Deliveries[0]
		body := fmt.Sprintf(`{"begins":"Placed","hears":["Paid"],"worker":"w","position":%d,"fence":%d,"attempt":1,"last":%d,%s}`, d.Event.Position, d.Fence, reply.Last, step[0])
		got := ts.Do("POST", at+"/report", body, apitest.IsJSON).Body
		if !strings.Contains(got, step[1]) {
			t.Errorf("%s: %s", step[0], got)
		}
		if err := json.Unmarshal([]byte(got), &reply); err != nil {
			t.Fatal(err)
		}
		check("POST", path+"/report", at+"/report", body, apitest.IsJSON)
	}
	for _, command := range [][2]string{{"wake", ""}, {"retry", ""}, {"rerun", ""}, {"start", ""}, {"cancel", ""}, {"cancel", `,"reason":"late"`}, {"end", ""}, {"end", ""}} {
		check("POST", path+"/"+command[0], at+"/"+command[0], `{"process":"order:1"`+command[1]+`}`, apitest.IsJSON)
		check("GET", path+"/cancellations", at+"/cancellations", "")
		check("GET", path+"/finished", at+"/finished", "")
	}
	ts.Do("POST", "/v1/streams/fulfil-2/events", `[{"type":"fulfil.Begun","tags":["order:2"]}]`, apitest.IsJSON).Check(t, 201) // no event will resume this workflow
	check("POST", path+"/retry", at+"/retry", `{"process":"order:2"}`, apitest.IsJSON)
}

// checkProjections exercises the projection and state routes.
func checkProjections(check func(method, path, target, body string, headers ...string)) {
	const name, rows, stream = "/v1/projections/{name}", "/v1/projections/{name}/rows", "/v1/streams/{stream}/state"
	check("PUT", name, "/v1/projections/counts", apitest.Counting, apitest.IsJSON)
	check("PUT", name, "/v1/projections/counts", apitest.Counting, apitest.IsJSON)
	check("PUT", name, "/v1/projections/counts", `{"key":"sum"}`, apitest.IsJSON)
	check("POST", "/v1/releases/compare", "/v1/releases/compare", `{"steps":[{"kind":"projection","name":"counts","definition":{}}]}`, apitest.IsJSON)
	check("GET", "/v1/projections", "/v1/projections", "")
	check("GET", name, "/v1/projections/counts", "")
	check("GET", name, "/v1/projections/counts?failures=false", "")
	check("GET", name, "/v1/projections/none", "")
	check("GET", rows, "/v1/projections/counts/rows", "")
	check("GET", rows, "/v1/projections/counts/rows?limit=1", "")
	check("GET", name+"/changes", "/v1/projections/counts/changes", "")
	check("GET", name+"/changes", "/v1/projections/counts/changes?after=62&limit=1", "")
	check("GET", rows+"/{key}", "/v1/projections/counts/rows/b", "")
	check("GET", rows+"/{key}", "/v1/projections/counts/rows/b?at_version=2", "")
	check("GET", rows+"/{key}", "/v1/projections/counts/rows/b?at_version=101", "")
	check("GET", rows+"/{key}/history", "/v1/projections/counts/rows/b/history", "")
	check("GET", rows+"/{key}/history", "/v1/projections/counts/rows/b/history?limit=1", "")
	check("GET", stream, "/v1/streams/b/state", "")
	check("GET", stream, "/v1/streams/b/state?at_time=2023-11-14T22:13:40Z", "")
	check("GET", stream, "/v1/streams/none/state", "")
	check("DELETE", name, "/v1/projections/counts", "")
}

// checkTypes exercises the type and schema routes.
func checkTypes(check func(method, path, target, body string, headers ...string)) {
	path, target := "/v1/types/{type}/schemas/{number}", "/v1/types/T/schemas/1"
	check("PUT", path, target, apitest.Registration, apitest.IsJSON)
	check("PUT", path, target, apitest.Registration, apitest.IsJSON)
	check("PUT", path, target, `{"schema":{},"upcast":"data","renamed":"U","examples":[{"old":1,"new":null}]}`, apitest.IsJSON)
	check("PUT", path, target, "{}", apitest.IsJSON)
	check("GET", path, target, "")
	check("GET", path, "/v1/types/T/schemas/9", "")
	check("GET", "/v1/types", "/v1/types", "")
	check("POST", "/v1/releases/try", "/v1/releases/try", `{"steps":[{"kind":"schema","name":"V","number":1,"definition":{"schema":{}}},
		{"kind":"projection","name":"p","definition":{}},{"kind":"group","name":"g","definition":{"attempts":0}}]}`, apitest.IsJSON)
	for range 2 {
		check("POST", "/v1/releases", "/v1/releases", `{"steps":[{"kind":"schema","name":"V","number":1,"definition":{"schema":{}}}]}`, apitest.IsJSON)
	}
	check("GET", "/v1/releases/{release}", "/v1/releases/pending", "")
	check("DELETE", "/v1/releases/{release}", "/v1/releases/1", "")
}

// checkTree exercises the Merkle tree routes.
func checkTree(check func(method, path, target, body string, headers ...string)) {
	for path, target := range map[string]string{
		"/v1/events/{position}/record": "/v1/events/2/record", "/v1/tree/head": "/v1/tree/head", "/v1/tree/checkpoint": "/v1/tree/checkpoint",
		"/v1/tree/inclusion": "/v1/tree/inclusion?position=3&size=9", "/v1/tree/consistency": "/v1/tree/consistency?from=4&to=9",
		"/v1/tree/tile/{level}/{tile}": "/v1/tree/tile/0/000.p/3", "/v1/receipts/{position}": "/v1/receipts/2", "/v1/keys": "/v1/keys",
	} {
		check("GET", path, target, "")
		check("GET", path, target+"?x=1", "")
	}
	check("POST", "/v1/append", "/v1/append?receipt=true", `{"events":[{"stream":"y","type":"T"},{"stream":"z","type":"T"}]}`, apitest.IsJSON)
}
