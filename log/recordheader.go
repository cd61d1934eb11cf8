package eventlog

import (
	"encoding/binary"

	"cairn/event"
	"cairn/internal/uuidtext"
)

// A record header holds every field of an event except data and meta, in the protocol buffers wire format: field
// number<<3 | wire type as a varint, then the value. The wire types are 0 (varint), 1 (eight bytes) and 2
// (length-delimited).
//
//	number  wire    field                         omitted when
//	1       varint  position
//	2       varint  version in its stream
//	3       8 bytes time, nanoseconds (i64)
//	4       bytes   stream
//	5       bytes   type
//	6       bytes   id, 16 bytes of a UUID        the id is not a canonical UUID
//	7       bytes   id, any other text            empty, or field 6 is present
//	8       varint  1: the client chose the id    the server generated the id
//	9       varint  event count of the append     0
//	10      varint  index in the append, from 0   0
//	11      bytes   digest, 32 bytes: SHA-256 over salt and payload
//	12      bytes   tag (repeated)                no tags
//	13, 14  bytes   correlation id, as 6 and 7    empty
//	15, 16  bytes   causation id, as 6 and 7      empty
//	17, 18  bytes   compensated id, as 6 and 7    empty
//	19      varint  schema version                0
//	20      bytes   content type                  JSON
//	21      varint  caller number                 no token was required
//	22      bytes   idempotency key of the append empty, or not the append's first event
//	23      varint  1: copy of an erased event    not such a copy
//	24      bytes   consumer group settlements    empty, or not the append's first event
//	25      bytes   traceparent in binary form    no trace context
//	26      bytes   tracestate                    empty
//	27      varint  1: the event is history       not history
//
// The encoding is canonical, so all nodes write the same bytes: fields are in ascending order, varints are minimal, and
// optional fields are omitted whenever possible. The decoder skips fields with higher numbers, but they remain part of
// the header when it is hashed or copied.
const (
	fieldPosition = 1 + iota
	fieldVersion
	fieldTime
	fieldStream
	fieldType
	fieldIDUUID
	fieldID
	fieldIDChosen
	fieldAppendSize
	fieldAppendPlace
	fieldDigest
	fieldTag
	fieldCorrelationUUID
	fieldCorrelation
	fieldCausationUUID
	fieldCausation
	fieldCompensatesUUID
	fieldCompensates
	fieldSchema
	fieldContentType
	fieldBy
	fieldAppendKey
	fieldErasedCopy
	fieldSettles
	fieldTraceParent
	fieldTraceState
	fieldHistory

	lastField = fieldHistory
)

const (
	wireVarint  = 0
	wireFixed64 = 1
	wireBytes   = 2
)

// form is the encoding of a field's value, beyond its wire type.
type form uint8

const (
	formNumber   form = iota // a non-zero varint
	formSmall                // a varint from 1 to 2^32-1
	formFlag                 // the varint 1
	formFixed                // eight bytes
	formText                 // any bytes
	formSomeText             // any bytes, at least one
	formHash                 // digestSize bytes
	formUUID                 // the 16 bytes of an id that is a UUID
	formOtherID              // a non-UUID id; mutually exclusive with the preceding UUID field
)

var wireOf = [...]uint64{
	formNumber: wireVarint, formSmall: wireVarint, formFlag: wireVarint, formFixed: wireFixed64,
	formText: wireBytes, formSomeText: wireBytes, formHash: wireBytes, formUUID: wireBytes, formOtherID: wireBytes,
}

// formOf maps each known header field to its encoding.
var formOf = [lastField + 1]form{
	fieldPosition: formNumber, fieldVersion: formNumber, fieldTime: formFixed, fieldStream: formText, fieldType: formText,
	fieldIDUUID: formUUID, fieldID: formOtherID, fieldIDChosen: formFlag, fieldAppendSize: formSmall, fieldAppendPlace: formSmall,
	fieldDigest: formHash, fieldTag: formText,
	fieldCorrelationUUID: formUUID, fieldCorrelation: formOtherID, fieldCausationUUID: formUUID, fieldCausation: formOtherID,
	fieldCompensatesUUID: formUUID, fieldCompensates: formOtherID,
	fieldSchema: formSmall, fieldContentType: formSomeText, fieldBy: formNumber, fieldAppendKey: formSomeText, fieldErasedCopy: formFlag, fieldSettles: formSomeText,
	fieldTraceParent: formSomeText, fieldTraceState: formSomeText, fieldHistory: formFlag,
}

// uuidFields is the set of fields that hold UUIDs.
var uuidFields = func() (set uint64) {
	for field, form := range formOf {
		if form == formUUID {
			set |= 1 << field
		}
	}
	return set
}()

// requiredFields is the set of fields that every event has.
const requiredFields = 1<<fieldPosition | 1<<fieldVersion | 1<<fieldTime | 1<<fieldStream | 1<<fieldType | 1<<fieldDigest

func appendTag(dst []byte, field, wire uint64) []byte {
	return binary.AppendUvarint(dst, field<<3|wire)
}

func appendVarint(dst []byte, field, v uint64) []byte {
	return binary.AppendUvarint(appendTag(dst, field, wireVarint), v)
}

func appendText(dst []byte, field uint64, s string) []byte {
	dst = appendTag(dst, field, wireBytes)
	dst = binary.AppendUvarint(dst, uint64(len(s)))
	return append(dst, s...)
}

