package e2e

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

// The shared cases in clients/cases/pinned.json cover the other calls.
func TestPinnedTypesOnly(t *testing.T) {
	node := newNode(t)
	if _, err := client.New(client.Config{Nodes: []string{node.URL}, PinnedTypesOnly: true}); err == nil {
		t.Error("New accepted PinnedTypesOnly without Schemas, want an error")
	}
	c := newClient(t, func(cfg *client.Config) {
		cfg.Schemas = map[string]uint32{"LoanOpened": 0, "LoanRenewed": 0, "LoanReturned": 0, "MemberJoined": 0}
		cfg.PinnedTypesOnly = true
	}, node.URL)
	check := func(call string, err error) {
		t.Helper()
		const want = `the nearest pinned type is "LoanReturned"`
		problem, ok := errors.AsType[*client.Problem](err)
		if !ok || problem.Code != client.CodeInvalidRequest || !strings.Contains(problem.Detail, want) {
			t.Errorf("%s returned %v, want an invalid request with %s", call, err, want)
		}
	}

	filter := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"LoanReturnd"}}}}}
	_, err := c.Count(t.Context(), filter, client.ReadOptions{})
	check("Count", err)
	check("Define with Begins", process.Definition{Name: "remind", Key: "loan", Begins: "LoanReturnd"}.Define(t.Context(), c))
	check("Define with Hears", process.Definition{Name: "remind", Key: "loan", Begins: "LoanOpened", Hears: []string{"LoanReturnd"}}.Define(t.Context(), c))

	lines := []event.Append{{Events: []event.Event{{Stream: "loan-1", Type: "LoanReturnd"}}}}
	var rejection error
	for outcome, err := range c.AppendStream(t.Context(), slices.Values(lines), client.PipelineOptions{}) {
		rejection = errors.Join(outcome.Err, err)
	}
	check("AppendStream", rejection)
	if stored := streamOf(node, "loan-1"); len(stored) > 0 {
		t.Errorf("the stream has %d events, want none", len(stored))
	}
}
