package event

import (
	"encoding/json"
	"fmt"
)

// The system stream and event types that record payload erasures. They require ClusterVersionErasure.
const (
	StreamErasures       = "$erasures"
	TypePayloadsErased   = "payloads-erased"
	TypeErasuresReleased = "erasures-released"

	MaxErased      = 10_000  // maximum number of positions per PayloadsErased
	maxErasureText = 1 << 10 // maximum size of PayloadsErased.Reason and By, in bytes
)

// PayloadsErased erases the data and metadata of events, so that reads no longer return them. A large erasure is split
// into several PayloadsErased events with the same erasure ID.
type PayloadsErased struct {
	Erasure string `json:"erasure"` // erasure ID, a UUID
	Reason  string `json:"reason"`
	By      string `json:"by,omitempty"` // requester, as stated in the request
	// Stream and Tag record the request's selectors, if it selected events by stream or tag rather than by position.
	Stream    string   `json:"stream,omitempty"`
	Tag       string   `json:"tag,omitempty"`
	Streams   []string `json:"streams,omitempty"` // Streams and Tags record any additional selectors
	Tags      []string `json:"tags,omitempty"`
	Positions []uint64 `json:"positions"` // positions of the erased events, ascending
	// Projections lists the projections that may have applied one of the erased events, as of position Through.
	Projections []string `json:"projections,omitempty"`
	Through     uint64   `json:"through"`
	// History identifies the log that the positions refer to. It requires ClusterVersionNamedErasures.
	History
	// Wiped is true if this log never had the payloads, because it was restored without them.
	Wiped bool `json:"wiped,omitempty"`
	// StreamPrefix records the request's stream prefix. It requires ClusterVersionTenants.
	StreamPrefix string `json:"stream_prefix,omitempty"`
	// Reduced lists the deleted events whose extracts have lost fields, if Positions are the '$extracts' events that had those
	// fields. The leader appends such an erasure by itself. It requires ClusterVersionReducedExtracts.
	Reduced []uint64 `json:"reduced,omitempty"`
}

// Check validates the erasure without consulting the log, and returns the first error.
func (p *PayloadsErased) Check() error {
	switch {
	case len(p.Reason) > maxErasureText:
		return &InvalidError{"reason", "is longer than 1 KiB"}
	case len(p.By) > maxErasureText:
		return &InvalidError{"by", "is longer than 1 KiB"}
	case p.Reason == "":
		return &InvalidError{"reason", "is missing: say why; the reason stays in the log permanently"}
	case len(p.Positions) == 0:
		return &InvalidError{"positions", "must have at least one position"}
	case len(p.Positions) > MaxErased:
		return &InvalidError{"positions", fmt.Sprintf("has more than %d", MaxErased)}
	}
	last := uint64(0)
	for _, position := range p.Positions {
		if position <= last {
			return &InvalidError{"positions", "must be in ascending order, from 1 on"}
		}
		last = position
	}
	return nil
}

// ErasuresReleased records that no node needs the payloads of any erasure up to position Through, so they may be
// overwritten on disk.
type ErasuresReleased struct {
	Through uint64 `json:"through"` // position of the newest released erasure
}

// IsErasure reports whether an event erases payloads.
func IsErasure(e *Event) bool { return e.Stream == StreamErasures && e.Type == TypePayloadsErased }

// DecodeErasure decodes the PayloadsErased payload of e.
func DecodeErasure(e *Event) (*PayloadsErased, error) {
	var p PayloadsErased
	if err := json.Unmarshal(e.Data, &p); err != nil {
		return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	return &p, nil
}
