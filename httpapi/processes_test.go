package httpapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// checkProcesses has a process do a step and sleep, for the test of the API's description. client/process tests the rules.
func checkProcesses(t *testing.T, ts *testServer, check func(method, path, target, body string, headers ...string)) {
	const path, at = "/v1/processes/{name}", "/v1/processes/fulfil"
	check("PUT", path, at, `{"key":"order","begins":"Placed","hears":["Paid"]}`, isJSON)
	check("PUT", path, at, `{"key":"order"}`, isJSON)
	ts.do("POST", "/v1/streams/order-1/events", `[{"type":"Placed","tags":["order:1"]},{"type":"Paid","tags":["order:1"]}]`, isJSON).check(t, 201)
	var leased struct {
		Deliveries []struct {
			Event struct{ Position uint64 }
			Fence uint64
		}
	}
	if err := json.Unmarshal([]byte(ts.do("POST", "/v1/groups/fulfil/lease", "{}", isJSON).body), &leased); err != nil || len(leased.Deliveries) != 1 {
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
		got := ts.do("POST", at+"/report", body, isJSON).body
		if !strings.Contains(got, step[1]) {
			t.Errorf("%s: %s", step[0], got)
		}
		if err := json.Unmarshal([]byte(got), &reply); err != nil {
			t.Fatal(err)
		}
		check("POST", path+"/report", at+"/report", body, isJSON)
	}
	for _, command := range [][2]string{{"wake", ""}, {"retry", ""}, {"cancel", ""}, {"cancel", `,"reason":"late"`}, {"end", ""}, {"end", ""}} {
		check("POST", path+"/"+command[0], at+"/"+command[0], `{"process":"order:1"`+command[1]+`}`, isJSON)
		check("GET", path+"/cancellations", at+"/cancellations", "")
	}
	ts.do("POST", "/v1/streams/fulfil-2/events", `[{"type":"fulfil.Begun","tags":["order:2"]}]`, isJSON).check(t, 201) // no event will wake it
	check("POST", path+"/retry", at+"/retry", `{"process":"order:2"}`, isJSON)
}
