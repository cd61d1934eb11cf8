package httpapi

import (
	"context"
	"strings"
	"testing"

	"cairn/event"
)

// A panic while lines are proposed ends none but these lines: nothing is said to be appended that may not be,
// nothing overtakes them, and the memory that they took is free again.
func TestPanic_OfLines(t *testing.T) {
	for _, path := range []string{"/v1/append?on_error=continue", "/v1/append?on_error=continue&duplex=true"} {
		store := newNode()
		store.hook = func(_ context.Context, a *event.Append) error {
			if a.Events[0].Stream == "a" {
				panic("a fault")
			}
			return nil
		}
		ts := serve(t, store)
		named := `{"request":1,` + strings.TrimPrefix(one("a"), "{")
		got := ts.do("POST", path, strings.Join([]string{one("a"), one("b"), one("a"), named}, "\n"), isLines)
		if n := strings.Count(got.body, "outcome-unknown"); got.status != 200 || n == 0 || strings.Count(got.body, `"status":201`) != 1 {
			t.Errorf("%s: %d %s", path, got.status, got.body)
		}
		if !ts.node.Budget.Sem.TryAcquire(ts.node.MaxHeldBytes) {
			t.Errorf("%s: the lines still take memory", path)
		} else {
			ts.node.Budget.Sem.Release(ts.node.MaxHeldBytes)
		}
		if after := ts.post("/v1/append", one("b")); after.status != 201 {
			t.Errorf("%s: then %d %s", path, after.status, after.body)
		}
	}
}
