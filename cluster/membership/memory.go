package membership

import "cairn/internal/nodeid"

// Memory is the durable membership state on a node's disk. It is safe for concurrent use. A change is durable when its
// method returns nil.
type Memory interface {
	// LogID returns the id of the log that this node belongs to, "" if it belongs to none yet.
	LogID() string
	// SetLogID assigns the node to a log. It fails if the node already has a different log ID.
	SetLogID(id string) error
	// ForgetLogID undoes SetLogID.
	ForgetLogID() error
	// Former returns the ID of the log that the data directory held before it was emptied, if any, and the file that
	// records it. Such a node does not bootstrap a multi-node cluster.
	Former() (logID, file string)
	// Knows reports whether run is the ID of one of this server's own starts, as recorded on this disk.
	Knows(run string) bool
	// Met returns the recorded run ID and applied index of another server.
	Met(server string) nodeid.Meeting
	// Meet records the run IDs and applied indexes of the given servers.
	Meet(met map[string]nodeid.Meeting) error
	// Upgrade returns the encoded upgrade state last stored by SetUpgrade, or nil.
	Upgrade() []byte
	SetUpgrade(b []byte) error
	// Renew gives the node a new server id from the next start on.
	Renew(server string) error
}
