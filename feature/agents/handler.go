package agents

import (
	"net/http"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/client"
	"cairn/fsm/access"
)

// Handler serves the tools over MCP's Streamable HTTP transport. It is stateless, so any node can serve any request.
// The "append" query parameters supply Options.Append, and the caller must have validated them.
//
// The tools call api, this node's HTTP API, in-process with the request's token. Agents are therefore subject to the
// same rules as any API client.
func Handler(api http.Handler, version string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		local := &transport{api: api, caller: r}
		defer local.end()
		_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		c, err := client.New(client.Config{
			Nodes: []string{"http://localhost"}, Fixed: true, Token: strings.TrimSpace(token), Transport: local, Streaming: local,
			AttemptTimeout: connectTimeout, RetryFor: connectTimeout,
		})
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		defer c.Close()
		b := newToolset(c, &Options{Append: r.URL.Query()["append"]})
		b.remote = true
		b.finder, _ = api.(leaseFinder)
		b.token = access.Of(r.Context()).Number
		server := b.server(version)
		// Disable the SDK's localhost protection: the API has already checked Host and Origin, and allows names that
		// the SDK does not know.
		mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{
			Stateless: true, JSONResponse: true, DisableLocalhostProtection: true, PropagateRequestCancellation: true,
		}).ServeHTTP(w, r)
	})
}
