package event

import (
	"encoding/binary"
	"encoding/json"
	"unsafe"
)

// The system streams and event types of consumer groups. A group leases events to workers and tracks which ones are
// settled (acknowledged, retried or parked). They require ClusterVersionGroups.
const (
	// StreamGroups stores the definitions of consumer groups.
	StreamGroups     = "$groups"
	TypeGroupDefined = "group-defined"
	TypeGroupPaused  = "group-paused"
	TypeGroupMoved   = "group-moved"
	TypeGroupDeleted = "group-deleted"

	// StreamGroupPrefix followed by a group's name is the stream that records the group's leases and their outcomes.
	StreamGroupPrefix = "$group-"
	TypeLeased        = "leased"
	TypeSettled       = "settled"
	TypeFailed        = "failed"

	// TypeWorkResumed, in StreamLog, restarts the consumer groups and timers that were suspended by a restore or
	// recovery.
	TypeWorkResumed = "work-resumed"
)

// GroupDefined creates or updates a consumer group. The group's ordering key cannot change.
type GroupDefined struct {
	Name       string          `json:"name"`
	Definition json.RawMessage `json:"definition"` // in canonical form, with defaults filled in
	// After is the position after which a new group starts. Nil means the position of this event.
	After *uint64 `json:"after,omitempty"`
	// Again is true if a group with this name existed before, so that its workers may already have started on events
	// that the new group delivers. It requires ClusterVersionRedelivered.
	Again bool `json:"again,omitempty"`
	// NewMatch allows this definition to change the group's event filter. It requires ClusterVersionMatches.
	NewMatch bool `json:"new_match,omitempty"`
	// Replaces, if non-nil, makes the change conditional: it must equal the position of the group's current definition,
	// or zero if the group does not exist. It requires ClusterVersionMatches.
	Replaces *uint64 `json:"replaces,omitempty"`
	// Begins is the event type that starts the group's workflows. If it is empty, the group keeps its start type. It
	// requires ClusterVersionStartTypes.
	Begins string `json:"begins,omitempty"`
}

// GroupPaused pauses or resumes delivery for a consumer group.
type GroupPaused struct {
	Name   string `json:"name"`
	Paused bool   `json:"paused"`
	// For is the duration of the pause in nanoseconds. Zero means until the group is resumed.
	For int64 `json:"for,omitempty"`
}

// GroupMoved repositions a consumer group to start after a position. It discards the group's leases and parked events.
type GroupMoved struct {
	Name  string `json:"name"`
	After uint64 `json:"after"`
	// Paused is the position of the GroupPaused event that stopped deliveries for this move. The move has no effect if
	// that pause has ended or been superseded. A successful move ends a timed pause, but not an indefinite one.
	Paused uint64 `json:"paused"`
}

// GroupDeleted deletes a consumer group.
type GroupDeleted struct {
	Name string `json:"name"`
}

// Leased leases events to one worker. Its position is the fencing token of these deliveries.
type Leased struct {
	// Begin identifies the incarnation of the group: the position of the event that created or last repositioned it.
	Begin  uint64 `json:"begin"`
	Worker string `json:"worker,omitempty"`
	// Match is the position of the last change to the group's event filter, or zero if it never changed.
	Match uint64 `json:"match,omitempty"`
	// The group's cursor moves from From to To.
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	// Keys lists the leased events, grouped by ordering key.
	Keys []KeyLeased `json:"keys,omitempty"`
	// Passed lists the ordering keys whose events between From and To were skipped for now, because earlier events with
	// those keys are still outstanding.
	Passed []string `json:"passed,omitempty"`
}

// KeyLeased lists the events with one ordering key that are leased together, in log order.
type KeyLeased struct {
	Key       string   `json:"key,omitempty"`
	Alone     bool     `json:"alone,omitempty"` // the event is delivered independently of others with its key
	Positions []uint64 `json:"positions"`
	Attempt   uint32   `json:"attempt"`        // number of deliveries of the first event, including this one
	More      bool     `json:"more,omitempty"` // the key has further events up to Leased.To that are not in this lease
}

