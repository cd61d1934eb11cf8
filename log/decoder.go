package eventlog

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"

	"cairn/internal/uuidtext"
)

// span is a byte range within a record header.
type span struct{ from, to uint32 }

// decoder reads record headers. It reuses its buffers, so that most headers need no allocation.
//
// A header is a sequence of numbered fields in the protocol buffers wire format; recordheader.go lists them. parse
// copies no bytes: it records each field's number value, or the span of its bytes, in an array indexed by field number.
type decoder struct {
	header []byte // the most recently parsed header; owned by the caller
	tags   []span
	number [lastField + 1]uint64 // values of the varint and fixed64 fields; for the others, see span
	seen   uint64                // bitmask of the known fields present in the header

	// texts is an append-only arena that backs the strings of decoded events. Retaining one string keeps its whole
	// arena in memory.
	texts strings.Builder
	block int // maximum size of a shared string arena; 0 allocates one per event

	onWiped func(position uint64) // optional; verify calls it for each event whose payload was zeroed
}

// span returns the range of a length-delimited field, which is empty if the field is absent.
func (d *decoder) span(field int) span {
	return span{uint32(d.number[field] >> 32), uint32(d.number[field])}
}

func (d *decoder) bytes(field int) []byte {
	s := d.span(field)
	return d.header[s.from:s.to]
}

func (d *decoder) digest() []byte { return d.bytes(fieldDigest) }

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
		var u [uuidtext.Size]byte
		d.texts.Write(uuidtext.Append(u[:0], d.bytes(bits.TrailingZeros64(rest))))
	}
	return d.texts.String()[start:]
}

// parse parses all fields of a record header. It accepts only the canonical encoding and does not panic on any input.
func (d *decoder) parse(header []byte) error {
	d.header = header
	d.tags = d.tags[:0]
	d.number = [lastField + 1]uint64{}
	d.seen = 0
	previousField := uint64(0)
	for off := 0; off < len(header); {
		key, n := uint64(header[off]), 1
		if key >= 0x80 { // the varint has more than one byte
			if key, n = uvarint(header[off:]); n == 0 {
				return formatError("header: field number is truncated")
			}
		}
		off += n
		field, wire := key>>3, key&7
		mayRepeat := field == fieldTag || field > lastField
		if field < previousField || field == previousField && !mayRepeat {
			return formatError("header: fields are not in ascending order")
		}
		previousField = field
		if field <= lastField && wire != wireOf[formOf[field]] {
			return formatError("header: field has the wrong wire type")
		}

		var number uint64 // for wireBytes, the length of the content
		switch {
		case wire == wireFixed64 && len(header)-off >= 8:
			number, n = binary.LittleEndian.Uint64(header[off:]), 8
		case wire != wireVarint && wire != wireBytes || off == len(header):
			n = 0
		case header[off] < 0x80:
			number, n = uint64(header[off]), 1
		default:
			number, n = uvarint(header[off:])
		}
		off += n
		if n == 0 || wire == wireBytes && number > uint64(len(header)-off) {
			return formatError("header: value is truncated")
		}
		value := number
		if wire == wireBytes {
			value = uint64(off)<<32 | (uint64(off) + number)
			off += int(number)
		}
		if field > lastField {
			continue
		}

		d.seen |= 1 << field
		d.number[field] = value
		rule := &formRules[formOf[field]]
		if number < rule.least || number > rule.most {
			return rule.violation
		}
		if field == fieldTag {
			d.tags = append(d.tags, d.span(fieldTag))
		} else if formOf[field] == formOtherID && !d.isOtherID(int(field)) {
			return rule.violation
		}
	}

	if d.seen&requiredFields != requiredFields {
		return formatError("header: a field is missing")
	}
	return nil
}

// formRules has the bounds of each form, which apply to the value of a number, and to the length of anything else.
var formRules = [...]struct {
	least, most uint64
	violation   error
}{
	formNumber:   {1, math.MaxUint64, formatError("header: position, version or caller number is zero")},
	formSmall:    {1, math.MaxUint32, formatError("header: number is out of bounds")},
	formFlag:     {1, 1, formatError("header: flag is not 1")},
	formFixed:    {0, math.MaxUint64, nil},
	formText:     {0, math.MaxUint64, nil},
	formSomeText: {1, math.MaxUint64, formatError("header: text field is empty")},
	formHash:     {digestSize, digestSize, formatError("header: digest has the wrong size")},
	formUUID:     {16, 16, formatError("header: UUID has the wrong size")},
	formOtherID:  {1, math.MaxUint64, formatError("header: id is not canonically encoded")},
}

// isOtherID reports whether a field of formOtherID is the canonical encoding of its ID. The preceding field is the one for UUIDs.
func (d *decoder) isOtherID(field int) bool {
	_, isUUID := uuidtext.Parse(d.bytes(field))
	return !isUUID && d.seen&(1<<(field-1)) == 0
}
