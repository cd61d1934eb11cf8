package check

import (
	"strings"
	"testing"

	"cairn/jepsen-lite/history"
)

func TestDecisions_Holds(t *testing.T) {
	const misreported = "has a misreported call"
	for _, c := range []struct {
		name, events string
		payment      history.Return // zero if there is no such call
		early        bool
		violation    string
	}{
		{name: "paid", events: "Placed Paid", payment: history.Return{Result: history.Committed, Position: 2}},
		{name: "paid too late", events: "Placed Expired", payment: history.Return{Result: history.Rejected}},
		{name: "unknown payment", events: "Placed Paid", payment: history.Return{Result: history.Unresolved}},
		{name: "unconditional timeout", events: "Placed Paid Expired", payment: history.Return{Result: history.Unresolved}, violation: "ended twice"},
		{name: "repeated timeout", events: "Placed Expired Expired", violation: "ended twice"},
		{name: "lost timer", events: "Placed", violation: "never ended"},
		{name: "timer without its events", events: "Expired", violation: "was not placed exactly once"},
		{name: "early timeout", events: "Placed Expired", early: true, violation: "expired early"},
		{name: "invented payment", events: "Placed Paid", violation: "was paid by no client"},
		{name: "lost payment", events: "Placed Expired", payment: history.Return{Result: history.Committed, Position: 2}, violation: misreported},
		{name: "position before the payment", events: "Placed Paid", payment: history.Return{Result: history.Committed, Position: 1}, violation: misreported},
		{name: "stored despite a rejection", events: "Placed Paid", payment: history.Return{Result: history.Rejected}, violation: misreported},
		{name: "stored despite a failure", events: "Placed Paid", payment: history.Return{Result: history.NotWritten}, violation: misreported},
	} {
		t.Run(c.name, func(t *testing.T) {
			var s story
			hold := history.Hold{Stream: "hold-1", Language: "go", Recipe: history.WorkflowRecipe}
			for i, name := range strings.Fields(c.events) {
				e := history.Event{Position: uint64(i + 1), Stream: hold.Stream, Type: "Hold" + name + hold.Suffix()}
				if !c.early {
					e.Time = int64(i) * int64(history.HoldTime)
				}
				s.log = append(s.log, e)
			}
			s.h.Ops = []history.Op{{Hold: &history.HoldCall{Hold: hold, Type: history.HoldPlaced, Return: history.Return{Result: history.Unresolved}}}}
			if c.payment.Result != "" {
				s.h.Ops = append(s.h.Ops, history.Op{Hold: &history.HoldCall{Hold: hold, Type: history.HoldPaid, Return: c.payment}})
			}
			s.wantViolation(t, c.violation)
		})
	}
}
