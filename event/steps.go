package event

// ClusterVersionSteps lets workflow steps have append conditions, keeps a step's idempotency key when its type is renamed, and marks the
// timeout of a wait explicitly.
const ClusterVersionSteps = 10