// appendID writes an id to field if it is a canonical UUID, else as text to the next field. An
// empty id writes nothing.
func appendID(dst []byte, field uint64, id string) []byte {
	if id == "" {
		return dst
	}
	u, ok := uuidtext.Parse(id)
	if !ok {
		return appendText(dst, field+1, id)
	}
	dst = append(appendTag(dst, field, wireBytes), byte(len(u)))
	return append(dst, u[:]...)
}

// appendHeader appends e's header with a zero digest and returns where in the
// result the digest belongs.
func appendHeader(dst []byte, e *event.Event) (header []byte, digest int) {
	dst = appendVarint(dst, fieldPosition, e.Position)
	dst = appendVarint(dst, fieldVersion, e.Version)
	dst = binary.LittleEndian.AppendUint64(appendTag(dst, fieldTime, wireFixed64), uint64(e.Time))
	dst = appendText(dst, fieldStream, e.Stream)
	dst = appendText(dst, fieldType, e.Type)
	dst = appendID(dst, fieldIDUUID, e.ID)
	if e.IDChosen {
		dst = appendVarint(dst, fieldIDChosen, 1)
	}
	if e.AppendSize != 0 {
		dst = appendVarint(dst, fieldAppendSize, uint64(e.AppendSize))
	}
	if e.AppendPlace != 0 {
		dst = appendVarint(dst, fieldAppendPlace, uint64(e.AppendPlace))
	}
	dst = append(appendTag(dst, fieldDigest, wireBytes), digestSize)
	digest = len(dst)
	dst = append(dst, make([]byte, digestSize)...)
	for _, tag := range e.Tags {
		dst = appendText(dst, fieldTag, tag)
	}
	dst = appendID(dst, fieldCorrelationUUID, e.CorrelationID)
	dst = appendID(dst, fieldCausationUUID, e.CausationID)
	dst = appendID(dst, fieldCompensatesUUID, e.Compensates)
	if e.Schema != 0 {
		dst = appendVarint(dst, fieldSchema, uint64(e.Schema))
	}
	if e.ContentType != "" {
		dst = appendText(dst, fieldContentType, e.ContentType)
	}
	if e.ByNumber != 0 {
		dst = appendVarint(dst, fieldBy, e.ByNumber)
	}
	if e.AppendKey != "" {
		dst = appendText(dst, fieldAppendKey, e.AppendKey)
	}
	if e.ErasedCopy {
		dst = appendVarint(dst, fieldErasedCopy, 1)
	}
	if len(e.Settles) > 0 {
		dst = appendText(dst, fieldSettles, string(event.AppendSettlements(nil, e.Settles)))
	}
	if e.Trace != "" {
		parent, state := e.TraceContext()
		dst = appendText(dst, fieldTraceParent, string(event.AppendTrace(nil, parent)))
		if state != "" {
			dst = appendText(dst, fieldTraceState, state)
		}
	}
	if e.History {
		dst = appendVarint(dst, fieldHistory, 1)
	}
	return dst, digest
}

// event decodes a header into e, except Data and Meta. It reuses the memory of e.Tags and of
// nothing else in e.
func (d *decoder) event(header []byte, e *event.Event) error {
	if err := d.parse(header); err != nil {
		return err
	}
	text := d.text()
	str := func(field int) string {
		s := d.span(field)
		return text[s.from:s.to]
	}
	uuids := len(header)
	id := func(field int) string {
		if d.seen&(1<<field) == 0 {
			return str(field + 1)
		}
		uuids += uuidtext.Size
		return text[uuids-uuidtext.Size : uuids]
	}
	e.Position = d.number[fieldPosition]
	e.Version = d.number[fieldVersion]
	e.Time = int64(d.number[fieldTime])
	e.Stream = str(fieldStream)
	e.Type = str(fieldType)
	e.ID = id(fieldIDUUID)
	e.IDChosen = d.number[fieldIDChosen] == 1
	e.Schema = uint32(d.number[fieldSchema])
	e.Tags = e.Tags[:0]
	for _, t := range d.tags {
		e.Tags = append(e.Tags, text[t.from:t.to])
	}
	e.CorrelationID = id(fieldCorrelationUUID)
	e.CausationID = id(fieldCausationUUID)
	e.Compensates = id(fieldCompensatesUUID)
	e.ContentType = str(fieldContentType)
	e.AppendSize = uint32(d.number[fieldAppendSize])
	e.AppendPlace = uint32(d.number[fieldAppendPlace])
	e.ByNumber = d.number[fieldBy]
	e.AppendKey = str(fieldAppendKey)
	e.ErasedCopy = d.number[fieldErasedCopy] == 1
	e.History = d.number[fieldHistory] == 1
	e.Trace = ""
	if d.seen&(1<<fieldTraceParent) != 0 {
		e.Trace = event.JoinTrace(event.DecodeTrace(str(fieldTraceParent)), str(fieldTraceState))
	}
	e.Settles = nil
	if d.seen&(1<<fieldSettles) != 0 {
		var err error
		e.Settles, err = event.DecodeSettlements(str(fieldSettles))
		return err
	}
	return nil
}

// uvarint is like binary.Uvarint, but returns n == 0 for invalid or non-minimal encodings.
func uvarint(b []byte) (v uint64, n int) {
	v, n = binary.Uvarint(b)
	if n <= 0 || n > 1 && b[n-1] == 0 {
		return 0, 0
	}
	return v, n
}
