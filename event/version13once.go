package event

// ClusterVersionCalls records the idempotency keys of administrative calls, so that each call takes effect at most once. It adds
// the $calls system stream.
const ClusterVersionCalls = 13
