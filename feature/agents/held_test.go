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
	take := func(a *agent, name string, another bool, want string) string {
		t.Helper()
		got := a.ask("take_work", arguments{"as": name, "group": "agents", "another": another})
		if !strings.Contains(got, want) {
			t.Fatalf("%s got %s, want %q", name, got, want)
		}
		return value(t, got, "delivery")
	}

	first := take(a, "Ada", false, "task-1@1")
	now.Add(int64(10 * lease))
	if again := take(a, "Ada", false, "You already hold it"); again != first {
		t.Errorf("the repeated call got %s, want %s", again, first)
	}
	take(a, "Grace", false, "task-2@1")
	take(stranger, "Ada", false, "task-3@1")
	last := take(a, "Ada", true, "task-4@1")
	a.ask("settle_work", arguments{"as": "Ada", "delivery": first, "result": "done"})
	take(a, "Ada", false, last) // although the group has no other work
}
