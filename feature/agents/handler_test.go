package agents

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/client"
	"cairn/event"
)

// withToken is a transport that adds a bearer token to each request.
type withToken string

func (token withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(token))
	return http.DefaultTransport.RoundTrip(r)
}

// Over HTTP, an agent is restricted by its token's permissions, even if the URL allows more.
func TestHandler_Rights(t *testing.T) {
	n := board(t, node(t), "task-1", "order-1")
	operator, err := n.Operator()
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true, Token: operator.Token(time.Now())})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	made, err := c.CreateToken(t.Context(), client.Token{Name: "painter", Rights: event.Rights{Read: []string{"task-*"}, Append: []string{"task-*"}, Work: []string{"agents"}}})
	if err != nil {
		t.Fatal(err)
	}
	n.Add(event.Event{Stream: event.StreamAccess, Type: event.TypeAuthRequired, Data: []byte("{}")})

	resp, err := http.Post(n.URL+"/mcp", "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("without a token: %s", resp.Status)
	}

	a := connect(t, &mcp.StreamableClientTransport{Endpoint: n.URL + "/mcp?append=*", HTTPClient: &http.Client{Transport: withToken(made.Secret)}})
	defer a.Close()
	if s := a.ask("describe_log", nil); !strings.Contains(s, "| task 1\n") || !strings.Contains(s, "You may read: task-*") || strings.Contains(s, "order-1") || !strings.Contains(s, "task-1@1 TaskAdded") {
		t.Errorf("%s", s)
	}
	if s, failed := a.try("find_events", nil); !failed || !strings.Contains(s, "Missing permission: read *") {
		t.Errorf("%s", s)
	}
	looked := value(t, a.ask("find_events", arguments{"stream": "task-*"}), "looked_at")
	add := arguments{"as": "Ada", "looked_at": looked, "events": []any{arguments{"stream": "order-1", "type": "X"}}}
	if s, failed := a.try("append_events", add); !failed || !strings.Contains(s, "Missing permission") {
		t.Errorf("%s", s)
	}
	add["events"] = []any{arguments{"stream": "task-1", "type": "X"}}
	a.ask("append_events", add)
	if events := n.All(); events[len(events)-1].ByNumber != made.Number {
		t.Errorf("the event is not by the token: %+v", events[len(events)-1])
	}
	taken := a.ask("take_work", arguments{"as": "Ada", "group": "agents", "wait": 5})
	done := arguments{"as": "Ada", "delivery": value(t, taken, "delivery"), "result": "done", "events": []any{arguments{"stream": "task-1", "type": "TaskCompleted"}}}
	if s := a.ask("settle_work", done); !strings.Contains(s, "Settled.") {
		t.Errorf("%s", s)
	}
}
