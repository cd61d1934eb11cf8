// Package httpapi serves Cairn over HTTP/1.1 and HTTP/2: appends, reads, subscriptions and cluster administration.
// Errors are returned as problem documents (RFC 9457).
//
// It guarantees that:
//
//   - a request that fails with a 4xx status or 503 has written nothing
//   - a response with data reports the log position that it reflects, and all pages of one read reflect the same
//     position
//   - a lagging node does not reject a request based on stale state; package request describes the rule
//   - a subscriber receives each matching event once, in order
//   - a position from another log (for example, from before a restore) is accepted only if it refers to the same event
//     in this log
//
// Deadlines bound how long a slow or dead client can occupy the server, and a shared budget bounds the memory used by
// all clients.
//
// A Server accepts connections and routes requests. It is safe for concurrent use. Package request contains the code
// shared by all handlers. Each resource has a subpackage whose Routes method lists its routes.
//
// # Layout
//
//	server.go, routes.go, limits.go     the server, the route table and request limits
//	listener/, cors.go, origin.go       connections, CORS and origin checks
//	refusals.go                         recently rejected appends
//	request/                            routing, parameters, bodies, authorization and problem documents
//	apischema/, */apischemas.go         request and response schemas for openapi.json
//	openapi/                            the generator of openapi.json, and schemas that no handler uses
//	appends/, timers/                   appends and scheduled appends
//	reads/                              reads and subscriptions
//	groups/, processes/                 consumer groups and durable workflows
//	releases/                           releases of several definitions, and their dry runs
//	projections/                        projections, read models, stream state and event schemas
//	removals/                           erasure, deletion and expiry
//	proofs/, tokens/                    Merkle proofs; tokens and permissions
//	admin/                              membership, probes, backup files and items that need manual intervention
//	apitest/, memserver/, memnode/      in-memory nodes for tests
//	ui/                                 the web UI at /ui/
package httpapi
