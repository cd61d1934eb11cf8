package eventlog

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"

	"cairn/internal/uuidtext"
)

// span is a part of a header.
type span struct{ from, to int }

// decoder reads record headers. It reuses its buffers, so that most headers need no allocation.
type decoder struct {
	header []byte // parsed last; it belongs to the caller
	tags   []span
	fields [lastField + 1]span
	number [lastField + 1]uint64 // of varints and eight bytes
	seen   uint64                // set of known fields

	// texts is the block from which the strings of events are cut. Written bytes never change. One
	// string keeps its whole block in memory.
	texts strings.Builder
	block int // size of a block that several events share; 0 = each event has its own

	onWiped func(position uint64) // verify calls it for an event whose payload was overwritten; may be nil
}

func (d *decoder) digest() []byte {
	s := d.fields[fieldDigest]
	return d.header[s.from:s.to]
}

// text returns the last parsed header, followed by the texts of its UUIDs in the order of their
// fields.
func (d *decoder) text() string {
	need := len(d.header) + uuidtext.Size*bits.OnesCount64(d.seen&uuidFields)
	if d.texts.Cap()-d.texts.Len() < need {
		size := max(need, min(2*d.texts.Cap(), d.block))
		d.texts.Reset()
		d.texts.Grow(size)
	}
	start := d.texts.Len()
	d.texts.Write(d.header)
	for rest := d.seen & uuidFields; rest != 0; rest &= rest - 1 {
		s := d.fields[bits.TrailingZeros64(rest)]
		var u [uuidtext.Size]byte
		d.texts.Write(uuidtext.Append(u[:0], d.header[s.from:s.to]))
	}
	return d.texts.String()[start:]
}

// parse reads all fields of a header. It never panics and accepts one encoding
// of each header only.
func (d *decoder) parse(header []byte) error {
	d.header = header
	d.tags = d.tags[:0]
	d.fields = [lastField + 1]span{}
	d.number = [lastField + 1]uint64{}
	d.seen = 0
	previous := uint64(0)
	for off := 0; off < len(header); {
		tag, n := uint64(header[off]), 1
		if tag >= 0x80 {
			tag, n = uvarint(header[off:])
		}
		if n == 0 {
			return formatError("header: field number is cut short")
		}
		off += n
		field, wire := tag>>3, tag&7
		if field == 0 || field < previous || field == previous && field <= lastField && field != fieldTag {
			return formatError("header: fields do not ascend")
		}
		previous = field
		if field <= lastField && wire != wireOf[formOf[field]] {
			return formatError("header: field has the wrong wire type")
		}
		n, number, s := value(header, off, wire)
		if n == 0 {
			return formatError("header: value is cut short")
		}
		off += n
		if field > lastField {
			continue
		}
		if err := d.set(int(field), number, s); err != nil {
			return err
		}
	}
	if d.seen&requiredFields != requiredFields {
		return formatError("header: a field is missing")
	}
	return nil
}

// value reads one value of header at off: how many bytes it takes, 0 if it is
// cut short or of an unknown wire type, and the number or the bytes it is.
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
		if off < len(header) && header[off] < 0x80 { // nearly always
			n, number = 1, uint64(header[off])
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
func (d *decoder) set(field int, number uint64, s span) error {
	d.seen |= 1 << field
	d.number[field] = number
	d.fields[field] = s
	size := s.to - s.from
	switch formOf[field] {
	case formNumber:
		if number == 0 {
			return formatError("header: position, version or who appended is zero")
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
			d.tags = append(d.tags, s)
		}
	case formUUID:
		if size != 16 {
			return formatError("header: UUID has the wrong size")
		}
	case formOtherID:
		_, short := uuidtext.Parse(d.header[s.from:s.to])
		if d.seen&(1<<(field-1)) != 0 || size == 0 || short {
			return formatError("header: id is not in its short form")
		}
	case formSomeText:
		if size == 0 {
			return formatError("header: a text is empty")
		}
	}
	return nil
}
