package reads_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// Subscribers share the encoded bytes of a new event only if they request the same representation.
func TestFollow_SharesEncodingsByForm(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const increment = `{"schema":{},"upcast":"{'n': data.n + 1}","examples":[{"old":{"n":1},"new":{"n":2}}]}`
	ts.Registers(t, "T", increment, increment)
	forms := []string{"", "raw=true", "schema=T:1", "preview=3", "", "schema=T:1"}
	var tails []*apitest.Tail
	for _, form := range forms {
		tail := ts.Follow(ts.HTTP2, "/v1/streams/a/events?"+form, "Accept: text/event-stream")
		tail.History()
		tails = append(tails, tail)
	}
	for range 10 {
		position := ts.Store.AddEvents(event.Event{Stream: "a", Type: "T", Schema: event.BeforeSchemas, Data: []byte(`{"n":1}`)})
		for i, form := range forms {
			want := strings.TrimSpace(ts.Get(fmt.Sprint("/v1/events/", position, "?", form)).Body)
			if got := tails[i].Message(); !strings.HasSuffix(got, want) {
				t.Fatalf("%q: got %s, want %s", form, got, want)
			}
		}
	}
}
