// Package request has what all requests of the HTTP API have in common: the path, parameters and body, the right of the
// caller, the position that a response is as of, and problems as clients get them. Package httpapi serves requests, and the
// packages beside this one answer them.
//
// An Exchange is one request with its response; only the goroutine that serves the request may use it. A Node is what all
// requests share. Any number of goroutines may use it.
//
// # Where to find what
//
//	node.go, metrics.go                          what requests need of the node, and what they share
//	route.go, routeparams.go, router.go          a route with its description, and how a request finds it
//	exchange*.go, forwarded.go, eventsource.go   one request from its beginning to its end
//	params.go, body*.go, etag.go, limit.go       what it asks for
//	idempotencykey.go                            the key by which a retry is recognised
//	position.go, readconsistency.go              positions of other logs, and how recent a response is
//	access*.go, rules.go                         who calls, and requests that end with their token
//	problem*.go, panic.go                        errors as clients get them, with their codes
//	schema*.go                                   events in the form that the program knows
//	readturns.go                                 long reads take turns
package request
