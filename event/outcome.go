package event

import (
	"encoding/binary"
	"fmt"
	"strings"
)

// OutcomeCode says how the state machine decided about an append. Nodes send each other its numbers.
type OutcomeCode uint8

const (
	// Accepted means that the events are in the log, permanently.
	Accepted OutcomeCode = 1
	// Duplicate means that the same append was accepted before. The outcome is that of the first.
	Duplicate OutcomeCode = 2
	// ConditionFailed means that a condition did not hold.
	ConditionFailed OutcomeCode = 3
	// IDReused means that another append already used an id.
	IDReused OutcomeCode = 4
	// Refused means that the command broke a rule of the state machine. Reason says which.
	Refused OutcomeCode = 5
	// GuardFailed means that a guard of a projection refused an event.
	GuardFailed OutcomeCode = 6
	// FoldFailed means that a guarding projection could not fold an event.
	FoldFailed OutcomeCode = 7
	// SchemaViolation means that an event's data does not conform to a schema of its type.
	SchemaViolation OutcomeCode = 8
	// SchemaChanged means that the append was checked against schemas that are no longer in force.
	// The node that received it checks and proposes it again.
	SchemaChanged OutcomeCode = 9
	// NotAttempted means that the append depended on the previous one, which was not accepted.
	NotAttempted OutcomeCode = 10
	// CallerUnknown means that the caller's token was revoked before the append. From
	// ClusterVersionAccess on.
	CallerUnknown OutcomeCode = 11
	// NotOpen means that an event can't be settled, because its delivery no longer counts. Settled says
	// which. From ClusterVersionGroups on.
	NotOpen OutcomeCode = 14
	// NotNow is like Refused, but the same command may be accepted a moment later.
	NotNow OutcomeCode = 16
)

// These codes stand for others between nodes.
const (
	duplicateErased OutcomeCode = 12 // a Duplicate with Erased
	acceptedSettled OutcomeCode = 13 // an Accepted with Settled
	duplicateGone   OutcomeCode = 15 // a Duplicate with Deleted
	costly          OutcomeCode = 17 // GuardCost follows, and then the outcome with its own code
)

// TryAgain is how NotNow is sent between nodes, in a form that all releases know: as Refused, with a Reason that begins with this.
const TryAgain = "try again: "

// Outcome is the decision about one append. Only Accepted and Duplicate have positions, because an
// append that is refused leaves nothing in the log.
type Outcome struct {
	Code OutcomeCode
	// Erased is true for a Duplicate of events of which at least one is erased: its data could not be
	// compared. From ClusterVersionKeys on.
	Erased bool
	// Deleted is true for a Duplicate of events of which at least one was deleted with its stream: nobody gets it any
	// more. From ClusterVersionDeletions on.
	Deleted bool
	// GuardCost is how many thousand steps guards have taken for the append, rounded down. From ClusterVersionTeams on.
	GuardCost uint32

	First    uint64          // position of its first event
	Last     uint64          // position of its last event
	Time     int64           // of its events, nanoseconds
	Versions []StreamVersion // of each stream after the append, in the order of its events

	Conflict *Conflict // of ConditionFailed
	Reused   []IDAt    // of IDReused
	Reason   string    // of Refused and NotNow

	settled *[]SettleStatus // a pointer, because each append has an outcome, and few of them settle something

	Guard     *GuardFailure // of GuardFailed and FoldFailed
	Violation *Violation    // of SchemaViolation
}

// Settled says which results of a Settled event counted, in their order. For an append with Settles there are
// some only if the append was refused for them.
func (o *Outcome) Settled() []SettleStatus {
	if o.settled == nil {
		return nil
	}
	return *o.settled
}

// WithSettled returns the outcome with what Settled returns.
func (o Outcome) WithSettled(all []SettleStatus) Outcome {
	if o.settled = nil; len(all) > 0 {
		o.settled = &all
	}
	return o
}

// GuardFailure says which projection refused an event of an append, and why.
type GuardFailure struct {
	Event         int    // place among the append's events, from 0
	Projection    string // its name
	Key           string // of the row
	Guard         int    // place among the guards of the type, from 0; 0 for a fold that failed
	Rule          string // the guard's expression; "" for a fold that failed
	Message       string // for people
	StatePosition uint64 // of the last event in the row that the guard saw; 0 = there was no row
}

