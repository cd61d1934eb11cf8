package httpapi

import (
	"strings"
	"sync"
	"testing"

	"cairn/event"
)

// people returns a server with Ann, who has an order, a timer and an event in a stream that she shares with Bob.
func people(t *testing.T) *testServer {
	ts := serve(t, newNode())
	add := func(stream, typ, data string, tags ...string) {
		ts.store.add(event.Event{Stream: stream, Type: typ, Data: []byte(data), Tags: tags})
	}
	add("user-7", "Registered", `{"mail":"ann"}`, "user:7")
	add("user-7", "Moved", `{"street":"Storgata"}`)
	add("order-1", "Placed", `{"to":"Oslo"}`, "user:7")
	add("letters", "Registered", `{"mail":"ann"}`, "user:7")
	add("letters", "Registered", `{"mail":"bob"}`, "user:8")
	ts.post("/v1/append", `{"in":"1h","events":[{"stream":"user-7","type":"Greeted","data":{"street":"Storgata"}}]}`).check(t, 202)
	ts.do("PUT", "/v1/projections/email", `{"match":{"types":["Registered"]},"key":"event.data.mail"}`, isJSON).check(t, 202)
	return ts
}

// The plan, the result and the result of a repeated request say what stays.
func TestErase_SaysWhatItLeaves(t *testing.T) {
	ts := people(t)
	const ann = `{"projection":"email","row":"ann","reason":"r"}`
	left := []string{`"events":2`, `"mixed":["letters","user-7"]`, `"tagged":["user:7"]`}
	ts.post("/v1/erasures?dry_run=true", ann).check(t, 200, left...)
	ts.post("/v1/erasures", ann, "Idempotency-Key: k").check(t, 202, left...)
	ts.post("/v1/erasures", ann, "Idempotency-Key: k").check(t, 200, left...)
}

func TestErase_WholeStreams(t *testing.T) {
	for target, events := range map[string]string{`"projection":"email","row":"ann"`: "4", `"tag":"user:7"`: "5"} {
		ts := people(t)
		body := `{` + target + `,"whole_streams":true,"reason":"r"}`
		ts.post("/v1/erasures?dry_run=true", body).check(t, 200, `"events":`+events, `"whole":["user-7"]`, `"mixed":["letters"]`)
		meanwhile := sync.OnceFunc(func() {
			ts.store.add(event.Event{Stream: "user-7", Type: "Moved", Data: []byte(`{"street":"Storgata"}`)})
		})
		ts.store.set(func() { ts.store.defining = meanwhile })
		ts.post("/v1/erasures", body).check(t, 202, `"mixed":["letters"]`)
		all := ts.get("/v1/events?system=false").body + ts.get("/v1/timers").body
		if strings.Contains(all, "Storgata") || strings.Contains(all, `"ann"`) || !strings.Contains(all, `"bob"`) {
			t.Errorf("%s: want nothing of Ann, and all of Bob: %s", target, all)
		}
	}
}

// A stream stays if it is somebody else's, also if only the selected event, a timer, or an event that comes meanwhile shows that.
func TestErase_WholeStreamsOfOthers(t *testing.T) {
	ts := serve(t, newNode())
	add := func(stream, data string, tags ...string) {
		ts.store.add(event.Event{Stream: stream, Type: "Noted", Data: []byte(data), Tags: tags})
	}
	add("user-8", `"referred by Ann"`, "user:8", "user:7")
	add("user-8", `"street of Bob"`)
	add("reminders", `"for Ann"`, "user:7")
	add("letters", `"to Ann"`, "user:7")
	ts.post("/v1/append", `{"in":"1h","events":[{"stream":"reminders","type":"Noted","tags":["user:8"],"data":"timer of Bob"}]}`).check(t, 202)
	meanwhile := sync.OnceFunc(func() { add("letters", `"letter of Bob"`, "user:8") })
	ts.store.set(func() { ts.store.defining = meanwhile })
	ts.post("/v1/erasures", `{"tag":"user:7","whole_streams":true,"reason":"r"}`).check(t, 202)
	if all := ts.get("/v1/events?system=false").body + ts.get("/v1/timers").body; strings.Contains(all, "Ann") || strings.Count(all, "of Bob") != 3 {
		t.Errorf("want nothing of Ann, and all of Bob: %s", all)
	}
}
