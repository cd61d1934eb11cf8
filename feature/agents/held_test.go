package agents

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/client"
	"cairn/event"
)

// Agents that share a name get different work, and an agent that has lost a response can recover its delivery.
func TestWork_RepeatedTake(t *testing.T) {
	var now atomic.Int64
	now.Store(time.Now().UnixNano())
	n := board(t, nodeAt(t, now.Load), "task-1", "task-2", "task-3", "task-4")
	operator, err := n.Operator()
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true, Token: operator.Token(time.Unix(0, now.Load()))})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	agentOf := func(name string) *agent {
		made, err := c.CreateToken(t.Context(), client.Token{Name: name, Rights: event.Rights{Admin: true}})
		if err != nil {
			t.Fatal(err)
		}
		return connect(t, &mcp.StreamableClientTransport{Endpoint: n.URL + "/mcp?append=*", HTTPClient: &http.Client{Transport: withToken(made.Secret)}})
	}
	a, stranger := agentOf("one"), agentOf("two")
	defer a.Close()
	defer stranger.Close()
	n.Add(event.Event{Stream: event.StreamAccess, Type: event.TypeAuthRequired, Data: []byte("{}")})
	take := func(a *agent, name, want string, held ...string) string {
		t.Helper()
		got := a.ask("take_work", arguments{"as": name, "group": "agents", "another": len(held) > 1})
		if !strings.Contains(got, want) || strings.Count(got, "\n- position") != len(held) {
			t.Fatalf("%s got %s, want %q and a list of %d deliveries", name, got, want, len(held))
		}
		for _, delivery := range held {
			if !strings.Contains(got, ", delivery "+delivery) {
				t.Errorf("%s got %s, want a list with %s", name, got, delivery)
			}
		}
		return got
	}

	first := value(t, take(a, "Ada", "task-1@1"), "delivery")
	now.Add(int64(10 * lease))
	second := value(t, take(a, "Ada", "task-2@1", first), "delivery")
	take(a, "Grace", "task-3@1")
	take(stranger, "Ada", "task-4@1")
	take(a, "Ada", "There is no work", first, second)
	a.ask("settle_work", arguments{"as": "Ada", "delivery": first, "result": "retry"})
	now.Add(int64(10 * lease))
	take(a, "Ada", "task-1@1", second)
}
