package reads_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/sample"
)

// Reads events by a value in their data, including events that predate the projection.
func TestRead_Row(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(10))
	want := map[string][]uint64{}
	rng := rand.New(rand.NewPCG(sample.Seed(t), 0))
	add := func(n int) {
		for i := range n {
			a, b := fmt.Sprint("s", rng.IntN(3)), fmt.Sprint("s", rng.IntN(300))
			at := ts.Store.AddEvents(event.Event{Stream: fmt.Sprintf("order-%d", i%50), Type: "OrderPlaced", Data: fmt.Appendf(nil, `{"lines":[{"sku":%q},{"sku":%q}]}`, a, b)})
			want[a] = append(want[a], at)
			if a != b {
				want[b] = append(want[b], at)
			}
		}
	}
	read := func(query string) (positions []uint64) {
		for path := "/v1/events?projection=sku&limit=700&" + query; path != ""; {
			a := ts.Get(path)
			a.Check(t, http.StatusOK)
			var page struct {
				Events []struct{ Position uint64 }
				Next   string
			}
			if err := json.Unmarshal([]byte(a.Body), &page); err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Events {
				positions = append(positions, e.Position)
			}
			path = page.Next
		}
		return positions
	}
	add(3000)
	ts.Do("PUT", "/v1/projections/sku", apitest.BySKU, apitest.IsJSON).Check(t, http.StatusAccepted)
	add(3000)
	for key, all := range want {
		if got := read("row=" + key); !slices.Equal(got, all) {
			t.Fatalf("%s: %d events, not %d", key, len(got), len(all))
		}
		got := read("order=desc&row=" + key)
		if slices.Reverse(got); !slices.Equal(got, all) {
			t.Fatalf("%s, newest first: %d events, not %d", key, len(got), len(all))
		}
	}
	if got := read("type=Other&row=s1"); len(got) > 0 {
		t.Errorf("of another type: %v", got)
	}
	if got := read("row=none"); len(got) > 0 {
		t.Errorf("of no row: %v", got)
	}
	ts.Get("/v1/events?row=s1").Check(t, http.StatusBadRequest, "must be given together")
	ts.Get("/v1/events?row=s1&projection=none").Check(t, http.StatusNotFound, "no such projection")
	ts.Get("/v1/events?row=s1&projection=sku&follow=true").Check(t, http.StatusBadRequest, "has no meaning for a subscription")
}

// Erased and deleted events are no longer found by value. A token needs access to both the projection and the streams.
func TestRead_RowOmitsRemovedEvents(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for i := range 4 {
		ts.Store.AddEvents(event.Event{Stream: fmt.Sprintf("order-%d", i), Type: "OrderPlaced", Data: []byte(`{"lines":[{"sku":"tea"}]}`)})
	}
	ts.Do("PUT", "/v1/projections/sku", apitest.BySKU, apitest.IsJSON).Check(t, http.StatusAccepted)
	const path = "/v1/events?projection=sku&row=tea"
	found := func(want ...string) {
		t.Helper()
		a := ts.Get(path)
		a.Check(t, http.StatusOK, want...)
		if n := strings.Count(a.Body, `"stream":`); n != len(want) {
			t.Errorf("%d events, not %d: %s", n, len(want), a.Body)
		}
	}
	found("order-0", "order-1", "order-2", "order-3")
	ts.Post("/v1/erasures", `{"stream":"order-1","reason":"r"}`).Check(t, http.StatusAccepted)
	found("order-0", "order-2", "order-3")
	ts.Post("/v1/erasures?dry_run=true", `{"projection":"sku","row":"tea"}`).Check(t, http.StatusOK, `"events":3,`)
	ts.Post("/v1/erasures", `{"projection":"sku","reason":"r"}`).Check(t, http.StatusBadRequest, "must be given together")
	ts.Do("DELETE", "/v1/streams/order-2", "").Check(t, http.StatusOK)
	found("order-0", "order-3")

	other := ts.Store.AddEvents(event.Event{Stream: "order-9", Type: "OrderPlaced", Data: []byte(`{"lines":[{"sku":"salt"}]}`)})
	ts.Post("/v1/erasures", `{"projection":"sku","row":"salt","reason":"r"}`).Check(t, http.StatusAccepted, `"events":1,`)
	ts.Get(fmt.Sprint("/v1/events/", other)).Check(t, http.StatusOK, `"erased":true`)
	if a := ts.Get("/v1/streams/$erasures/events"); strings.Contains(a.Body, "salt") {
		t.Errorf("the log notes what was erased: %s", a.Body)
	}

	ts.Require()
	for rights, want := range map[*event.Rights]int{
		{Projections: []string{"sku"}}:                            http.StatusForbidden,
		{Read: []string{"*"}}:                                     http.StatusOK, // this token may read all projections
		{Read: []string{"order-*"}, Projections: []string{"sku"}}: http.StatusForbidden,
	} {
		ts.Get(path, ts.Token(t, fmt.Sprint(*rights), *rights)).Check(t, want)
	}
	ts.Get(path+"&category=order", ts.Token(t, "no rows", event.Rights{Read: []string{"order-*"}})).Check(t, http.StatusForbidden)
	ts.Get(path+"&category=order", ts.Token(t, "orders", event.Rights{Read: []string{"order-*"}, Projections: []string{"sku"}})).Check(t, http.StatusOK, "order-0")
}
