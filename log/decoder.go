package eventlog

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"

	"cairn/internal/uuidtext"
)

// span is a byte range within a record header.
type span struct{ from, to int }

// decoder reads record headers. It reuses its buffers, so that most headers need no allocation.
//
// A header is a sequence of numbered fields in the protocol buffers wire format; recordheader.go lists them. parse
// copies no bytes: it records each field's number value, or the span of its bytes, in arrays indexed by field number.
type decoder struct {
	header []byte // the most recently parsed header; owned by the caller
	tags   []span
	fields [lastField + 1]span
	number [lastField + 1]uint64 // values of the varint and fixed64 fields
	seen   uint64                // bitmask of the known fields present in the header

	// texts is an append-only arena that backs the strings of decoded events. Retaining one string keeps its whole
	// arena in memory.
	texts strings.Builder
	block int // maximum size of a shared string arena; 0 allocates one per event

	onWiped func(position uint64) // optional; verify calls it for each event whose payload was zeroed
}

func (d *decoder) digest() []byte {
	s := d.fields[fieldDigest]
	return d.header[s.from:s.to]
}

// text returns one string that holds the most recently parsed header followed by its UUIDs in text form, in field
// order. The event's string fields are sliced from it.
func (d *decoder) text() string {
	need := len(d.header) + uuidtext.Size*bits.OnesCount64(d.seen&uuidFields)
	if d.texts.Cap()-d.texts.Len() < need {
		size := max(need, min(2*d.texts.Cap(), d.block))
		d.texts.Reset()
		d.texts.Grow(size)
	}
	start := d.texts.Len()
	d.texts.Write(d.header)
	for rest := d.seen & uuidFields; rest != 0; rest &= rest - 1 { // visits the set bits, lowest first
		s := d.fields[bits.TrailingZeros64(rest)]
		var u [uuidtext.Size]byte
		d.texts.Write(uuidtext.Append(u[:0], d.header[s.from:s.to]))
	}
	return d.texts.String()[start:]
}

// parse parses all fields of a record header. It accepts only the canonical encoding and does not panic on any input.
func (d *decoder) parse(header []byte) error {
	d.header = header
	d.tags = d.tags[:0]
	d.fields = [lastField + 1]span{}
	d.number = [lastField + 1]uint64{}
	d.seen = 0
	previousField := uint64(0)
	for off := 0; off < len(header); {
		key, n := uint64(header[off]), 1
		if key >= 0x80 { // the varint has more than one byte
			key, n = uvarint(header[off:])
		}
		if n == 0 {
			return formatError("header: field number is truncated")
		}
		off += n
		field, wire := key>>3, key&7
		illegalRepeat := field == previousField && field <= lastField && field != fieldTag
		if field == 0 || field < previousField || illegalRepeat {
			return formatError("header: fields are not in ascending order")
		}
		previousField = field
		if field <= lastField && wire != wireOf[formOf[field]] {
			return formatError("header: field has the wrong wire type")
		}
		n, number, content := value(header, off, wire)
		if n == 0 {
			return formatError("header: value is truncated")
		}
		off += n
		if field > lastField {
			continue
		}
		if err := d.set(int(field), number, content); err != nil {
			return err
		}
	}

	if d.seen&requiredFields != requiredFields {
		return formatError("header: a field is missing")
	}
	return nil
}

// value decodes the field value at header[off:]. It returns the encoded length and either the numeric value or the span
// of the bytes. n is 0 if the value is truncated or its wire type is unknown.
func value(header []byte, off int, wire uint64) (n int, number uint64, s span) {
	switch wire {
	case wireVarint:
		number, n = uvarint(header[off:])
		return n, number, span{}
	case wireFixed64:
		if len(header)-off < 8 {
			return 0, 0, span{}
		}
		return 8, binary.LittleEndian.Uint64(header[off:]), span{}
	case wireBytes:
		if off < len(header) && header[off] < 0x80 { // fast path: a one-byte length
			n = 1
			number = uint64(header[off])
		} else {
			number, n = uvarint(header[off:])
		}
		length := number
		if n == 0 || length > uint64(len(header)-off-n) {
			return 0, 0, span{}
		}
		from := off + n
		return n + int(length), 0, span{from, from + int(length)}
	}
	return 0, 0, span{}
}

// set stores and checks the value of a known field.
func (d *decoder) set(field int, number uint64, content span) error {
	d.seen |= 1 << field
	d.number[field] = number
	d.fields[field] = content
	size := content.to - content.from
	switch formOf[field] {
	case formNumber:
		if number == 0 {
			return formatError("header: position, version or caller number is zero")
		}
	case formFlag:
		if number != 1 {
			return formatError("header: flag is not 1")
		}
	case formSmall:
		if number == 0 || number > math.MaxUint32 {
			return formatError("header: number is out of bounds")
		}
	case formHash:
		if size != digestSize {
			return formatError("header: digest has the wrong size")
		}
	case formText:
		if field == fieldTag {
			d.tags = append(d.tags, content)
		}
	case formUUID:
		if size != 16 {
			return formatError("header: UUID has the wrong size")
		}
	case formOtherID:
		_, isUUID := uuidtext.Parse(d.header[content.from:content.to])
		hasUUIDField := d.seen&(1<<(field-1)) != 0 // the preceding field holds the same ID if that is a UUID
		if hasUUIDField || size == 0 || isUUID {
			return formatError("header: id is not canonically encoded")
		}
	case formSomeText:
		if size == 0 {
			return formatError("header: text field is empty")
		}
	}
	return nil
}
