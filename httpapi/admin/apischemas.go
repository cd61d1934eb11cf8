package admin

// This file declares the OpenAPI schemas of this package's routes. They are only documentation; see package apischema.

//api:inline
type TransferJson struct {
	To string `json:"to,omitzero"` // ID of the node that should become leader.
}

//api:inline
type UpgradeClusterJson struct {
	Hold bool `json:"hold,omitzero"`
}

//api:inline
type ResizeClusterJson struct {
	Size uint `json:"size" api:"min=1 max=9"`
}

type Status struct {
	Status string `json:"status" api:"enum=ok|ready"`
}

//api:inline
type ClusterAncestors struct {
	Log      string `json:"log"`      // ID of an earlier log that this log continues.
	Position uint64 `json:"position"` // Both logs have the same events up to this position.
}

// Settings is the configuration that the node was started with.
type Settings struct {
	// Values by flag name, including those set by an environment variable or the config file. Defaults and credentials
	// in URLs are omitted.
	Given map[string]string `json:"given"`
}

// A file name as it appears in the segment list or in a snapshot's manifest.
type FileName string

type Snapshot struct {
	ID       string `json:"id"`
	Index    uint64 `json:"index"`    // Raft index of the last command in the snapshot.
	Position uint64 `json:"position"` // Position of the last event in the snapshot.
	Bytes    uint64 `json:"bytes"`    // Number of bytes that an empty node must download to install the snapshot.
}
