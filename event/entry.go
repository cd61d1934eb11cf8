package event

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"
)

// EntryFormat is the version of the Raft entry encoding shown below. A node that reads an entry with another version
// must stop, because it cannot know how the other nodes applied it.
//
//	entry    ┌────────────┬───────────┬───────────┬──────────────────────┐
//	         │ format  u8 │ time  i64 │ n uvarint │ n × (length, command)│
//	         └────────────┴───────────┴───────────┴──────────────────────┘
//	command  ┌─────────┬─────────────────┬───────────┬────────────┬────────┐
//	         │ kind u8 │ verified_to u64 │ seed 16 B │ conditions │ events │
//	         └─────────┴─────────────────┴───────────┴────────────┴────────┘
//
// Fixed-width integers are little-endian. Counts, lengths and all other numbers are uvarints (see encoding/binary), and
// strings are length-prefixed.
//
// The high bits of a command's kind indicate optional fields, which precede the conditions in this order:
//   - 0x80: Append.ByNumber, a uvarint (since ClusterVersionAccess).
//   - 0x40: Append.Key, a string (since ClusterVersionKeys).
//   - 0x20: Append.Schemas, a uvarint (since ClusterVersionForms).
//   - 0x10: Append.Settles, encoded by AppendSettlements and length-prefixed (since ClusterVersionGroups).
//
// A condition consists of kind, stream, version, after and the query items, each with its types and tags. If bit 0x80
// of its kind is set, the query's category and streams follow (since ClusterVersionNamedStreams). If bit 0x40 is set, its
// stream prefix follows (since ClusterVersionTenants). A condition of kind UnchangedSince ends with its projection
// (since ClusterVersionBasis).
//
// An event consists of flags, stream, type, ID, schema, tags, correlation ID, causation ID, compensates, content type,
// data and meta. The flags are:
//   - bit 0: the client supplied the ID.
//   - bit 1: the event is a copy of an erased event (since ClusterVersionErasedCopies).
//   - bit 2: a trace context follows: the traceparent as encoded by AppendTrace, then the tracestate (since
//     ClusterVersionTraces).
//   - bit 3: the event is history (since ClusterVersionHistory).
//
// Since ClusterVersionAtomicTimers, a client's append may end with an event in StreamTimers that has no type. That event
// is not stored. Its data is an encoded system command, which sets and cancels timers if the append is accepted.
//
// The time is the leader's clock in Unix nanoseconds. An entry has no checksum of its own. The Raft log store adds one,
// which also covers the entry's index.
const EntryFormat = 1

// ErrMalformed reports that input is not a valid binary encoding.
var ErrMalformed = errors.New("malformed")

// CommandKind specifies whether a command comes from a client or from the cluster, and whether it depends on the
// previous command in its Raft entry. Its values are part of the entry format.
type CommandKind uint8

const (
	// KindAppend is an append by a client.
	KindAppend CommandKind = 1
	// KindSystem is an append by the cluster itself to a system ('$') stream.
	KindSystem CommandKind = 2
	// KindFollowing is a client append that must not overtake the previous command in its Raft entry. If that command
	// has to be proposed again, so does this one. It requires ClusterVersionDependent.
	KindFollowing CommandKind = 3
	// KindDependent is like KindFollowing, but is attempted only if the previous append succeeds.
	KindDependent CommandKind = 4
)

// Withheld reports whether a command of this kind must be skipped, given the outcome of the previous command. If so, it
// also returns the skipped command's outcome.
func (k CommandKind) Withheld(before *Outcome) (o Outcome, withheld bool) {
	switch {
	case k != KindFollowing && k != KindDependent:
		return Outcome{}, false
	case before.Code == SchemaChanged:
		return Outcome{Code: SchemaChanged}, true
	case k == KindDependent && !before.OK():
		return Outcome{Code: NotAttempted}, true
	}
	return Outcome{}, false
}

// Command is an append as it is replicated in a Raft entry. The state machine may still reject it.
type Command struct {
	Kind CommandKind
	// VerifiedTo is the log position up to which the leader has already verified that no event matches the query
	// conditions, so that Apply needs to check only later events.
	VerifiedTo uint64
	// Seed is a random value from which the events' salts are derived. Salting prevents recovering a short payload from
	// its digest by brute force.
	Seed   [16]byte
	Append Append
}

// Entry is a decoded Raft entry. Its commands are still encoded.
type Entry struct {
	Time     int64    // the leader's clock, in Unix nanoseconds
	Commands [][]byte // encoded commands, in order; they share the entry's memory
}

// These offsets and sizes, in bytes, follow from the layout shown at EntryFormat.
const (
	verifiedToOffset = 1
	seedOffset       = verifiedToOffset + 8
	commandHeader    = seedOffset + 16

	entryTimeOffset = 1
	entryHeader     = entryTimeOffset + 8
)

// EncodeEntry appends an entry of encoded commands to dst.
func EncodeEntry(dst []byte, time int64, commands [][]byte) []byte {
	dst = append(dst, EntryFormat)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(time))
	dst = binary.AppendUvarint(dst, uint64(len(commands)))
	for _, c := range commands {
		dst = appendBytes(dst, c)
	}
	return dst
}

