package check

import (
	"cmp"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

func TestOrders(t *testing.T) {
	up := history.Event{Stream: "fulfil", Type: "fulfil.Woken", ID: "w"}
	paid := history.Event{Stream: "order-7", Type: "Paid"}
	for _, test := range []struct {
		name, want string
		heard      []history.Event // events that the workflow receives, one per second from position 3
		story      string
		data       string // data of the Waited event
	}{
		{"paid", "", []history.Event{paid, up}, "Begun Charged Waiting Waited Sleeping Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"three versions of the program", "", []history.Event{paid, up}, "Begun Charged Waiting Checked Waiting Waited Sleeping Waited Shipped Begun Charged Thanked Ended", `{"heard":3}`},
		{"not paid in time", "", []history.Event{up, paid}, "Begun Charged Waiting Waited Refunded Ended", `{}`},
		{"not paid, although it was in time", "the event at position 3 came first", []history.Event{paid, up}, "Begun Charged Waiting Waited Refunded Ended", `{}`},
		{"paid and not shipped", "received Paid, but ran these steps", []history.Event{paid}, "Begun Charged Waiting Waited Refunded Ended", `{"heard":3}`},
		{"a step twice", "has an invalid step sequence (checked 0 times", []history.Event{paid}, "Begun Charged Charged Waiting Waited Sleeping Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"a new step twice", "checked 2 times", []history.Event{paid}, "Begun Charged Checked Checked Waited Sleeping Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"another new step twice", "thanked 2 times", []history.Event{paid}, "Begun Charged Waited Waited Shipped Begun Thanked Charged Thanked Ended", `{"heard":3}`},
		{"no sleep", "invalid step sequence", []history.Event{paid}, "Begun Charged Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"a wait twice", "invalid step sequence", []history.Event{paid}, "Begun Charged Waited Waited Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"a wait for the payment again", "invalid step sequence", []history.Event{paid}, "Begun Charged Waited Sleeping Waiting Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"a sleep that ends early", "had the deadline 1970-01-01 00:01:00", []history.Event{paid}, "Begun Charged Waited Sleeping:long Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"a restart with an id by chance", "fulfil.Begun of order:7, at position 9, has the id chance", []history.Event{paid}, "Begun Charged Waited Waited Shipped Begun:id Charged Ended", `{"heard":3}`},
		{"a step with an id by chance", "Charged of order:7, at position 10, has the id chance", []history.Event{paid}, "Begun Charged Waited Waited Shipped Begun Charged:id Ended", `{"heard":3}`},
		{"a step that got another key", `the data "chance"`, []history.Event{paid}, "Begun Charged:key Waited Waited Shipped Begun Charged Ended", `{"heard":3}`},
		{"asleep for ever", "invalid step sequence", nil, "Begun Charged Waiting", ``},
		{"never begun", "invalid step sequence", nil, "", ``},
		{"heard nothing", "which is not one of its events", nil, "Begun Charged Waited Sleeping Waited Shipped Begun Charged Ended", `{"heard":9}`},
		{"too early", "had the deadline 1970-01-01 00:00:04", []history.Event{paid, up}[1:], "Begun Charged Waiting:longer Waited Refunded Ended", `{}`},
		{"a sleep that is skipped", "came 0s after Paid, and the process had to wait for 1s", []history.Event{paid}, "Begun Charged Waited Waited Shipped:early Begun Charged Ended", `{"heard":3}`},
		{"a wait that is skipped", "came 0s after OrderPlaced, and the process had to wait for 2s", []history.Event{{Stream: "fulfil", Type: "fulfil.Woken", ID: "w", Time: 2e9}}, "Begun Charged Waited Refunded:early Ended", `{}`},
	} {
		t.Run(test.name, func(t *testing.T) {
			v := orders.run(newEvidence(&history.History{WorkDone: true, Nodes: []history.Node{{Name: "n1", Events: orderLog(t, test.heard, test.story, test.data)}}}), Options{})
			if problems := strings.Join(v.Problems, "\n"); v.Valid != (test.want == "") || !strings.Contains(problems, test.want) {
				t.Errorf("valid: %v, %s, want %q", v.Valid, problems, test.want)
			}
		})
	}
	l := &workLog{t: t}
	l.add("$group-fulfil", event.TypeSettled, event.Settled{Results: []event.Result{{Key: "order:7", Position: 1, Result: event.ResultPark}}})
	if v := orders.run(newEvidence(&history.History{Nodes: []history.Node{{Events: l.events}}}), Options{}); v.Valid {
		t.Error("a process that needs a person is no problem")
	}
}

// orderLog returns a log with one order, in which each event's time in seconds equals its position. Each word of the argument
// story describes an event, optionally followed by a colon and a defect to inject.
func orderLog(t *testing.T, heard []history.Event, story, waited string) []history.Event {
	l := &workLog{t: t}
	l.add(event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{Name: "fulfil", Definition: []byte(`{}`)})
	add := func(e history.Event, data string) {
		l.add(e.Stream, e.Type, nil)
		last := &l.events[len(l.events)-1]
		last.ID, last.Data, last.Tags, last.Time = e.ID, []byte(data), []string{"order:7"}, cmp.Or(e.Time, last.Time)
	}
	begun := event.Event{Stream: "order-7", ID: "placed"}
	add(history.Event{Stream: begun.Stream, Type: "OrderPlaced", ID: begun.ID}, `{}`)
	for _, e := range heard {
		add(e, `{}`)
	}
	for i, word := range strings.Fields(story) {
		what, wrong, _ := strings.Cut(word, ":")
		e, data := history.Event{Stream: "fulfil-7", Type: "fulfil." + what}, `{}`
		switch what {
		case "Charged", "Checked", "Shipped", "Refunded", "Thanked":
			e.Type, e.ID = what, client.ReactionID(&begun, "fulfil/"+what, 0)
			data = `"` + e.ID + `"`
		case "Begun":
			if i > 0 {
				e.ID = client.ReactionID(&begun, "fulfil/fulfil.Begun", 0)
				begun = event.Event{Stream: e.Stream, ID: e.ID}
			}
		case "Waiting":
			data = `{"until":"1970-01-01T00:00:03Z"}`
		case "Restored":
			e = history.Event{Stream: event.StreamLog, Type: event.TypeLogRestored}
		case "Sleeping":
			e.Type, data = "fulfil.Waiting", `{"for":[],"until":"1970-01-01T00:00:03Z"}`
		case "Waited":
			e.ID, data = "w", waited
		}
		switch wrong {
		case "id":
			e.ID = "chance"
		case "key":
			data = `"chance"`
		case "longer":
			data = `{"until":"1970-01-01T00:00:04Z"}`
		case "long":
			data = `{"for":[],"until":"1970-01-01T00:01:00Z"}`
		}
		add(e, data)
		if wrong == "early" { // backdate this event to the last one that the workflow received, so that its wait ends too early
			l.events[len(l.events)-1].Time = l.events[1+len(heard)].Time
		}
	}
	return l.events
}
