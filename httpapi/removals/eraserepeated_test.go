package removals_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/internal/idempotency"
)

// An erasure by row can be retried, although the row no longer exists.
func TestErase_RetryByRow(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "OrderPlaced", Data: []byte(`{"lines":[{"sku":"tea"}]}`)})
	ts.Do("PUT", "/v1/projections/sku", apitest.BySKU, apitest.IsJSON).Check(t, http.StatusAccepted)
	const body = `{"projection":"sku","row":"tea","reason":"request 17"}`
	ts.Post("/v1/erasures", body, "Idempotency-Key: k").Check(t, http.StatusAccepted, `"events":1`)
	ts.Post("/v1/erasures", body, "Idempotency-Key: k").Check(t, http.StatusOK, `"events":1`, `"reason":"request 17"`)
	ts.Post("/v1/erasures", body, "Idempotency-Key: other").Check(t, http.StatusNotFound, "nothing to erase")
	ts.Post("/v1/append?ordered=true", `{"events":[{"stream":"a","type":"T"}]}`).Check(t, http.StatusBadRequest, "ordered")
}

// The log stores the digest of the call, so it must not depend on which characters a version of Go considers printable.
func TestErase_DigestIgnoresUnicodeVersion(t *testing.T) {
	ts := people(t)
	const body = `{"stream":"user-7","reason":"r"}`
	ts.Post("/v1/erasures", body, "Idempotency-Key: k\U0001fae9").Check(t, http.StatusAccepted)

	identity := []string{`erasure "k\U0001fae9"` + body}
	digest := sha256.Sum256(fmt.Appendf(nil, "call %+q ", identity))
	v := ts.Store.Machine.View(0)
	defer v.Close()
	if position, err := v.RecordedCall([idempotency.AnswerBytes]byte(digest[:])); position == 0 || err != nil {
		t.Errorf("the log has no call with the digest of %s (error: %v), want one", identity, err)
	}
}

// An event that arrives while an erasure is being planned is also erased. A later event is not.
func TestErase_ConcurrentAppend(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	said := event.Event{Stream: "talk-1", Type: "Said", Tags: []string{"customer:1"}, Data: []byte(`{"text":"secret"}`)}
	ts.Store.AddEvents(said)
	once := sync.OnceFunc(func() { ts.Store.AddEvents(said) })
	ts.Store.Set(func() { ts.Store.Defining = once })
	ts.Post("/v1/erasures", `{"tag":"customer:1","reason":"request 18"}`).Check(t, http.StatusAccepted, `"events":2`)
	if a := ts.Get("/v1/streams/talk-1/events"); strings.Contains(a.Body, "secret") || strings.Count(a.Body, `"erased":true`) != 2 {
		t.Errorf("%s", a.Body)
	}
	ts.Store.AddEvents(said)
	ts.Get("/v1/streams/talk-1/events").Check(t, http.StatusOK, "secret")
}

func TestErase_RetryByRowCoversAllParts(t *testing.T) {
	ts := people(t)
	moved := event.Event{Stream: "user-7", Type: "Moved", Data: []byte("1")}
	ts.Store.AddEvents(event.Event{Stream: "guest-7", Type: "Registered", Data: []byte(`{"mail":"ann"}`)})
	once := sync.OnceFunc(func() { ts.Store.AddEvents(moved) }) // is erased by a second part
	ts.Store.Set(func() { ts.Store.Defining = once })
	const body, whole = `{"projection":"email","row":"ann","whole_streams":true,"reason":"r"}`, `"whole":["guest-7","user-7"]`
	ts.Post("/v1/erasures", body, "Idempotency-Key: k").Check(t, 202, whole, `"started":{"count":0}`)
	ts.Store.AddEvents(moved)
	ts.Post("/v1/erasures", body, "Idempotency-Key: k").Check(t, 200, whole, `"started":{"count":0}`, `"mixed":["letters","user-7"]`)
}

func TestErase_ReusedKey(t *testing.T) {
	const row = `"projection":"email","row":`
	for _, test := range []struct {
		first, second, reason string
		status                int
	}{
		{`"stream":"user-7"`, `"stream":"letters"`, "r", 409},
		{`"stream":"user-7"`, `"stream":"mistyped"`, "r", 409},
		{`"tag":"user:7"`, `"tag":"user:8"`, "r", 409},
		{`"positions":[3]`, `"positions":[4]`, "r", 409},
		{row + `"ann"`, row + `"bob"`, "r", 409},
		{row + `"ann"`, row + `"mistyped"`, "other", 409},
		{`"positions":[3]`, `"positions":[3]`, "r", 200},
		{`"stream":"user-7","streams":["letters"]`, `"streams":["letters","user-7"]`, "other", 200},
	} {
		t.Run(test.second, func(t *testing.T) {
			ts := people(t)
			ts.Post("/v1/erasures", `{"reason":"r",`+test.first+`}`, "Idempotency-Key: k").Check(t, 202)
			before := ts.Store.Last()
			ts.Post("/v1/erasures", `{"reason":"`+test.reason+`",`+test.second+`}`, "Idempotency-Key: k").Check(t, test.status)
			for _, e := range ts.Store.All() {
				isOtherCall := e.Type == event.TypeCallConcluded && test.first != test.second
				if e.Position > before && !isOtherCall {
					t.Errorf("the second request wrote a %s event, want at most the record of another call", e.Type)
				}
			}
		})
	}
}

// Only the failed event leads to its failure reason, so it must not be erased in an earlier part.
func TestErase_InterruptedBetweenParts(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"k"}}`)
	w.AddEvents("k-1")
	d := w.Lease(`{}`)[0]
	w.Post("/v1/groups/"+w.Group().Name+"/settle",
		fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"park","reason":"secret"}]}`, d.Event.Position, d.Fence)).Check(t, 200)
	reason := fmt.Sprint("/v1/events/", w.Store.Last())
	w.Get(reason).Check(t, 200, "secret")
	const one = `{"stream":"k-1","type":"T"}` // with the failed event, the row fills one part
	w.Post("/v1/append", `{"events":[`+strings.Repeat(one+",", event.MaxErased-2)+one+`]}`).Check(t, 201)
	w.Do("PUT", "/v1/projections/all", `{"match":{"category":"k"},"key":"'ann'"}`, apitest.IsJSON).Check(t, 202)
	const body = `{"projection":"all","row":"ann","reason":"r"}`
	w.Store.Set(func() {
		w.Store.Defining = func() { w.Store.Set(func() { w.Store.Undefined = errors.New("interrupted") }) }
	})
	w.Post("/v1/erasures", body).Check(t, 504, "interrupted")
	w.Store.Set(func() { w.Store.Defining, w.Store.Undefined = nil, nil })
	w.Post("/v1/erasures", body).Check(t, 202, `"events":10000`)
	w.Get(reason).Check(t, 200, `"erased":true`)
}