// DecodeEntry decodes the output of EncodeEntry. The result aliases b.
func DecodeEntry(b []byte) (Entry, error) {
	if len(b) < entryHeader {
		return Entry{}, fmt.Errorf("entry of %d bytes: %w", len(b), ErrMalformed)
	}
	if b[0] != EntryFormat {
		return Entry{}, fmt.Errorf("entry of format %d, this program knows %d: %w", b[0], EntryFormat, ErrMalformed)
	}

	r := reader{b: b, at: entryTimeOffset}
	e := Entry{Time: int64(r.fixed64())}
	n := r.count(1) // each command has at least its length prefix
	e.Commands = make([][]byte, n)
	for i := range e.Commands {
		e.Commands[i] = r.bytes()
	}
	return e, r.end("entry")
}

// These bits in a command's kind byte indicate the presence of Append.ByNumber, Key, Schemas and Settles.
const (
	flagBy      = 0x80
	flagKey     = 0x40
	flagSchemas = 0x20
	flagSettles = 0x10

	commandFlags = flagBy | flagKey | flagSchemas | flagSettles
)

// EncodeCommand appends the binary encoding of c to dst.
func EncodeCommand(dst []byte, c *Command) []byte {
	kindOffset := len(dst)
	dst = append(dst, byte(c.Kind))
	dst = binary.LittleEndian.AppendUint64(dst, c.VerifiedTo)
	dst = append(dst, c.Seed[:]...)

	if c.Append.ByNumber != 0 {
		dst[kindOffset] |= flagBy
		dst = binary.AppendUvarint(dst, c.Append.ByNumber)
	}
	if c.Append.Key != "" {
		dst[kindOffset] |= flagKey
		dst = appendText(dst, c.Append.Key)
	}
	if c.Append.Schemas != 0 {
		dst[kindOffset] |= flagSchemas
		dst = binary.AppendUvarint(dst, uint64(c.Append.Schemas))
	}
	if len(c.Append.Settles) > 0 {
		dst[kindOffset] |= flagSettles
		dst = appendBytes(dst, AppendSettlements(nil, c.Append.Settles))
	}

	dst = binary.AppendUvarint(dst, uint64(len(c.Append.Conditions)))
	for i := range c.Append.Conditions {
		dst = appendCondition(dst, &c.Append.Conditions[i])
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Append.Events)))
	for i := range c.Append.Events {
		dst = appendEvent(dst, &c.Append.Events[i])
	}
	return dst
}

// SetVerifiedTo sets VerifiedTo of an encoded command in place.
func SetVerifiedTo(command []byte, position uint64) {
	binary.LittleEndian.PutUint64(command[verifiedToOffset:], position)
}

// IsSystemCommand reports whether an encoded command is of KindSystem, without decoding it.
func IsSystemCommand(command []byte) bool {
	return len(command) > 0 && CommandKind(command[0]&^commandFlags) == KindSystem
}

// DecodeCommand decodes the output of EncodeCommand. The result, including its strings, aliases b, so b must not be
// modified afterwards except by SetVerifiedTo.
func DecodeCommand(b []byte) (Command, error) {
	if len(b) < commandHeader {
		return Command{}, fmt.Errorf("command of %d bytes: %w", len(b), ErrMalformed)
	}
	c := Command{Kind: CommandKind(b[0] &^ commandFlags), VerifiedTo: binary.LittleEndian.Uint64(b[verifiedToOffset:])}
	copy(c.Seed[:], b[seedOffset:])

	// EncodeCommand sets a flag only for a field that has a value, so an empty field is malformed.
	r := reader{b: b, s: unsafe.String(&b[0], len(b)), at: commandHeader}
	if b[0]&flagBy != 0 {
		c.Append.ByNumber = r.uvarint()
		r.bad = r.bad || c.Append.ByNumber == 0
	}
	if b[0]&flagKey != 0 {
		c.Append.Key = r.text()
		r.bad = r.bad || c.Append.Key == ""
	}
	if b[0]&flagSchemas != 0 {
		schemas := r.uvarint()
		c.Append.Schemas = uint32(schemas)
		r.bad = r.bad || schemas == 0 || uint64(c.Append.Schemas) != schemas
	}
	if b[0]&flagSettles != 0 {
		var err error
		c.Append.Settles, err = DecodeSettlements(r.text())
		r.bad = r.bad || err != nil || len(c.Append.Settles) == 0
	}

	if n := r.count(minCondition); n > 0 {
		c.Append.Conditions = make([]Condition, n)
		for i := range c.Append.Conditions {
			c.Append.Conditions[i] = r.condition()
		}
	}
	c.Append.Events = make([]Event, r.count(minEvent))
	for i := range c.Append.Events {
		c.Append.Events[i] = r.event()
	}

	if c.Kind < KindAppend || c.Kind > KindDependent {
		return Command{}, fmt.Errorf("command of kind %d: %w", c.Kind, ErrMalformed)
	}
	return c, r.end("command")
}

