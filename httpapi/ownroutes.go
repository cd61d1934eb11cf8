package httpapi

import "cairn/httpapi/request"

// ownRoutes returns the routes of this package.
func (s *Server) ownRoutes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/limits", Handle: s.readLimits,
			ID: "getLimits", Summary: "Get the request limits",
			Description: "Limits are in bytes unless the field name indicates a count. A request that exceeds a limit is rejected with `too-large`, " +
				"which has the numeric fields `limit` and `actual`.",
			Responses: []request.Response{{Status: 200, Form: "GetLimitsJson", Text: "The limits.", Headers: "-"}},
			NoLog:     true,
		},
		{
			Method: "GET", Path: "/clients/{file}", Handle: s.clientPackage, Traits: request.NoToken,
			ID: "clientPackage", Summary: "Download a client package",
			Description: "Serves the Python and TypeScript clients. No token is required.",
			Responses:   []request.Response{{Status: 200, Form: "application/octet-stream=string,format=binary", Text: "The package.", Headers: "-"}},
			NoLog:       true,
		},
		{
			Method: "POST", Path: "/mcp", Handle: s.callTool, Traits: request.TakesParams,
			ID: "callTool", Summary: "Call agent tools over the Model Context Protocol (MCP)",
			Description: "Uses the MCP Streamable HTTP transport without sessions, so each request carries its own token. See `docs/agents.md` for how " +
				"to connect an agent.",
			Params: []request.Param{{Name: "append", Form: "[]string", Text: "Patterns of the streams that the agent may append to, such as `task-*`. If omitted, the agent can only read."}},
			Body:   "CallToolJson",
			Responses: []request.Response{
				{Status: 200, Form: "map[string]any", Text: "The JSON-RPC response.", Headers: "-"},
				{Status: 202, Text: "The message needs no response.", Headers: "-"},
			},
			NoLog: true,
		},
		{
			Method: "GET", Path: "/v1/openapi.json", Handle: s.openAPI, Traits: request.NoToken,
			ID: "openapi", Summary: "Get this OpenAPI document",
			Responses: []request.Response{{Status: 200, Form: "map[string]any", Text: "The OpenAPI 3.0 document.", Headers: "-"}},
			NoLog:     true,
		},
	}
}
