package removals_test

import (
	"strings"
	"sync"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// people returns a server with Ann, who has an order, a timer and an event in a stream that she shares with Bob.
func people(t *testing.T) *apitest.Server {
	ts := apitest.Serve(t, apitest.NewNode())
	add := func(stream, typ, data string, tags ...string) {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: typ, Data: []byte(data), Tags: tags})
	}
	add("user-7", "Registered", `{"mail":"ann"}`, "user:7")
	add("user-7", "Moved", `{"street":"Storgata"}`)
	add("order-1", "Placed", `{"to":"Oslo"}`, "user:7")
	add("letters", "Registered", `{"mail":"ann"}`, "user:7")
	add("letters", "Registered", `{"mail":"bob"}`, "user:8")
	ts.Post("/v1/append", `{"in":"1h","events":[{"stream":"user-7","type":"Greeted","data":{"street":"Storgata"}}]}`).Check(t, 202)
	ts.Do("PUT", "/v1/projections/email", `{"match":{"types":["Registered"]},"key":"event.data.mail"}`, apitest.IsJSON).Check(t, 202)
	return ts
}

// The plan, the result and the result of a retry all report the related data that remains.
func TestErase_ReportsRemainingData(t *testing.T) {
	ts := people(t)
	const ann = `{"projection":"email","row":"ann","reason":"r"}`
	left := []string{`"events":2`, `"mixed":["letters","user-7"]`, `"tagged":["user:7"]`}
	ts.Post("/v1/erasures?dry_run=true", ann).Check(t, 200, left...)
	ts.Post("/v1/erasures", ann, "Idempotency-Key: k").Check(t, 202, left...)
	ts.Post("/v1/erasures", ann, "Idempotency-Key: k").Check(t, 200, left...)
}

func TestErase_WholeStreams(t *testing.T) {
	for target, events := range map[string]string{`"projection":"email","row":"ann"`: "4", `"tag":"user:7"`: "5"} {
		ts := people(t)
		body := `{` + target + `,"whole_streams":true,"reason":"r"}`
		ts.Post("/v1/erasures?dry_run=true", body).Check(t, 200, `"events":`+events, `"whole":["user-7"]`, `"mixed":["letters"]`)
		meanwhile := sync.OnceFunc(func() {
			ts.Store.AddEvents(event.Event{Stream: "user-7", Type: "Moved", Data: []byte(`{"street":"Storgata"}`)})
		})
		ts.Store.Set(func() { ts.Store.Defining = meanwhile })
		ts.Post("/v1/erasures", body).Check(t, 202, `"mixed":["letters"]`)
		all := ts.Get("/v1/events?system=false").Body + ts.Get("/v1/timers").Body
		if strings.Contains(all, "Storgata") || strings.Contains(all, `"ann"`) || !strings.Contains(all, `"bob"`) {
			t.Errorf("%s: want nothing of Ann, and all of Bob: %s", target, all)
		}
	}
}

// A stream that belongs to another person is kept, even if only the selected event, a timer or a concurrent event reveals that.
func TestErase_WholeStreamsOfOthers(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	add := func(stream, data string, tags ...string) {
		ts.Store.AddEvents(event.Event{Stream: stream, Type: "Noted", Data: []byte(data), Tags: tags})
	}
	add("user-8", `"referred by Ann"`, "user:8", "user:7")
	add("user-8", `"street of Bob"`)
	add("reminders", `"for Ann"`, "user:7")
	add("letters", `"to Ann"`, "user:7")
	ts.Post("/v1/append", `{"in":"1h","events":[{"stream":"reminders","type":"Noted","tags":["user:8"],"data":"timer of Bob"}]}`).Check(t, 202)
	meanwhile := sync.OnceFunc(func() { add("letters", `"letter of Bob"`, "user:8") })
	ts.Store.Set(func() { ts.Store.Defining = meanwhile })
	ts.Post("/v1/erasures", `{"tag":"user:7","whole_streams":true,"reason":"r"}`).Check(t, 202)
	if all := ts.Get("/v1/events?system=false").Body + ts.Get("/v1/timers").Body; strings.Contains(all, "Ann") || strings.Count(all, "of Bob") != 3 {
		t.Errorf("want nothing of Ann, and all of Bob: %s", all)
	}
}

func TestErase_UntaggedTimerInSharedStream(t *testing.T) {
	ts := people(t)
	ts.Post("/v1/append", `{"in":"1h","events":[{"stream":"letters","type":"Due","data":"bob"}]}`).Check(t, 202)
	for _, selection := range []string{`{"projection":"email","row":"ann"}`, `{"tag":"user:7"}`} {
		ts.Post("/v1/erasures?dry_run=true", selection).Check(t, 200, `"shared":["letters"]`)
	}
}