// These are the minimum encoded sizes of a condition, a query item and an event, in bytes. They bound the memory that a
// corrupt or malicious count can make the decoder allocate.
const (
	minCondition = 5
	minQueryItem = 2
	minEvent     = 12
)

// These are the bits of an event's flags byte.
const (
	flagIDChosen   = 1
	flagErasedCopy = 2
	flagTraced     = 4
	flagHistory    = 8
)

func appendEvent(dst []byte, e *Event) []byte {
	flagsOffset := len(dst)
	dst = append(dst, 0)
	if e.IDChosen {
		dst[flagsOffset] |= flagIDChosen
	}
	if e.Erased {
		dst[flagsOffset] |= flagErasedCopy
	}
	if e.History {
		dst[flagsOffset] |= flagHistory
	}

	dst = appendText(dst, e.Stream)
	dst = appendText(dst, e.Type)
	dst = appendText(dst, e.ID)
	dst = binary.AppendUvarint(dst, uint64(e.Schema))
	dst = appendTexts(dst, e.Tags)
	dst = appendText(dst, e.CorrelationID)
	dst = appendText(dst, e.CausationID)
	dst = appendText(dst, e.Compensates)
	dst = appendText(dst, e.ContentType)
	dst = appendBytes(dst, e.Data)
	dst = appendBytes(dst, e.Meta)

	if e.Trace != "" {
		dst[flagsOffset] |= flagTraced
		parent, state := e.TraceContext()
		dst = AppendTrace(dst, parent)
		dst = appendText(dst, state)
	}
	return dst
}

func (r *reader) event() Event {
	flags := r.byte()
	if flags&^(flagIDChosen|flagErasedCopy|flagTraced|flagHistory) != 0 {
		r.bad = true
	}
	copied := flags&flagErasedCopy != 0
	e := Event{IDChosen: flags&flagIDChosen != 0, Erased: copied, ErasedCopy: copied, History: flags&flagHistory != 0}

	e.Stream = r.text()
	e.Type = r.text()
	e.ID = r.text()
	schema := r.uvarint()
	e.Schema = uint32(schema)
	r.bad = r.bad || uint64(e.Schema) != schema
	e.Tags = r.texts()
	e.CorrelationID = r.text()
	e.CausationID = r.text()
	e.Compensates = r.text()
	e.ContentType = r.text()
	e.Data = r.bytes()
	e.Meta = r.bytes()
	if len(e.Meta) == 0 {
		e.Meta = nil
	}

	if flags&flagTraced != 0 {
		parent := DecodeTrace(r.fixed(traceBytes))
		state := r.text()
		e.Trace = JoinTrace(parent, state)
		r.bad = r.bad || parent == ""
	}
	return e
}

// These bits in a condition's kind byte indicate how its query is restricted.
const (
	flagStreams = 0x80 // to a category or to streams
	flagPrefix  = 0x40 // to a stream prefix
)

func appendCondition(dst []byte, c *Condition) []byte {
	kindOffset := len(dst)
	dst = append(dst, byte(c.Kind))
	dst = appendText(dst, c.Stream)
	dst = binary.AppendUvarint(dst, c.Version)
	dst = binary.AppendUvarint(dst, c.After)
	dst = binary.AppendUvarint(dst, uint64(len(c.Query.Items)))
	for _, item := range c.Query.Items {
		dst = appendTexts(dst, item.Types)
		dst = appendTexts(dst, item.Tags)
	}

	if c.Query.Category != "" || len(c.Query.Streams) > 0 {
		dst[kindOffset] |= flagStreams
		dst = appendText(dst, c.Query.Category)
		dst = appendTexts(dst, c.Query.Streams)
	}
	if c.Query.StreamPrefix != "" {
		dst[kindOffset] |= flagPrefix
		dst = appendText(dst, c.Query.StreamPrefix)
	}
	if c.Kind == UnchangedSince {
		dst = appendText(dst, c.Projection)
	}
	return dst
}

func (r *reader) condition() Condition {
	kind := r.byte()
	c := Condition{Kind: ConditionKind(kind &^ (flagStreams | flagPrefix))}
	c.Stream = r.text()
	c.Version = r.uvarint()
	c.After = r.uvarint()
	if n := r.count(minQueryItem); n > 0 {
		c.Query.Items = make([]QueryItem, n)
		for i := range c.Query.Items {
			c.Query.Items[i] = QueryItem{Types: r.texts(), Tags: r.texts()}
		}
	}

	if kind&flagStreams != 0 {
		c.Query.Category = r.text()
		c.Query.Streams = r.texts()
		r.bad = r.bad || !c.Query.NamesStreams()
	}
	if kind&flagPrefix != 0 {
		c.Query.StreamPrefix = r.text()
		r.bad = r.bad || c.Query.StreamPrefix == ""
	}
	if c.Kind == UnchangedSince {
		c.Projection = r.text()
	}
	return c
}
