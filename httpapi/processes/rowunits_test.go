package processes_test

import (
	"fmt"
	"testing"
)

// The rows are in cents, and the worker uses euros. Only a condition that depends on an amount is refused.
func TestRowWait_OtherUnitInOtherField(t *testing.T) {
	const settled, refused = `"how":"settled"`, "another unit"
	for _, c := range []struct{ more, where, want string }{
		{"", "state.count > 1", settled},
		{"", "state.note == 'x'", settled},
		{"", "state.total > 1000", refused},
		{"", "state.previous > 1000", refused},
		{"", "size(state) > 9", refused},
		{`,"ends":{"Sent":"event.data.amount > 1000"}`, "state.count > 1", refused},
		{`,"key":"event.data.amount > 1000 ? 'large' : event.stream"`, "state.count > 1", refused},
	} {
		t.Run(c.where+c.more, func(t *testing.T) {
			s := serveShop(t)
			s.put("/v1/types/Sent/schemas/1", `{"schema":{}}`).Check(t, 201)
			s.Post("/v1/streams/payment-1/events", `{"type":"Sent","data":{"amount":5,"note":"a"}}`).Check(t, 201)
			s.put("/v1/types/Sent/schemas/2", `{"schema":{},"upcast":"{'amount': data.amount * 100, 'note': data.note}",
				"downcast":"{'amount': data.amount / 100, 'note': data.note}","examples":[{"old":{"amount":1,"note":"a"},"new":{"amount":100,"note":"a"}}]}`)
			s.Store.Enforce()
			s.put("/v1/projections/paid", `{"match":{"types":["Sent"]},"init":{"total":0,"count":0},"schemas":{"Sent":2},
				"when":{"Sent":"{'total': event.data.amount, 'previous': state.total, 'count': state.count + 1, 'note': event.data.note}"}`+c.more+"}").Check(t, 202)
			s.Store.Enforce()

			s.add("Placed", 1)
			r := s.lease()
			r.query = "?schema=Sent:1"
			r.report(`"opens":true`).Check(t, 200, `"begun"`)
			r.report(fmt.Sprintf(`"waits":{"row":{"projection":"paid","key":"payment-1","where":%q}}`, c.where)).Check(t, 200, c.want)
		})
	}
}

// A release changes a total of 5 euros between euros and cents, while a workflow waits for 100 euros. In one direction the stored
// condition becomes true, and in the other it stays false.
func TestRowWait_OtherUnit(t *testing.T) {
	limits := map[int]int{1: 100, 2: 10_000} // by schema version
	for before, after := range map[int]int{1: 2, 2: 1} {
		s := serveShop(t)
		s.put("/v1/types/Sent/schemas/1", `{"schema":{}}`).Check(t, 201)
		s.Post("/v1/streams/payment-1/events", `{"type":"Sent","data":{"amount":5}}`).Check(t, 201)
		s.put("/v1/types/Sent/schemas/2", `{"schema":{},"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}",
			"examples":[{"old":{"amount":1},"new":{"amount":100}}]}`)
		s.Store.Enforce()
		define := func(version int, more string) {
			const paid = `{"match":{"types":["Sent"]},"when":{"Sent":"{'total': event.data.amount}"},"schemas":{"Sent":%d}%s}`
			s.put("/v1/projections/paid", fmt.Sprintf(paid, version, more)).Check(t, 202)
			s.Store.Enforce()
		}
		wait := func(r *run, version int, want ...string) {
			t.Helper()
			r.query = fmt.Sprint("?schema=Sent:", version)
			r.report(`"opens":true`).Check(t, 200, `"begun"`)
			r.report(fmt.Sprintf(`"waits":{"row":{"projection":"paid","key":"payment-1","where":"state.total >= %d"}}`, limits[version])).Check(t, 200, want...)
		}

		define(before, "")
		s.add("Placed", 1)
		r := s.lease()
		wait(r, after, `"how":"retry"`, "another unit")
		wait(r, before, `"how":"settled"`)

		define(after, "")
		r = s.lease()
		wait(r, before, `"how":"retry"`, "another unit")
		wait(r, after, `"how":"settled"`)

		s.Post("/v1/streams/payment-1/events", `{"type":"Sent","schema":2,"data":{"amount":1000000}}`).Check(t, 201)
		r = s.lease()
		define(after, fmt.Sprintf(`,"readers":{"Sent":[%d]}`, before))
		wait(r, before, `"outcome"`)
	}
}
