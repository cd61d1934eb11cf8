package client

import (
	"errors"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"cairn/event"
)

// An attempt that got no response may still reach a node after its retry has returned. All attempts of a write therefore carry one
// idempotency key, with which the cluster lets the write take effect at most once. Nodes up to release 0.10 ignore that key.

// headerFirstAttempt tells the node that no other attempt can be in flight, so a write that changes nothing needs no record in the log.
const headerFirstAttempt = "Cairn-First-Attempt"

// errResent makes the client retry a request that net/http has sent twice, because both copies claimed to be the first attempt.
var errResent = errors.New("the connection broke during the request")

// selfIdentified lists the last path segments of the POST requests whose retries are recognized by event IDs or fencing tokens.
var selfIdentified = []string{"append", "events", "lease", "settle", "report"}

// addKey gives a write an idempotency key, unless it has one or needs none. A write that is never retried gets one too, because a
// proxy may copy it.
func (r *call) addKey() {
	if !r.write || r.header[headerIdempotencyKey] != "" {
		return
	}
	route, _, _ := strings.Cut(r.target, "?")
	if r.method == http.MethodPost && slices.Contains(selfIdentified, path.Base(route)) {
		return
	}
	header := map[string]string{} // a copy, because the caller may send its call again as another one
	maps.Copy(header, r.header)
	header[headerIdempotencyKey] = event.NewID()
	r.header = header
	r.isFirstAttempt = true
}

// preventResend keeps net/http from resending a request by itself, which it does for a key under the header's canonical name.
func preventResend(header http.Header) {
	if key, ok := header[headerIdempotencyKey]; ok {
		delete(header, headerIdempotencyKey)
		header[strings.ToLower(headerIdempotencyKey)] = key
	}
}
