// Package nodeid defines a node's two identifiers: the node ID, which operators assign, and the server ID, which other
// nodes use.
//
// A server corresponds to one data directory, and may keep its ID only while it retains its Raft votes and acknowledged
// entries. Each data directory therefore generates a server ID from the node ID and a random suffix: node-1~5f3a01bc. A
// node that returns with an empty or rolled-back disk keeps its node ID but becomes a new server.
package nodeid

import (
	"crypto/rand"
	"encoding/hex"
	"regexp"
	"strings"
)

// mark separates the node ID from the random suffix. It is not valid in a node ID.
const mark = "~"

// form matches node IDs that are readable in logs and safe in URLs and file names. The length is checked separately,
// because compiling a bounded repetition would slow down every process startup.
var form = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

const maxBytes = 64

// Form describes a valid id.
const Form = "1 to 64 letters, digits, '.', '_' or '-', the first a letter or digit"

// Valid reports whether a node may have this id.
func Valid(id string) bool { return len(id) <= maxBytes && form.MatchString(id) }

// NewServer returns a new server ID for the given node ID. If id is empty, it returns a random ID that serves as both.
func NewServer(id string) string {
	if id == "" {
		return "node-" + random()
	}
	return Of(id) + mark + random()
}

// Of returns the node ID part of a server ID. Data directories that predate server IDs use the bare node ID.
func Of(server string) string {
	id, _, _ := strings.Cut(server, mark)
	return id
}

// Meeting is what a server records about its last contact with a peer.
type Meeting struct {
	Run     string `json:"run"`              // identifies the peer's process run that was last seen
	Reached uint64 `json:"reached"`          // last Raft index that the peer had applied in that run
	Standby bool   `json:"standby,omitzero"` // the peer was a standby in that run
	Zone    string `json:"zone,omitzero"`    // the peer's zone in that run

	// These fields keep a copied data directory away from its original (cluster/membership/place.go).
	Raft   string `json:"raft,omitzero"`   // the peer's Raft address
	From   string `json:"from,omitzero"`   // the recording server's own addresses at that time
	Join   string `json:"join,omitzero"`   // its -join addresses at that time; resolved in its record of itself
	Gossip string `json:"gossip,omitzero"` // only in that record: its resolved gossip address
}

func random() string {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never fails, by its contract
	return hex.EncodeToString(b[:])
}
