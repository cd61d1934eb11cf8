package processes_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

func TestStep_Conditions(t *testing.T) {
	const did = `"did":{"type":"Checked","decides":true,"data":true,"also":[{"stream":"order-1","type":"Expired"}],"conditions":[{"stream":"order-1","version":%d}]}`
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	s.add("Viewed", 1)
	s.unchanged(func() {
		r.report(fmt.Sprintf(did, 1)).Check(t, 200, `"conflict":true`)
		r.report(fmt.Sprintf(did, -1)).Check(t, 200, `"how":"park"`, "had no effect: conditions[0]")
	})
	r.report(fmt.Sprintf(did, 2)).Check(t, 200, `"step":"Checked"`)
	s.Get("/v1/streams/order-1/events").Check(t, 200, "Expired")
}

// A guard's rejection is the step's failure if the rejected events were its only effect.
func TestStep_GuardRejectsEvents(t *testing.T) {
	const fails, parks = `"failure":`, `"how":"park"`
	for _, c := range []struct {
		version      uint32
		result, want string
	}{
		{event.ClusterVersionSteps, `"data":null`, fails},
		{event.ClusterVersionSteps, `"data":{ }`, fails},
		{event.ClusterVersionSteps, `"data":true,"decides":true`, fails},
		{event.ClusterVersionSteps, `"data":true`, parks},
		{event.ClusterVersionSteps - 1, `"data":null`, fails},
		{event.ClusterVersionSteps - 1, `"data":{ }`, parks},
	} {
		s := shop{apitest.Serve(t, apitest.NewNodeAt(c.version)), t}
		s.put(fulfil, definition).Check(t, 204)
		s.put("/v1/projections/stock", `{"match":{"category":"stock"},"init":{"left":0},"when":{"Taken":"{'left': state.left - 1}"},"guards":{"Taken":[{"rule":"state.left > 0","message":"sold out"}]}}`).Check(t, 202)
		s.Store.Enforce()
		s.add("Placed", 1)
		s.lease().report(`"did":{"type":"Reserved","also":[{"stream":"stock-1","type":"Taken"}],`+c.result+`}`).Check(t, 200, c.want, "sold out")
	}
}

func TestWait_TimeoutIsExplicit(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	r.report(`"waits":{"for":["Paid"],"limit":"0s"}`).Check(t, 200, `"timed_out":true`)
	r.report(`"opens":true`).Check(t, 200, `"timed_out":true`)
}

// Each body is small enough to be free, but its decoded list is not.
func TestReport_ListsCountAgainstBudget(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r, node := s.lease(), s.RequestNode()
	list := func(element string, n int) string { return "[" + strings.Repeat(element+",", n-1) + element + "]" }
	reports := map[string]string{`"did":{"type":"A","also":%s}`: "{}", `"did":{"type":"A","conditions":%s}`: "{}", `"waits":{"for":%s}`: `""`, `"fails":{"undo":%s}`: `""`}
	for report, element := range reports {
		r.report(fmt.Sprintf(report, list(element, 10_001))).Check(t, 413, "over the limit of 10000")
	}
	defer s.TakeMemory(0, node.MaxHeldBytes)()
	r.report(`"opens":true`+strings.Repeat(" ", 3100)).Check(t, 200)
	for report, element := range reports {
		r.report(fmt.Sprintf(report, list(element, 1000))).Check(t, 503, "overloaded")
	}
	r.report(`"opens":true,"left":`+list("1", 1500)).Check(t, 503, "overloaded")
	r.report(`"did":{"type":"A","also":`+list("{}", 400)+`}`).Check(t, 503, "overloaded") // only the decoded events exceed the free memory
	s.put(fulfil, `{"key":"order","begins":"Placed","hears":`+list(`""`, 1000)+`}`).Check(t, 503, "overloaded")
}
