// Package usage meters each token's requests to one node, and enforces its rate limit and its share of the node.
//
// Only the limits come from the log. Nothing else is persisted or replicated: counters start at 0 when the node starts,
// and each node enforces a rate limit independently. Package httpapi/request calls this package for every request. It
// is safe for concurrent use.
//
//	book.go      per-token accounts
//	counts.go    usage counters
//	limit.go     rate limiting and paused tokens
//	metrics.go   Prometheus metrics for usage and token expiry
//	report.go    usage across nodes between two samples
//	share.go     fair shares of connections, requests and memory
package usage
