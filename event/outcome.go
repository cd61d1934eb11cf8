package event

import (
	"encoding/binary"
	"fmt"
	"strings"
)

// OutcomeCode is the state machine's result for an append. Its values are part of the protocol between nodes.
type OutcomeCode uint8

const (
	// Accepted means that the events were committed to the log.
	Accepted OutcomeCode = 1
	// Duplicate means that the same append was accepted earlier. The outcome describes that original append.
	Duplicate OutcomeCode = 2
	// ConditionFailed means that an append condition was not met.
	ConditionFailed OutcomeCode = 3
	// IDReused means that a different append has already used one of the event IDs.
	IDReused OutcomeCode = 4
	// Refused means that the command failed validation in the state machine. Outcome.Reason explains why.
	Refused OutcomeCode = 5
	// GuardFailed means that an event would violate a guard, an invariant that a projection enforces at append time.
	GuardFailed OutcomeCode = 6
	// FoldFailed means that a projection with guards could not apply an event to its row.
	FoldFailed OutcomeCode = 7
	// SchemaViolation means that an event's data does not conform to a schema of its type.
	SchemaViolation OutcomeCode = 8
	// SchemaChanged means that the active schemas changed after the append was validated. The node that received the
	// append validates and proposes it again.
	SchemaChanged OutcomeCode = 9
	// NotAttempted means that the append depended on the previous one, which was not accepted.
	NotAttempted OutcomeCode = 10
	// CallerUnknown means that the caller's token was revoked before the append was applied. It requires
	// ClusterVersionAccess.
	CallerUnknown OutcomeCode = 11
	// NotOpen means that the append acknowledges a consumer group delivery that is no longer outstanding.
	// Outcome.Settled identifies the delivery. It requires ClusterVersionGroups.
	NotOpen OutcomeCode = 14
	// NotNow is a temporary rejection: unlike with Refused, the same command may succeed if it is retried.
	NotNow OutcomeCode = 16
)

// These codes appear only in the wire encoding between nodes, where they indicate optional fields.
const (
	duplicateErased  OutcomeCode = 12 // Duplicate with Outcome.Erased set
	acceptedSettled  OutcomeCode = 13 // Accepted, followed by settle statuses
	duplicateDeleted OutcomeCode = 15 // Duplicate with Outcome.Deleted set
	guardCostPrefix  OutcomeCode = 17 // prefix: GuardCost follows, and then the actual outcome
)

// TryAgain is the Reason prefix that encodes NotNow as Refused between nodes, so that older releases can decode it.
const TryAgain = "try again: "

// Outcome is the result of applying one append. Only Accepted and Duplicate outcomes have positions, because a rejected
// append writes nothing to the event log.
type Outcome struct {
	Code OutcomeCode
	// Erased is true for a Duplicate if one of the original events has been erased, so that its data could not be
	// compared. It requires ClusterVersionKeys.
	Erased bool
	// Deleted is true for a Duplicate if one of the original events has been deleted with its stream and can no longer
	// be read. It requires ClusterVersionDeletions.
	Deleted bool
	// GuardCost is the cost of evaluating guards for the append, in thousands of expression steps, rounded down. It
	// requires ClusterVersionTeams.
	GuardCost uint32

	First    uint64          // position of the append's first event
	Last     uint64          // position of the append's last event
	Time     int64           // timestamp of the events, in Unix nanoseconds
	Versions []StreamVersion // version of each stream after the append, in event order

	Conflict *Conflict // set for ConditionFailed
	Reused   []IDAt    // set for IDReused
	Reason   string    // set for Refused and NotNow

	settled *[]SettleStatus // a pointer keeps Outcome small, because few appends acknowledge deliveries

	Guard     *GuardFailure // set for GuardFailed and FoldFailed
	Violation *Violation    // set for SchemaViolation
}

// Settled returns the status of each result in a Settled system event, in order. For an append with Settles, it returns
// the status of each delivery only if one of them caused the append to be rejected.
func (o *Outcome) Settled() []SettleStatus {
	if o.settled == nil {
		return nil
	}
	return *o.settled
}

// WithSettled returns a copy of o whose Settled method returns all.
func (o Outcome) WithSettled(all []SettleStatus) Outcome {
	o.settled = nil
	if len(all) > 0 {
		o.settled = &all
	}
	return o
}

// GuardFailure describes which projection rejected an event of an append, and why.
type GuardFailure struct {
	Event         int    // zero-based index of the event in the append
	Projection    string // projection name
	Key           string // key of the projection row
	Guard         int    // zero-based index among the event type's guards; zero for FoldFailed
	Rule          string // the guard's expression; empty for FoldFailed
	Message       string // human-readable explanation
	StatePosition uint64 // position of the last event in the row that the guard checked; zero if there was no row
}

// Violation describes how an event's data fails to conform to its schema.
type Violation struct {
	Event  int    // zero-based index of the event in the append
	Type   string // event type
	Schema uint32 // schema version
	Errors []ViolationError
}

