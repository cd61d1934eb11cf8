package projections_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// An expression filters the rows, also at earlier positions.
func TestRows_Where(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for i := range 40 {
		ts.Store.AddEvents(event.Event{Stream: fmt.Sprintf("order-%02d", i), Type: "Placed", Data: []byte(fmt.Sprintf(`{"total":%d}`, i))})
	}
	ts.Store.AddEvents(event.Event{Stream: "order-39", Type: "Noted", Data: []byte(`{"total":null,"note":"x"}`)})
	ts.Do("PUT", "/v1/projections/orders", `{}`, apitest.IsJSON).Check(t, 202, `"live"`)
	const path = "/v1/projections/orders/rows?limit=3&where="
	var keys []string
	for after := ""; ; {
		a := ts.Get(path + url.QueryEscape(`state.total % 10 == 7 || key.endsWith("11")`) + "&after=" + after)
		var page struct {
			Rows   []struct{ Key string }
			Next   string
			Failed struct {
				Rows        int
				Key, Reason string
			}
		}
		if err := json.Unmarshal([]byte(a.Body), &page); err != nil || a.Status != 200 {
			t.Fatalf("%d %s", a.Status, a.Body)
		}
		for _, row := range page.Rows {
			keys = append(keys, row.Key)
		}
		if page.Next == "" {
			if page.Failed.Rows != 1 || page.Failed.Key != "order-39" || page.Failed.Reason == "" {
				t.Errorf("a row without total is not named: %s", a.Body)
			}
			break
		}
		after = page.Next
	}
	if got := strings.Join(keys, " "); got != "order-07 order-11 order-17 order-27 order-37" {
		t.Errorf("got %s", got)
	}
	ts.Get(path+url.QueryEscape(`state.total == 39`)+"&at_position=41").Check(t, 200, `{"rows":[{"key":"order-39",`)
	ts.Get(path+url.QueryEscape(`state.total +`)).Check(t, 400, "where: line 1, column ")
	ts.Get(path+url.QueryEscape(`event.total == 1`)).Check(t, 400, "where: line 1, column 1")
	ts.Get(path+url.QueryEscape(`'text'`)).Check(t, 400, "true or false")
}

// A row's history includes event data only for callers that may read the events.
func TestRowHistory_WithEvents(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(`{"total":5,"note":"` + strings.Repeat("x", 100) + `"}`)})
	ts.Do("PUT", "/v1/projections/orders", `{"match":{"category":"order"},"when":{"*":"{'total': event.data.total}"}}`, apitest.IsJSON).Check(t, 202, `"live"`)
	const path = "/v1/projections/orders/rows/order-1/history?preview=20"
	ts.Get(path).Check(t, 200, `"state":{"total":5},"event":{"position":2,`, `"data_size":`)
	rows := ts.Token(t, "rows", event.Rights{Projections: []string{"orders"}})
	ts.Require()
	if a := ts.Get(path, rows); a.Status != 200 || strings.Contains(a.Body, "data_size") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
}
