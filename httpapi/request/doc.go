// Package request contains the code shared by all HTTP handlers: routing, parameter and body parsing, authorization,
// read consistency and problem documents. Package httpapi runs the server, and its other subpackages implement the
// handlers.
//
// An Exchange is one request and its response, and is owned by the goroutine that serves the request. A Node holds the
// state shared by all requests and is safe for concurrent use.
//
// # Responding from local state
//
// A node's applied state may be stale, even if the node believes that it is the leader. A rejection must be as reliable
// as an acknowledgement, so a handler never bases a final response on local state alone. Every read of local state
// falls into one of these cases:
//
//   - It follows AwaitRead or AwaitCurrent, which also revalidate the caller's token.
//   - It runs inside Confirmed, which contacts the leader only before rejecting. Apply validates the requests that
//     pass.
//   - Apply makes the final decision in log order. This covers versions, guards, retries, leases and the token of a
//     write.
//   - No later event can change the result. This covers a log that is not an ancestor of this one, a revoked token, a
//     token's stream permissions, deleted versions, and an event whose schema version is newer than the client
//     supports.
//   - Staleness is intended. This covers consistency=local, at_position, a subscription before caught_up, the node's
//     own files and status, the token of such requests, and rate limits. Also, a scheduled append is validated against
//     the locally known schemas, and a workflow resumes from any log prefix that contains its delivery.
//
// Package cluster follows the same rule when it checks an append before proposing it.
//
// # Layout
//
//	node.go, metrics.go                          dependencies and shared state
//	route.go, routeparams.go, router.go          route definitions and routing
//	exchange*.go, forwarded.go, eventsource.go   the life cycle of a request
//	params.go, body.go, etag.go, limit.go        request parsing and limits
//	idempotencykey.go, call.go                   idempotency keys, and calls that take effect at most once
//	position.go, readconsistency.go              positions from other logs, and read consistency
//	current.go                                   read barriers
//	access*.go, rules.go, ownership.go           authentication, authorization and revocation
//	usage.go                                     per-token usage and rate limits
//	share.go                                     per-token shares of connections and concurrent requests
//	slow.go                                      slow request log and audit log
//	problem*.go, panic.go                        problem documents and error codes
//	schema*.go                                   conversion of events to the client's schema versions
//	budget.go, readscheduler.go                  the memory budget, and fair scheduling of large reads
package request