// ViolationError describes one value in an event's data that violates the schema.
type ViolationError struct {
	Path    string // JSON pointer (RFC 6901); empty for the root value
	Message string
}

// StreamVersion is a stream and its version.
type StreamVersion struct {
	Stream  string
	Version uint64
}

// Conflict describes which append condition failed, and why.
type Conflict struct {
	Condition int           // zero-based index in Append.Conditions
	Kind      ConditionKind // kind of the failed condition
	Stream    string        // set for stream conditions, as are Expected and Actual
	Expected  uint64        // expected version, for StreamAtVersion and UnchangedSince
	Actual    uint64        // current version of the stream
	// Position is the position of the first new event that matches the query, if IsMatch. Otherwise it is zero, or a log
	// position at or after which reads observe the conflict.
	Position uint64
	Change   Change // for UnchangedSince
}

// IsMatch reports whether the condition failed because a new event matches its query.
func (c *Conflict) IsMatch() bool {
	return c.Kind == NoMatch || c.Change == ChangeAppended && c.Stream == ""
}

// IDAt is an event ID in a stream and the position of the event that has it. Position is zero if the ID is unused.
type IDAt struct {
	ID       string
	Stream   string
	Position uint64
}

// ReusedID formats the first conflicting ID of an IDReused outcome for an error message, such as: id "7" of stream
// "cart-1".
func (o *Outcome) ReusedID() string {
	for _, id := range o.Reused {
		if id.Position != 0 || len(o.Reused) == 1 {
			return fmt.Sprintf("id %q of stream %q", id.ID, id.Stream)
		}
	}
	return "an id"
}

// AsOf returns a log position at or after which reads reflect the state that caused this outcome, or zero if the
// outcome has no such position.
func (o *Outcome) AsOf() uint64 {
	at := o.Last
	if o.Conflict != nil {
		at = o.Conflict.Position
	}
	if o.Guard != nil {
		at = o.Guard.StatePosition
	}
	for _, id := range o.Reused {
		at = max(at, id.Position)
	}
	return at
}

// OK reports whether the events of the append are in the log.
func (o *Outcome) OK() bool { return o.Code == Accepted || o.Code == Duplicate }

// String returns a human-readable description of the conflict.
func (c *Conflict) String() string {
	switch c.Kind {
	case StreamAtVersion:
		return fmt.Sprintf("stream %q is at version %d, not %d", c.Stream, c.Actual, c.Expected)
	case StreamExists:
		return fmt.Sprintf("stream %q does not exist", c.Stream)
	case StreamMissing:
		return fmt.Sprintf("stream %q already exists, at version %d", c.Stream, c.Actual)
	}
	switch {
	case c.Kind == NoLaterEvents && c.Stream != "":
		return fmt.Sprintf("stream %q received an event after the timer was set", c.Stream)
	case c.Change == ChangeRestored:
		return "the log was restored after the read"
	case c.Change == ChangeRedefined:
		return fmt.Sprintf("the projection was redefined or deleted after row %q was read", c.Stream)
	case c.Change != "" && c.Stream != "":
		return fmt.Sprintf("events of stream %q were %s after the read", c.Stream, c.Change)
	case c.Change != "" && !c.IsMatch():
		return fmt.Sprintf("events that match the query were %s after the read", c.Change)
	case c.Position == 0: // the position is withheld from callers that lack read permission
		return "the query matches an event"
	}
	return fmt.Sprintf("the query matches the event at position %d", c.Position)
}

