package node_test

import (
	"fmt"
	"net/http"
	"testing"

	"cairn/client/api"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// releaseInFixture uses the features of cluster version 10: a release that renames a type and converts a wiped event, and
// one that drops that event from a total because it cannot be converted.
func releaseInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	ask := func(method, path, body string) {
		t.Helper()
		if status := nodetest.Ask(t, n, method, path, body, nil); status >= 300 {
			t.Fatalf("%s %s: got status %d, want success", method, path, status)
		}
		eventually.True(t, "the definitions to be active", func() bool { return n.Machine().Catalog().Complete() })
	}
	expectSum := func(name string, want int) {
		t.Helper()
		var row struct{ State struct{ Sum int } }
		nodetest.Ask(t, n, "GET", "/v1/projections/"+name+"/rows/till-1", "", &row)
		if row.State.Sum != want {
			t.Fatalf("sum of %s = %d, want %d", name, row.State.Sum, want)
		}
	}
	for _, typ := range []string{"sold", "tipped"} {
		ask("PUT", "/v1/types/"+typ+"/schemas/1", `{"schema":{}}`)
		ask("PUT", "/v1/projections/"+typ, `{"init":{"sum":0},"when":{"`+typ+`":"{'sum': state.sum + event.data.amount}"}}`)
	}
	for _, amount := range []int{100, -30} {
		for _, typ := range []string{"sold", "tipped"} {
			ask("POST", "/v1/streams/till-1/events", fmt.Sprintf(`{"type":%q,"data":{"amount":%d,"rate":2,"note":"%0500d"}}`, typ, amount, 0))
		}
	}
	ask("DELETE", "/v1/streams/till-1?before=3", "")
	eventually.True(t, "the truncated payloads to be wiped", func() bool {
		deletions := n.Machine().Deletions()
		return deletions.IsPermitted(deletions.NewestPosition()) && n.Machine().Storage().WipedPosition() >= deletions.LastPermitPosition()
	})

	ask("POST", "/v1/releases", `{"steps":[
		{"kind":"schema","name":"sold","number":2,"definition":{"schema":{},"renamed":"billed","upcast":"data","examples":[{"old":{},"new":{}}]}},
		{"kind":"schema","name":"billed","number":1,"definition":{"schema":{},"upcast":"{'amount': data.amount * 100, 'note': data.note}",
			"examples":[{"old":{"amount":1,"note":""},"new":{"amount":100,"note":""}}]}}]}`)
	expectSum("sold", 7000)

	const byRate = `{"schema":{},"upcast":"{'amount': data.amount * data.rate}","examples":[{"old":{"amount":1,"rate":2},"new":{"amount":2}}]}`
	if got := nodetest.Ask(t, n, "PUT", "/v1/types/tipped/schemas/2", byRate, nil); got != http.StatusConflict {
		t.Fatalf("an upcast that reads a wiped field: got status %d, want 409 %s", got, api.CodeDropsDeleted)
	}
	ask("PUT", "/v1/types/tipped/schemas/2?drop_deleted=tipped,sold", byRate)
	expectSum("tipped", -60)
	expectSum("sold", 7000)
}

// timeOutInFixture sets two timers that depend on there being no later event, and cancels one with an append.
func timeOutInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	const timer = `{"key":%q,"at":"2090-01-01T00:00:00Z","events":[{"stream":"hold-10","type":"Expired"}],"conditions":[{"stream":"hold-10","no_later_events":true}]}`
	for _, body := range []string{
		fmt.Sprintf(`{"events":[{"stream":"hold-10","type":"Held"}],"timers":[`+timer+`,`+timer+`]}`, "expire-10", "remind-10"),
		`{"events":[{"stream":"hold-10","type":"Noticed"}],"cancel_timers":["remind-10/0"]}`,
	} {
		if got := nodetest.Ask(t, n, "POST", "/v1/append", body, nil); got != http.StatusCreated {
			t.Fatalf("%s: got status %d, want 201", body, got)
		}
	}
}

func TestRelease_WipedEvents(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	releaseInFixture(t, w.Node)
	w.Stop()
	nodetest.WantWhole(t, w.Options.Dir)
}
