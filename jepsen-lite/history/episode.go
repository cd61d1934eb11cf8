package history

import "time"

// Expectation is how a cluster must behave during an Episode.
type Expectation string

const (
	// Degraded means that a minority is faulty. The cluster must serve, and report the fault.
	Degraded Expectation = "degraded"
	// Overloaded means that all nodes are equally slow. They must stay ready and keep their leader.
	Overloaded Expectation = "overloaded"
	// Stalling means that the leader pauses briefly from time to time. All nodes must serve, keep their leader and report nothing.
	Stalling Expectation = "stalling"
	// Healed means that a fault has just ended. Every node must serve again, and stop reporting it.
	Healed Expectation = "healed"
)

// Grace returns how long the cluster may take to meet the expectation.
func (e Expectation) Grace() time.Duration {
	return map[Expectation]time.Duration{Degraded: 10 * time.Second, Healed: 15 * time.Second}[e]
}

// Episode is a period with one lasting fault, or after one, during which every node was probed.
type Episode struct {
	Fault    string        `json:"fault"`
	Expect   Expectation   `json:"expect"`
	Suspects []string      `json:"suspects,omitempty"` // every status must name one of these nodes
	Fragile  bool          `json:"fragile,omitempty"`  // one more failure can stop the cluster
	Unsteady bool          `json:"unsteady,omitempty"` // the fault itself causes elections until it is detected
	Stall    time.Duration `json:"stall,omitzero"`     // the length of each pause of a stalling leader, by which requests may be late
	Normal   Pace          `json:"normal,omitzero"`    // before the fault; if it is set, Writer is measured too
	Writer   Pace          `json:"writer,omitzero"`    // after the grace period
	Start    time.Duration `json:"start"`
	Probes   []Probe       `json:"probes"`
	Statuses []Status      `json:"statuses"` // in the order of their arrival
}

// Pace is the number of sequential appends that one writer completed in a period.
type Pace struct {
	Start   time.Duration `json:"start"`
	End     time.Duration `json:"end"`
	Appends int           `json:"appends"`
}

// AnyNode is the Node of requests by a client that retries and fails over.
const AnyNode = "any node"

// Probe is a readiness check followed by a small append, a 20 KB append and a linearizable read.
type Probe struct {
	Node    string        `json:"node"`
	At      time.Duration `json:"at"`
	Ready   bool          `json:"ready"`
	Unready string        `json:"unready,omitempty"` // why the node was not ready
	Slowest time.Duration `json:"slowest"`           // latency of the slowest request
	Failed  string        `json:"failed,omitempty"`  // the request that failed
}

// Status is what one node reported about the cluster.
type Status struct {
	Node     string        `json:"node"`
	At       time.Duration `json:"at"`
	Error    string        `json:"error,omitempty"` // if set, the fields below may be missing
	Leader   string        `json:"leader"`
	Term     uint64        `json:"term"`
	Survives int           `json:"survives"`
	Suspects []string      `json:"suspects,omitempty"` // the nodes that its problems name
	Alert    bool          `json:"alert"`              // its metrics count a problem
}
