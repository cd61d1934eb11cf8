package event

import (
	"slices"
	"strings"
)

// ConditionKind specifies what a Condition requires. Its values are part of the Raft entry format.
type ConditionKind uint8

const (
	// StreamAtVersion requires that Stream is exactly at Version, the expected version of optimistic concurrency
	// control.
	StreamAtVersion ConditionKind = 1
	// StreamExists requires that Stream has at least one event.
	StreamExists ConditionKind = 2
	// StreamMissing requires that Stream has no events.
	StreamMissing ConditionKind = 3
	// NoMatch requires that no event after position After matches Query. This implements a dynamic consistency boundary
	// (DCB, https://dcb.events).
	NoMatch ConditionKind = 4
	// UnchangedSince requires that a read at position After, the basis, would still return the same result. It applies to
	// Stream, to the row of Stream in Projection, or otherwise to Query. Unlike the other kinds, it also detects erasures,
	// deletions and schema changes, and it never holds again once it has failed. It requires ClusterVersionBasis.
	UnchangedSince ConditionKind = 5
	// NoLaterEvents makes a timer fire only if Stream, or otherwise Query, has received no event since the timer was set.
	// The events of the append that sets the timer do not count, but later events count even after their deletion.
	// Deleting Stream also makes the condition fail. A rescheduled timer counts from where its predecessor did. It is
	// valid only in timers, and requires ClusterVersionTimeouts.
	NoLaterEvents ConditionKind = 6
)

// Change is the reason why an UnchangedSince condition failed.
type Change string

// These are the changes that an UnchangedSince condition detects.
const (
	ChangeAppended  Change = "appended"  // a selected event was appended, even if it has been deleted since
	ChangeErased    Change = "erased"    // a selected event was erased
	ChangeDeleted   Change = "deleted"   // a selected event was deleted, truncated or expired
	ChangeUpcast    Change = "upcast"    // the type of a selected event got a new schema version
	ChangeRedefined Change = "redefined" // the projection was redefined or deleted
	ChangeRestored  Change = "restored"  // the log was restored or recovered
)

// Condition is a precondition that must be met for an append to be accepted. The state machine evaluates conditions in
// log order.
type Condition struct {
	Kind    ConditionKind
	Stream  string // for StreamAtVersion, StreamExists, StreamMissing, UnchangedSince and NoLaterEvents
	Version uint64 // expected version, for StreamAtVersion
	Query   Query  // for NoMatch and UnchangedSince, together with After, and for NoLaterEvents
	After   uint64
	// Log is the ID of the log that Version or After was read from; empty means the current log. It is checked before
	// the append is proposed to Raft, and is not replicated.
	Log string
	// Projection makes an UnchangedSince condition apply to a row. The projection must be keyed by stream.
	Projection string
}

// HasQuery reports whether c applies to its Query instead of its Stream.
func (c *Condition) HasQuery() bool {
	if c.Kind == UnchangedSince || c.Kind == NoLaterEvents {
		return c.Stream == ""
	}
	return c.Kind == NoMatch
}

// Query selects events by type and tags. An event matches if it matches any of Items, or if Items is empty. System
// events never match.
//
// Category, Streams and StreamPrefix each restrict the query further, and none of them is a pattern. A token then needs
// read permission only for those streams. In a condition, Category and Streams require ClusterVersionNamedStreams, and
// StreamPrefix requires ClusterVersionTenants.
type Query struct {
	Items    []QueryItem
	Category string   // empty matches any category
	Streams  []string // nil matches any stream

	// StreamPrefix selects the streams whose names begin with it, such as "acme." for a tenant.
	StreamPrefix string
}

// IsZero reports whether q has no criteria, and so matches every non-system event.
func (q Query) IsZero() bool { return len(q.Items) == 0 && !q.NamesStreams() }

// NamesStreams reports whether q is limited to a category, to streams or to a stream prefix.
func (q Query) NamesStreams() bool {
	return q.Category != "" || len(q.Streams) > 0 || q.StreamPrefix != ""
}

// QueryItem matches an event that has one of Types, if there are any, and all of Tags.
type QueryItem struct {
	Types []string
	Tags  []string
}

// Matches reports whether q matches e. Events of '$' streams never match.
func (q Query) Matches(e *Event) bool {
	if IsSystem(e.Stream) || !strings.HasPrefix(e.Stream, q.StreamPrefix) {
		return false
	}
	if q.Category != "" && q.Category != Category(e.Stream) {
		return false
	}
	if len(q.Streams) > 0 && !slices.Contains(q.Streams, e.Stream) {
		return false
	}
	if len(q.Items) == 0 {
		return true
	}
	return slices.ContainsFunc(q.Items, func(it QueryItem) bool { return it.matches(e) })
}

func (it QueryItem) matches(e *Event) bool {
	if len(it.Types) > 0 && !slices.Contains(it.Types, e.Type) {
		return false
	}
	for _, tag := range it.Tags {
		if !slices.Contains(e.Tags, tag) {
			return false
		}
	}
	return true
}