// Settled records the outcomes of leased or parked events. Each result is applied independently, and a stale result has
// no effect.
type Settled struct {
	Begin   uint64   `json:"begin"` // position at which the group was created or last repositioned
	Worker  string   `json:"worker,omitempty"`
	Results []Result `json:"results"`
}

// Result is the outcome of one event in a consumer group.
type Result struct {
	Key      string `json:"key,omitempty"`
	Position uint64 `json:"position"`
	Fence    uint64 `json:"fence,omitempty"` // fencing token of the delivery; zero for ResultRedo and ResultDrop
	Result   string `json:"result"`
	// In is the delay before redelivery in nanoseconds, if the worker specified one. For ResultExtend it is the minimum
	// new lease duration, which requires ClusterVersionRedelivered.
	In *int64 `json:"in,omitempty"`
	// Begun is false if the worker released the event before any handler started on it. Nil means that a handler may
	// have started. It requires ClusterVersionRedelivered.
	Begun *bool `json:"begun,omitempty"`
}

// These are the values of Result.Result.
const (
	ResultDone    = "done"
	ResultRetry   = "retry"   // redeliver the event
	ResultPark    = "park"    // park (dead-letter) the event
	ResultExtend  = "extend"  // renew the lease
	ResultExpired = "expired" // the lease of the last attempt expired; generated by the cluster
	// ResultDeleted records that the event was deleted or, if Position is the group's cursor, that all remaining events
	// with its key were. The cluster generates it, from ClusterVersionDeletions.
	ResultDeleted = "deleted"
	ResultRedo    = "redo" // an operator requested redelivery of a parked event
	ResultDrop    = "drop" // an operator discarded a parked event
)

// Failed records a worker's reason for retrying or parking an event. Its causation ID is the ID of that event. It is
// separate from Settled so that the reason can be erased.
type Failed struct {
	Position uint64 `json:"position"`
	Reason   string `json:"reason"`
}

// Settlement identifies a consumer group delivery that an append acknowledges atomically.
type Settlement struct {
	Group    string // name of the consumer group
	Position uint64 // position of the delivered event
	Fence    uint64 // fencing token of the delivery
	Key      string // ordering key of the event; set by the server
}

// SettleStatus reports whether a Result or a Settlement took effect.
type SettleStatus uint8

const (
	SettleOK SettleStatus = iota
	// AlreadySettled means that the event is no longer outstanding.
	AlreadySettled
	// LeaseLost means that the event has since been redelivered or its lease revoked.
	LeaseLost
)

// IsWork reports whether stream is a system stream that records the activity of timers or of a consumer group.
func IsWork(stream string) bool { return stream == StreamTimers || IsGroup(stream) }

// IsGroup reports whether stream is the system stream of a consumer group.
func IsGroup(stream string) bool {
	return len(stream) > len(StreamGroupPrefix) && stream[:len(StreamGroupPrefix)] == StreamGroupPrefix
}

// AppendSettlements appends the binary encoding of settlements to dst. Each consists of group, key, position, and the
// fencing token as a delta from the position.
func AppendSettlements(dst []byte, all []Settlement) []byte {
	for _, s := range all {
		dst = appendText(dst, s.Group)
		dst = appendText(dst, s.Key)
		dst = binary.AppendUvarint(dst, s.Position)
		dst = binary.AppendUvarint(dst, s.Fence-min(s.Fence, s.Position))
	}
	return dst
}

// DecodeSettlements decodes the output of AppendSettlements. The strings in the result alias s.
func DecodeSettlements(s string) ([]Settlement, error) {
	if s == "" {
		return nil, nil
	}
	r := reader{b: unsafe.Slice(unsafe.StringData(s), len(s)), s: s}
	var all []Settlement
	for r.at < len(s) && !r.bad {
		one := Settlement{Group: r.text(), Key: r.text(), Position: r.uvarint()}
		one.Fence = one.Position + r.uvarint()
		all = append(all, one)
	}
	return all, r.end("settlements")
}