// EncodeOutcome appends the binary encoding of o to dst, for sending to another node.
// The parts in brackets are optional:
//
//	[guardCostPrefix, cost] code [count, settle statuses] fields that depend on the code
func EncodeOutcome(dst []byte, o *Outcome) []byte {
	if o.GuardCost > 0 {
		dst = binary.AppendUvarint(append(dst, byte(guardCostPrefix)), uint64(o.GuardCost))
	}
	code := o.Code
	switch {
	case o.Deleted: // deletion takes precedence over an earlier erasure
		code = duplicateDeleted
	case o.Erased:
		code = duplicateErased
	case code == Accepted && o.settled != nil:
		code = acceptedSettled
	case code == NotNow:
		code = Refused
	}
	dst = append(dst, byte(code))
	if code == acceptedSettled || code == NotOpen {
		dst = binary.AppendUvarint(dst, uint64(len(o.Settled())))
		for _, status := range o.Settled() {
			dst = append(dst, byte(status))
		}
	}
	switch o.Code {
	case Accepted, Duplicate:
		dst = binary.AppendUvarint(dst, o.First)
		dst = binary.AppendUvarint(dst, o.Last)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(o.Time))
		dst = binary.AppendUvarint(dst, uint64(len(o.Versions)))
		for _, v := range o.Versions {
			dst = appendText(dst, v.Stream)
			dst = binary.AppendUvarint(dst, v.Version)
		}
	case ConditionFailed:
		c := o.Conflict
		dst = binary.AppendUvarint(dst, uint64(c.Condition))
		dst = append(dst, byte(c.Kind))
		dst = appendText(dst, c.Stream)
		dst = binary.AppendUvarint(dst, c.Expected)
		dst = binary.AppendUvarint(dst, c.Actual)
		dst = binary.AppendUvarint(dst, c.Position)
		if c.Kind == UnchangedSince {
			dst = appendText(dst, string(c.Change))
		}
	case IDReused:
		dst = binary.AppendUvarint(dst, uint64(len(o.Reused)))
		for _, id := range o.Reused {
			dst = appendText(dst, id.ID)
			dst = appendText(dst, id.Stream)
			dst = binary.AppendUvarint(dst, id.Position)
		}
	case GuardFailed, FoldFailed:
		g := o.Guard
		dst = binary.AppendUvarint(dst, uint64(g.Event))
		dst = appendText(dst, g.Projection)
		dst = appendText(dst, g.Key)
		dst = binary.AppendUvarint(dst, uint64(g.Guard))
		dst = appendText(dst, g.Rule)
		dst = appendText(dst, g.Message)
		dst = binary.AppendUvarint(dst, g.StatePosition)
	case SchemaViolation:
		v := o.Violation
		dst = binary.AppendUvarint(dst, uint64(v.Event))
		dst = appendText(dst, v.Type)
		dst = binary.AppendUvarint(dst, uint64(v.Schema))
		dst = binary.AppendUvarint(dst, uint64(len(v.Errors)))
		for _, e := range v.Errors {
			dst = appendText(dst, e.Path)
			dst = appendText(dst, e.Message)
		}
	case SchemaChanged, NotAttempted, CallerUnknown, NotOpen:
	case NotNow:
		dst = appendText(dst, TryAgain+o.Reason)
	default:
		dst = appendText(dst, o.Reason)
	}
	return dst
}

// DecodeOutcome decodes the outcome at the start of b, and also returns the number of bytes consumed.
func DecodeOutcome(b []byte) (Outcome, int, error) {
	r := reader{b: b}
	o := Outcome{Code: OutcomeCode(r.byte())}
	if o.Code == guardCostPrefix {
		o.GuardCost = uint32(r.uvarint())
		o.Code = OutcomeCode(r.byte())
	}
	switch o.Code {
	case duplicateErased:
		o.Code, o.Erased = Duplicate, true
	case duplicateDeleted:
		o.Code, o.Deleted = Duplicate, true
	case acceptedSettled, NotOpen:
		settled := make([]SettleStatus, r.count(1))
		for i := range settled {
			settled[i] = SettleStatus(r.byte())
		}
		o = o.WithSettled(settled)
		if o.Code == acceptedSettled {
			o.Code = Accepted
		}
	}
	switch o.Code {
	case Accepted, Duplicate:
		o.First = r.uvarint()
		o.Last = r.uvarint()
		o.Time = int64(r.fixed64())
		o.Versions = make([]StreamVersion, r.count(2))
		for i := range o.Versions {
			o.Versions[i] = StreamVersion{Stream: r.text(), Version: r.uvarint()}
		}
	case ConditionFailed:
		o.Conflict = &Conflict{
			Condition: int(r.uvarint()), Kind: ConditionKind(r.byte()), Stream: r.text(),
			Expected: r.uvarint(), Actual: r.uvarint(), Position: r.uvarint(),
		}
		if o.Conflict.Kind == UnchangedSince {
			o.Conflict.Change = Change(r.text())
		}
	case IDReused:
		o.Reused = make([]IDAt, r.count(3))
		for i := range o.Reused {
			o.Reused[i] = IDAt{ID: r.text(), Stream: r.text(), Position: r.uvarint()}
		}
	case Refused:
		var temporary bool
		o.Reason, temporary = strings.CutPrefix(r.text(), TryAgain)
		if temporary {
			o.Code = NotNow
		}
	case GuardFailed, FoldFailed:
		o.Guard = &GuardFailure{
			Event: int(r.uvarint()), Projection: r.text(), Key: r.text(), Guard: int(r.uvarint()),
			Rule: r.text(), Message: r.text(), StatePosition: r.uvarint(),
		}
	case SchemaViolation:
		o.Violation = &Violation{Event: int(r.uvarint()), Type: r.text(), Schema: uint32(r.uvarint())}
		o.Violation.Errors = make([]ViolationError, r.count(2))
		for i := range o.Violation.Errors {
			o.Violation.Errors[i] = ViolationError{Path: r.text(), Message: r.text()}
		}
	case SchemaChanged, NotAttempted, CallerUnknown, NotOpen:
	default:
		r.bad = true
	}
	if r.bad {
		return Outcome{}, 0, fmt.Errorf("outcome, near byte %d: %w", r.at, ErrMalformed)
	}
	return o, r.at, nil
}
