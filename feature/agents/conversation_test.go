package agents

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// find_events shows an agent framework's checkpoint events as readable messages, and can select them by correlation ID.
func TestFind_Conversation(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		n.Add(
			event.Event{Stream: "order-1", Type: "OrderPlaced", CorrelationID: "case-1", Data: []byte(`{"total":5}`)},
			event.Event{
				Stream: "langgraph-7", Type: "CheckpointSaved", CorrelationID: "case-1", Data: []byte(`{"channel_values":{"id":["langchain_core"]}}`),
				Meta: []byte(`{"said":[{"who":"user","text":"A train?"},{"who":"planner","tool":"find","text":"{}","duration":"1s"}]}`),
			},
			event.Event{Stream: "order-2", Type: "OrderPlaced", CorrelationID: "case-2"},
		)
		for _, args := range []arguments{{"correlation_id": "case-1"}, {"correlation_id": "case-1", "after": 0}, {"correlation_id": "case-1", "stream": "langgraph-7"}} {
			s := a.ask("find_events", args)
			if !strings.Contains(s, "CheckpointSaved user: A train? · planner calls find {} (1s)\n") || strings.Contains(s, "langchain_core") || strings.Contains(s, "order-2") {
				t.Errorf("%v: %s", args, s)
			}
			if (args["stream"] == nil) != strings.Contains(s, "order-1") {
				t.Errorf("%v: %s", args, s)
			}
		}
		if s := a.ask("find_events", arguments{"position": 3}); !strings.Contains(s, "| correlation_id: case-1\n") || !strings.Contains(s, "user: A train?") || strings.Contains(s, "langchain_core") {
			t.Errorf("%s", s)
		}
	})
}

// Every tool that lists events shows a message, even if its meta is too long for the event preview.
func TestFind_LongMessage(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		meta := fmt.Appendf(nil, `{"said":[{"who":"user","text":"A train?%s The end."}]}`, strings.Repeat(" Please.", 200))
		n.Add(event.Event{Stream: "task-7", Type: "CheckpointSaved", Data: []byte(`{"id":["langchain_core"]}`), Meta: meta})
		for _, s := range []string{
			a.ask("find_events", nil), a.ask("find_events", arguments{"stream": "task-7"}), a.ask("find_events", arguments{"after": 0}), a.ask("describe_log", nil),
			a.ask("append_events", arguments{"as": "Ada", "looked_at": "1", "events": []any{arguments{"stream": "task-7", "type": "Done"}}}),
		} {
			if !strings.Contains(s, "CheckpointSaved user: A train? Please.") || strings.Contains(s, "langchain_core") {
				t.Errorf("%s", s)
			}
		}
		if s := a.ask("find_events", arguments{"position": 2}); !strings.Contains(s, "Please. The end.") || strings.Contains(s, "langchain_core") {
			t.Errorf("%s", s)
		}
	})
}

// Lists omit checkpoint events without messages unless their type is requested. Application events keep their data.
func TestFind_OmitsCheckpointsWithoutMessages(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		n.Add(event.Event{Stream: "langgraph-7", Type: "Booked", Data: []byte(`{"seat":14}`), Meta: []byte(`{"said":[{"who":"user","text":"A train?"}]}`)})
		for range 2 * maxLines {
			n.Add(event.Event{Stream: "langgraph-7", Type: "WritesSaved", Data: []byte(`{}`), Meta: []byte(`{"said":[]}`)})
		}
		for _, args := range []arguments{nil, {"stream": "langgraph-7"}, {"after": 0}} {
			if s := a.ask("find_events", args); !strings.Contains(s, "user: A train?") || strings.Contains(s, "WritesSaved") {
				t.Errorf("%v: %s", args, s)
			}
		}
		if s := a.ask("find_events", arguments{"types": []string{"WritesSaved"}}); strings.Count(s, "WritesSaved") != maxLines {
			t.Errorf("%s", s)
		}
		if s := a.ask("find_events", arguments{"position": 2}); !strings.Contains(s, `user: A train? {"seat":14}`) {
			t.Errorf("%s", s)
		}
	})
}

// describe_log shows rare event types even after hundreds of events of another type.
func TestDescribe_RareTypes(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		n.Add(event.Event{Stream: "order-1", Type: "OrderPlaced", Tags: []string{"customer:1"}, Data: []byte(`{"total":5}`)})
		for i := range maxSample {
			n.Add(event.Event{Stream: "langgraph-7", Type: "CheckpointSaved", Data: fmt.Appendf(nil, `{"n":%d}`, i)})
		}
		if s := a.ask("describe_log", nil); !strings.Contains(s, `order-1@1 OrderPlaced [customer:1] {"total":5}`) || !strings.Contains(s, "| customer:1\n") {
			t.Errorf("%s", s)
		}
	})
}

// describe_log shows a type that has a schema but no event yet, which may be the request that an agent should append.
func TestDescribe_TypeWithoutEvents(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.RegisterSchema(t.Context(), "RefundAsked", 1, []byte(`{"schema":{"type":"object"}}`)); err != nil {
			t.Fatal(err)
		}
		if got := a.ask("describe_log", nil); !strings.Contains(got, "| RefundAsked\n") {
			t.Errorf("describe_log returned %s, want a list with the type RefundAsked", got)
		}
	})
}

// Agents cannot lease or acknowledge events of a workflow's consumer group, because that would stall the workflow.
func TestWork_RejectsWorkflowGroups(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		board(t, n, "task-1")
		c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		refunds := client.GroupDefinition{Match: []byte(`{"types":["RefundAsked","refund.Woken"]}`), Key: "tag:order", Start: "beginning"}
		if _, err := c.DefineGroup(t.Context(), "refund", refunds); err != nil {
			t.Fatal(err)
		}
		n.Add(event.Event{Stream: "order-1", Type: "RefundAsked", Tags: []string{"order:1"}})
		if s := a.ask("describe_log", nil); !strings.Contains(s, "agents: 1 waiting") || strings.Contains(s, "refund: ") {
			t.Errorf("%s", s)
		}
		const why = "group refund drives workflows"
		if s, failed := a.try("take_work", arguments{"as": "Ada", "group": "refund"}); !failed || !strings.Contains(s, why) {
			t.Errorf("%s", s)
		}
		taken, err := c.Lease(t.Context(), "refund", client.LeaseOptions{})
		if err != nil || len(taken) != 1 {
			t.Fatalf("the event isn't there for its process: %v, %v", taken, err)
		}
		for _, result := range []string{"done", "park"} {
			if s, failed := a.try("settle_work", arguments{"as": "Ada", "delivery": reference(taken[0]), "result": result}); !failed || !strings.Contains(s, why) {
				t.Errorf("%s: %s", result, s)
			}
		}
		if err := c.Settle(t.Context(), taken[0], nil); err != nil {
			t.Errorf("the work isn't the process's any more: %v", err)
		}
	})
}
