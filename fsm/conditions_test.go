package fsm_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// Conditions that scan too much of the log are rejected before the proposal, and a scan stops when its caller cancels.
func TestPrecheck_Bounded(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.ConditionSteps = 20_000 })
	defer m.Close()
	var entries []entry
	for i := range 10_000 {
		tag := []string{"left", "right"}[i%2]
		entries = append(entries, entry{time: int64(i), appends: []event.Append{One("a", "T", func(e *event.Event) { e.Tags = []string{tag} })}})
	}
	Outcomes(t, m, rafted(entries))
	never := event.Condition{Kind: event.NoMatch, Query: event.Query{Items: []event.QueryItem{{Tags: []string{"left", "right"}}}}}
	a := One("a", "T")
	a.Conditions = []event.Condition{never}
	if _, refusal, err := m.Precheck(t.Context(), &a); refusal != nil || err != nil {
		t.Errorf("one: %+v, %v", refusal, err)
	}
	for range 5 {
		a.Conditions = append(a.Conditions, never)
	}
	_, refusal, err := m.Precheck(t.Context(), &a)
	if err != nil || refusal == nil || refusal.Code != event.Refused || !strings.Contains(refusal.Reason, "too many events") {
		t.Errorf("six: %+v, %v", refusal, err)
	}
	gone, leave := context.WithCancel(t.Context())
	leave()
	a.Conditions = []event.Condition{never}
	if _, _, err := m.Precheck(gone, &a); !errors.Is(err, context.Canceled) {
		t.Errorf("for nobody: %v", err)
	}
}
