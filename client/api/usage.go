package api

// Usage is a report of resource consumption by token and by projection.
type Usage struct {
	Seconds     float64           `json:"seconds"`          // Length of the sampling period.
	Nodes       []string          `json:"nodes"`            // IDs of the nodes that were sampled.
	Missing     []string          `json:"missing,omitzero"` // Nodes that did not respond or that run an older release.
	Tokens      []TokenUsage      `json:"tokens"`           // Usage by token, busiest first.
	Projections []ProjectionUsage `json:"projections"`      // Usage by projection, most expensive first.
}

// TokenUsage is the usage of one token name, summed over all nodes.
type TokenUsage struct {
	Name          string `json:"name"`            // Token name, or `(none)` for requests without a valid token.
	Rate          uint32 `json:"rate,omitzero"`   // Rate limit per node. Omitted if there is none.
	Paused        bool   `json:"paused,omitzero"` // The token is paused.
	Subscriptions int64  `json:"subscriptions"`   // Number of open subscriptions.
	PerSecond     Used   `json:"per_second"`      // Rates during the sampling period.
	Total         Used   `json:"total"`           // Totals since each node started.
}

// Used is a set of usage counters for a token.
type Used struct {
	Requests float64 `json:"requests"` // Number of requests. Each append or read in an NDJSON stream counts as one.
	Appended float64 `json:"appended"` // Number of events appended.
	Read     float64 `json:"read"`     // Number of events sent to readers, subscribers and workers.
	Received float64 `json:"received"` // Bytes received in request bodies.
	Sent     float64 `json:"sent"`     // Bytes sent in response bodies.
	Limited  float64 `json:"limited"`  // Requests rejected because the token was rate-limited or paused.
	Refused  float64 `json:"refused"`  // Requests that failed with any other error.
}

// ProjectionUsage is a projection's processing time on the node where it is highest. Every node processes all events.
type ProjectionUsage struct {
	Name      string `json:"name"`
	PerSecond Spent  `json:"per_second"` // Fraction of the sampling period, where 1 means constantly busy.
	Total     Spent  `json:"total"`      // Total since the node started.
}

// Spent is a projection's processing time in seconds.
type Spent struct {
	Folding float64 `json:"folding"` // Time spent applying events in the background, which delays other projections.
	Guards  float64 `json:"guards"`  // Time spent checking guards and updating their rows, which delays all appends.
}
