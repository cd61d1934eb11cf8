package httpapi_test

import (
	"context"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// A panic while NDJSON appends are proposed fails only those appends. They are not reported as stored, no later append overtakes
// them, and their memory is released.
func TestPanic_InLineProposal(t *testing.T) {
	for _, path := range []string{"/v1/append?on_error=continue", "/v1/append?on_error=continue&duplex=true"} {
		store := apitest.NewNode()
		store.Hook = func(_ context.Context, a *event.Append) error {
			if a.Events[0].Stream == "a" {
				panic("a fault")
			}
			return nil
		}
		ts := apitest.Serve(t, store)
		named := `{"request":1,` + strings.TrimPrefix(apitest.One("a"), "{")
		got := ts.Do("POST", path, strings.Join([]string{apitest.One("a"), apitest.One("b"), apitest.One("a"), named}, "\n"), apitest.IsLines)
		if n := strings.Count(got.Body, "outcome-unknown"); got.Status != 200 || n == 0 || strings.Count(got.Body, `"status":201`) != 1 {
			t.Errorf("%s: %d %s", path, got.Status, got.Body)
		}
		if !ts.RequestNode().BudgetOf(0).Take(ts.RequestNode().MaxHeldBytes) {
			t.Errorf("%s: the lines still take memory", path)
		} else {
			ts.RequestNode().BudgetOf(0).Release(ts.RequestNode().MaxHeldBytes)
		}
		if after := ts.Post("/v1/append", apitest.One("b")); after.Status != 201 {
			t.Errorf("%s: then %d %s", path, after.Status, after.Body)
		}
	}
}
