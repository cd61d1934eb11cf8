package httpapi

import "cairn/httpapi/request"

// This file exposes server internals to the test harness in package apitest.

// Routes describes all routes. Their handlers must not be called.
func Routes() []request.Route { return new(Server).routes() }

// OpenAPIDocument returns the body of GET /v1/openapi.json. The caller must not modify it.
func OpenAPIDocument() []byte { return openAPIDocument }

// RequestNode returns the state shared by all requests, such as the request counters and the memory budget.
func (s *Server) RequestNode() *request.Node { return s.node }
