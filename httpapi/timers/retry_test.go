package timers_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// wipe releases the payloads of the deletion at the end of the log.
func (h *holds) wipe() {
	h.t.Helper()
	var all event.DeletionsReleased
	deletions := h.Store.Machine.Deletions()
	for at, ok := deletions.Next(1); ok; at, ok = deletions.Next(at + 1) {
		all.Deletions = append(all.Deletions, at)
	}
	release := apitest.Command(h.t, event.StreamDeletions, event.TypeDeletionsReleased, all)
	o, err := h.Store.ProposeSystem(h.t.Context(), release)
	if err != nil || !o.OK() {
		h.t.Fatalf("release: got %+v, %v, want success", o, err)
	}
}

func (h *holds) erase(selector string) {
	h.t.Helper()
	h.Post("/v1/erasures", `{`+selector+`,"reason":"request 1"}`).Check(h.t, 202)
}

// Each delivery of a message reads the stream again, and appends with the message's ID and a key of its own, as Decide does.
func TestRetry_RedeliveredDecision(t *testing.T) {
	for _, c := range []struct {
		name, flag string
		hasPayload bool
		remove     func(*holds)
	}{
		{"truncated", "deleted", true, func(h *holds) { h.Do("DELETE", "/v1/streams/hold-1?before=2", "").Check(h.t, 200) }},
		{"deleted", "deleted", true, (*holds).delete},
		{"wiped", "deleted", false, func(h *holds) { h.delete(); h.wipe() }},
		{"erased", "erased", false, func(h *holds) { h.erase(`"stream":"hold-1"`) }},
	} {
		for _, version := range []uint32{event.ClusterVersionTimeouts, event.ClusterVersionRemovedRetries} {
			t.Run(fmt.Sprintf("%s, version %d", c.name, version), func(t *testing.T) {
				h := serveHoldsAt(t, version)
				decided := func(fields string) string {
					return `{"events":[{"stream":"hold-1","id":"message-1",` + fields + `}],"conditions":[` + h.basis() + `],` +
						`"timers":[{"key":"k","in":"1m",` + expired + `}]}`
				}
				const paid, again = `"type":"Paid","data":5`, "Idempotency-Key: second"
				h.Post("/v1/append", decided(paid), "Idempotency-Key: first").Check(t, 201)
				h.add("Closed")
				c.remove(h)

				rejected := []string{`"type":"Refunded","data":5`, paid + `,"tags":["other"]`}
				if c.hasPayload {
					rejected = append(rejected, `"type":"Paid","data":6`)
				}
				if version < event.ClusterVersionRemovedRetries {
					rejected = append(rejected, paid)
				} else {
					postUnwritten(t, h.Server, decided(paid), again).Check(t, 200, `"duplicate":true`, `"`+c.flag+`":true`)
				}
				for _, fields := range rejected {
					postUnwritten(t, h.Server, decided(fields), again).CheckProblem(t, 409, api.CodeIDReused, "deleted or erased")
				}
			})
		}
	}
}

func TestRetry_RemovedTimer(t *testing.T) {
	const scheduled = `{"in":"1m","events":[{"stream":"hold-1","type":"Expired","data":5}]}`
	const key = "Idempotency-Key: k"
	for _, c := range []struct {
		name, flag string
		hasFired   bool
		remove     func(*holds)
	}{
		{"erased by stream", "erased", false, func(h *holds) { h.erase(`"stream":"hold-1"`) }},
		{"erased by prefix", "erased", false, func(h *holds) { h.erase(`"stream_prefix":"hold-"`) }},
		{"erased and then due", "erased", false, func(h *holds) { h.erase(`"stream":"hold-1"`); h.expect(api.TimerErased) }},
		{"fired and erased", "erased", true, func(h *holds) { h.erase(`"stream":"hold-1"`) }},
		{"fired and wiped", "deleted", true, func(h *holds) { h.delete(); h.wipe() }},
	} {
		for _, version := range []uint32{event.ClusterVersionTimeouts, event.ClusterVersionRemovedRetries} {
			t.Run(fmt.Sprintf("%s, version %d", c.name, version), func(t *testing.T) {
				h := serveHoldsAt(t, version)
				h.Post("/v1/append", scheduled, key).Check(t, 202)
				if c.hasFired {
					h.expect(api.TimerFired)
				}
				c.remove(h)

				rejected := []string{
					strings.ReplaceAll(scheduled, "hold", "cart"),
					strings.Replace(scheduled, `"in":"1m"`, `"at":"2099-01-01T00:00:00Z"`, 1),
				}
				if c.hasFired {
					rejected = append(rejected, strings.Replace(scheduled, "Expired", "Paid", 1))
				}
				if version < event.ClusterVersionRemovedRetries {
					rejected = append(rejected, scheduled)
				} else {
					postUnwritten(t, h.Server, scheduled, key).Check(t, 202, `"timer":"k/0"`, `"`+c.flag+`":true`)
				}
				for _, body := range rejected {
					postUnwritten(t, h.Server, body, key).Check(t, 409)
				}
			})
		}
	}
}

func TestRetry_TimerErasedWithWholeStream(t *testing.T) {
	h := serveHolds(t)
	h.Post("/v1/streams/hold-1/events", `{"type":"Held","tags":["customer:1"]}`).Check(t, 201)
	h.schedule("k", "")
	h.erase(`"tag":"customer:1","whole_streams":true`)
	postUnwritten(t, h.Server, `{"in":"1m",`+expired+`}`, "Idempotency-Key: k").Check(t, 202, `"erased":true`)
}
