package releases_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"cairn/event"
	"cairn/httpapi/apitest"
)

func step(kind, name, definition string) string {
	return fmt.Sprintf(`{"kind":%q,"name":%q,"number":1,"definition":%s}`, kind, name, definition)
}

func TestTry_Refusals(t *testing.T) {
	ts, own := apitest.Serve(t, apitest.NewNode()), []string{"billing*"}
	team := ts.Token(t, "billing", event.Rights{Define: own, Read: own, Append: own})
	ts.Post("/v1/streams/shop-1/events", `{"type":"billing.Shared"}`).Check(t, 201)
	ts.Require()
	var many []string
	for i := range 33 {
		many = append(many, step("projection", fmt.Sprint("billing", i), `{"match":{"category":"billing"}}`))
	}
	before := ts.Store.Last()
	for _, c := range [][2]string{
		{step("group", "shop", `{}`), "may define these names"},
		{step("group", "billing", `{}`), "read"},
		{step("projection", "billing", `{}`), "read"},
		{step("schema", "billing.Shared", `{"schema":{}}`), "applies in every stream"},
		{strings.Join(many, ","), "32"},
		{step("process", "billing", `{"key":"order","begins":"T"}`) + "," + step("group", "billing", `{"key":"tag:cart"}`), "can't be changed"},
		{step("process", "billing", `[]`), "definition of the workflow"},
		{step("group", "billing", `null`), "must be an object"},
		{step("projection", "billing X", `{"match":{"category":"billing"}}`), "name"},
		{step("table", "billing", `{}`), "kind: must be"},
		{`{"kind":"schema","name":"billing"}`, "number"},
	} {
		ts.Post("/v1/releases/try", `{"steps":[`+c[0]+`]}`, team).Check(t, 200, `"refusal"`, c[1])
	}
	ts.Post("/v1/releases/try", `{"steps":[{"kinds":1}]}`, team).Check(t, 400, "kinds")
	ts.Post("/v1/releases/try", `{"steps":[`+strings.Repeat("{},", 2000)+`{}]}`, team).Check(t, 413, "split the release")
	if got := ts.Store.Last(); got != before {
		t.Errorf("the dry runs wrote %d events", got-before)
	}
}

func TestTry_OneSlotPerToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := apitest.ServeInBubble(t, apitest.NewNode())
		first, second := ts.Token(t, "first", event.Rights{Admin: true}), ts.Token(t, "second", event.Rights{Admin: true})
		ts.Require()
		try := func(token string) apitest.Answer { return ts.Post("/v1/releases/try", `{"steps":[]}`, token) }
		try(first).Check(t, 200)
		ts.Store.SetLimit(ts.Store.Last()) // the node lags, so dry runs wait while they hold their slots
		ts.Store.AddEvents(event.Event{Stream: "a", Type: "T"})
		var running sync.WaitGroup
		for _, token := range []string{first, second} {
			running.Go(func() { try(token).Check(t, 200) })
			synctest.Wait()
			try(token).Check(t, 503, "already running")
		}
		ts.Store.SetLimit(0)
		running.Wait()
	})
}
