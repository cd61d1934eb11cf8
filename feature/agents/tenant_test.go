package agents

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// agentWith connects an agent that has a new token to a node that requires authentication.
func agentWith(t *testing.T, n *memserver.Server, rights event.Rights) *agent {
	t.Helper()
	operator, err := n.Operator()
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true, Token: operator.Token(time.Now())})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	made, err := c.CreateToken(t.Context(), client.Token{Name: "acme", Rights: rights})
	if err != nil {
		t.Fatal(err)
	}
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err != nil {
		t.Fatal(err)
	}
	if o, err := n.ProposeSystem(t.Context(), required); err != nil || !o.OK() {
		t.Fatalf("require authentication: %+v, %v", o, err)
	}
	a := connect(t, &mcp.StreamableClientTransport{Endpoint: n.URL + "/mcp?append=*", HTTPClient: &http.Client{Transport: withToken(made.Secret)}})
	t.Cleanup(func() { _ = a.Close() })
	return a
}

func TestAppend_AsTenant(t *testing.T) {
	own := []string{"acme.*"}
	ordinary, confined := event.Rights{Read: own, Append: own}, event.Rights{Tenants: []string{"acme."}}
	for _, c := range []struct {
		name, guard string
		rights      event.Rights
		tag         string // of the agent; "" if the append is rejected
		isolates    bool
	}{
		{"tenant's token", "true", confined, "agent:acme.Ada", true},
		{"tenant's token with the tag guard", releasedTagGuard, confined, "agent:acme.Ada", true},
		{"ordinary token with the tag guard", releasedTagGuard, ordinary, "agent:acme.Ada", true},
		{"ordinary token", "true", ordinary, "agent:Ada", false},
		{"guard against this agent", "!('agent:Ada' in event.tags)", ordinary, "", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := node(t)
			admin, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
			if err != nil {
				t.Fatal(err)
			}
			defer admin.Close()
			if _, err := admin.DefineProjection(t.Context(), "tags", fmt.Appendf(nil, `{"guards":{"*":[{"rule":%q}]}}`, c.guard)); err != nil {
				t.Fatal(err)
			}
			n.Enforce()
			a := agentWith(t, n, c.rights)
			appends := func(tag string) (string, bool) {
				args := arguments{"as": "Ada", "events": []any{arguments{"stream": "acme.task-1", "type": "Noted", "tags": []string{tag}}}}
				args["looked_at"] = value(t, a.ask("find_events", arguments{"stream": "acme.task-1"}), "looked_at")
				if len(c.rights.Tenants) > 0 {
					args["tags"] = []string{"task:acme.1"}
				}
				text, _ := a.try("append_events", args)
				return text, strings.HasPrefix(text, "Appended")
			}

			text, appended := appends("task:acme.1")
			all := n.All()
			if tags := all[len(all)-1].Tags; appended != (c.tag != "") || appended && !slices.Equal(tags, []string{"task:acme.1", c.tag}) {
				t.Errorf("got %q and the tags %q, want the agent's tag %q", text, tags, c.tag)
			}
			if text, appended := appends("task:globex.1"); appended == c.isolates {
				t.Errorf("with a foreign tag: got %q, want a rejection = %t", text, c.isolates)
			}
		})
	}
}
