package agents

import (
	"net/http"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// withHeader is a transport that adds header fields to each request.
type withHeader map[string]string

func (header withHeader) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	for name, value := range header {
		r.Header.Set(name, value)
	}
	return http.DefaultTransport.RoundTrip(r)
}

func TestAppend_KeepsTrace(t *testing.T) {
	const (
		ofCall    = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
		ofRequest = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
	)
	header := withHeader{"traceparent": ofRequest, "tracestate": "h=1"}
	for name, test := range map[string]struct {
		header withHeader // nil selects stdio
		meta   mcp.Meta
		want   string
	}{
		"_meta over stdio":      {nil, mcp.Meta{"traceparent": ofCall, "tracestate": "m=1"}, ofCall + " m=1"},
		"the header":            {header, nil, ofRequest + " h=1"},
		"_meta before header":   {header, mcp.Meta{"traceparent": ofCall}, ofCall},
		"invalid _meta":         {header, mcp.Meta{"traceparent": 7}, ofRequest + " h=1"},
		"an invalid parent":     {nil, mcp.Meta{"traceparent": "00-0-0-00", "tracestate": "m=1"}, ""},
		"a state that is large": {nil, mcp.Meta{"traceparent": ofCall, "tracestate": "m=" + strings.Repeat("1", 600)}, ofCall},
	} {
		t.Run(name, func(t *testing.T) {
			n := board(t, node(t), "task-1")
			var a *agent
			if test.header == nil {
				a = overStdio(t, n, Options{Append: []string{"*"}})
			} else {
				a = connect(t, &mcp.StreamableClientTransport{Endpoint: n.URL + "/mcp?append=*", HTTPClient: &http.Client{Transport: test.header}})
				defer a.Close()
			}
			looked := value(t, a.ask("find_events", arguments{"stream": "task-1"}), "looked_at")
			taken := value(t, a.ask("take_work", arguments{"as": "Ada", "group": "agents", "wait": 5}), "delivery")
			for tool, args := range map[string]arguments{
				"append_events": {"as": "Ada", "looked_at": looked, "events": []any{arguments{"stream": "note-1", "type": "Traced"}}},
				"settle_work":   {"as": "Ada", "delivery": taken, "result": "done", "events": []any{arguments{"stream": "note-2", "type": "Traced"}}},
			} {
				if _, err := a.CallTool(t.Context(), &mcp.CallToolParams{Meta: test.meta, Name: tool, Arguments: args}); err != nil {
					t.Fatal(err)
				}
			}
			var traces []string
			for _, e := range n.All() {
				if e.Type == "Traced" {
					traces = append(traces, e.Trace)
				}
			}
			if len(traces) != 2 || traces[0] != test.want || traces[1] != test.want {
				t.Errorf("got the traces %q, want %q twice", traces, test.want)
			}
		})
	}
}