// Violation says where an event's data does not conform to a schema.
type Violation struct {
	Event  int    // place among the append's events, from 0
	Type   string // of the event
	Schema uint32 // number of the schema
	Errors []ViolationError
}

// ViolationError is one value in the data that does not conform.
type ViolationError struct {
	Path    string // JSON pointer (RFC 6901); "" = all of the data
	Message string
}

// StreamVersion is a stream and its version.
type StreamVersion struct {
	Stream  string
	Version uint64
}

// Conflict says which condition failed, and why.
type Conflict struct {
	Condition int           // place among the append's conditions, from 0
	Kind      ConditionKind // of the condition
	Stream    string        // for the kinds about a stream, as are Expected and Actual
	Expected  uint64        // the version in the condition (StreamAtVersion)
	Actual    uint64        // the version of the stream
	// Position is the first event that the query matches, for NoMatch. For the other kinds, if the
	// outcome came from another node, reads as of this position or later see Actual.
	Position uint64
}

// IDAt is an id and the position of the event that has it; Position 0 = no event has it.
type IDAt struct {
	ID       string
	Stream   string
	Position uint64
}

// ReusedID names for a message the first id of an IDReused that another append has used: id "7" of stream "cart-1".
func (o *Outcome) ReusedID() string {
	for _, id := range o.Reused {
		if id.Position != 0 || len(o.Reused) == 1 {
			return fmt.Sprintf("id %q of stream %q", id.ID, id.Stream)
		}
	}
	return "an id"
}

// AsOf returns a position from which on reads show the reason for the decision; 0 = the outcome
// names none.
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

// String describes a conflict for people.
func (c *Conflict) String() string {
	switch c.Kind {
	case StreamAtVersion:
		return fmt.Sprintf("stream %q is at version %d, not %d", c.Stream, c.Actual, c.Expected)
	case StreamExists:
		return fmt.Sprintf("stream %q does not exist", c.Stream)
	case StreamMissing:
		return fmt.Sprintf("stream %q already exists, at version %d", c.Stream, c.Actual)
	case NoMatch:
		if c.Position == 0 { // the caller may not learn it
			return "the query matches an event"
		}
	}
	return fmt.Sprintf("the query matches the event at position %d", c.Position)
}

// EncodeOutcome appends the binary form of o to dst, for another node.
func EncodeOutcome(dst []byte, o *Outcome) []byte {
	if o.GuardCost > 0 {
		dst = binary.AppendUvarint(append(dst, byte(costly)), uint64(o.GuardCost))
	}
	code := o.Code
	switch {
	case o.Deleted: // whether it was erased before, too, no longer matters
		code = duplicateGone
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

// DecodeOutcome reads the outcome at the beginning of b and returns its length.
func DecodeOutcome(b []byte) (Outcome, int, error) {
	r := reader{b: b}
	o := Outcome{Code: OutcomeCode(r.byte())}
	if o.Code == costly {
		o.GuardCost = uint32(r.uvarint())
		o.Code = OutcomeCode(r.byte())
	}
	switch o.Code {
	case duplicateErased:
		o.Code, o.Erased = Duplicate, true
	case duplicateGone:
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
		o.First, o.Last, o.Time = r.uvarint(), r.uvarint(), int64(r.fixed64())
		o.Versions = make([]StreamVersion, r.count(2))
		for i := range o.Versions {
			o.Versions[i] = StreamVersion{Stream: r.text(), Version: r.uvarint()}
		}
	case ConditionFailed:
		o.Conflict = &Conflict{
			Condition: int(r.uvarint()), Kind: ConditionKind(r.byte()), Stream: r.text(),
			Expected: r.uvarint(), Actual: r.uvarint(), Position: r.uvarint(),
		}
	case IDReused:
		o.Reused = make([]IDAt, r.count(3))
		for i := range o.Reused {
			o.Reused[i] = IDAt{ID: r.text(), Stream: r.text(), Position: r.uvarint()}
		}
	case Refused:
		var temporary bool
		if o.Reason, temporary = strings.CutPrefix(r.text(), TryAgain); temporary {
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
