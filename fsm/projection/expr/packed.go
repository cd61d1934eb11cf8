package expr

import "encoding/binary"

// A packed value is a Value as bytes. Unlike JSON, it preserves every kind and the representation of numbers, on which the steps
// of an evaluation depend. Only the process that wrote it reads it, so the format has no version and is not validated.
//
//	kind and flags │ (length, text; or bits, part) │ (count, and that many values, in a map each after its name)
const (
	packedKind   = 0x0f
	packedDouble = 0x10
	packedText   = 0x20
	packedBits   = 0x40
	packedNode   = 0x80
)

// AppendPacked appends v for CutPacked. It stops early once the result is longer than limit, because a computed value may
// contain the same part very many times.
func (v Value) AppendPacked(dst []byte, limit int) []byte {
	flags := len(dst)
	dst = append(dst, byte(v.kind))
	if v.double {
		dst[flags] |= packedDouble
	}
	if v.text() != "" {
		dst[flags] |= packedText
		dst = AppendText(dst, v.text())
	} else if v.bits != 0 || v.part != 0 {
		dst[flags] |= packedBits
		dst = binary.AppendUvarint(dst, v.bits)
		dst = binary.AppendUvarint(dst, uint64(uint32(v.part)))
	}
	if v.node == nil {
		return dst
	}
	dst[flags] |= packedNode
	dst = binary.AppendUvarint(dst, uint64(len(v.node.values)))
	for i := 0; i < len(v.node.values) && len(dst) <= limit; i++ {
		if v.kind == Map {
			dst = AppendText(dst, v.node.names[i])
		}
		dst = v.node.values[i].AppendPacked(dst, limit)
	}
	return dst
}

// CutPacked decodes the value at the beginning of packed, whose memory it shares.
func CutPacked(packed string) (v Value, rest string) {
	flags, rest := packed[0], packed[1:]
	v.kind = Kind(flags & packedKind)
	v.double = flags&packedDouble != 0
	if flags&packedText != 0 {
		var text string
		text, rest = CutText(rest)
		v = withText(v.kind, text)
	}
	if flags&packedBits != 0 {
		var part uint64
		v.bits, rest = CutNumber(rest)
		part, rest = CutNumber(rest)
		v.part = int32(part)
	}
	if flags&packedNode == 0 {
		return v, rest
	}
	count, rest := CutNumber(rest)
	v.node = newNode(nil, int(count))
	if v.kind == Map {
		v.node.names = make([]string, count)
	}
	for i := range v.node.values {
		if v.kind == Map {
			v.node.names[i], rest = CutText(rest)
		}
		v.node.values[i], rest = CutPacked(rest)
	}
	return v, rest
}

// AppendText appends the length of a text as a uvarint, and then the text.
func AppendText[T string | []byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// CutText decodes the result of AppendText at the beginning of packed.
func CutText(packed string) (text, rest string) {
	size, rest := CutNumber(packed)
	return rest[:size], rest[size:]
}

// CutNumber decodes the uvarint at the beginning of packed.
func CutNumber(packed string) (n uint64, rest string) {
	for i := 0; ; i++ {
		n |= uint64(packed[i]&0x7f) << (7 * i)
		if packed[i] < 0x80 {
			return n, packed[i+1:]
		}
	}
}
