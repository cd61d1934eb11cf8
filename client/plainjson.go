package client

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf8"

	"cairn/event"
)

// afterValue skips the JSON value at the start of b and returns the remaining input. It returns nil if the value is
// invalid or needs the general decoder, for example because it has white space, \u escapes, escaped field names or many
// fields.
func afterValue(b []byte, depth int) []byte {
	if len(b) < 2 || depth > event.MaxDepth {
		return nil
	}
	switch b[0] {
	case '"':
		rest, _ := afterString(b)
		return rest
	case '{':
		return afterObject(b, depth)
	case '[':
		if b[1] == ']' {
			return b[2:]
		}
		b = afterValue(b[1:], depth+1)
		for len(b) > 0 && b[0] == ',' {
			b = afterValue(b[1:], depth+1)
		}
		return after(b, "]")
	case 't':
		return after(b, "true")
	case 'f':
		return after(b, "false")
	case 'n':
		return after(b, "null")
	}
	return afterNumber(b)
}

func afterObject(b []byte, depth int) []byte {
	if b[1] == '}' {
		return b[2:]
	}
	var sums [48]uint32 // hashes of the field names so far; a collision may be a duplicate name
	for n := range sums {
		rest, escapes := afterString(b[1:])
		if rest == nil || escapes {
			return nil
		}
		for _, c := range b[1 : len(b)-len(rest)] {
			sums[n] = 31*sums[n] + uint32(c)
		}
		if slices.Contains(sums[:n], sums[n]) {
			return nil
		}
		b = afterValue(after(rest, ":"), depth+1)
		if len(b) == 0 || b[0] != ',' {
			return after(b, "}")
		}
	}
	return nil
}

// afterString skips a JSON string and reports whether it contains escapes. Like event.isPlain, it scans eight bytes at
// a time.
func afterString(b []byte) (rest []byte, escapes bool) {
	const each, top = 0x0101010101010101, 0x8080808080808080
	for b = after(b, `"`); len(b) > 0; {
		if len(b) >= 8 {
			w := binary.LittleEndian.Uint64(b)
			special := (w | (w - each*' ') | ((w ^ each*'"') - each) | ((w ^ each*'\\') - each)) & top
			if special == 0 {
				b = b[8:]
				continue
			}
			b = b[bits.TrailingZeros64(special)/8:]
		}
		if b[0] == '"' {
			return b[1:], escapes
		}
		r, size := utf8.DecodeRune(b)
		if r == '\\' && len(b) > 1 && strings.IndexByte(`"\/bfnrt`, b[1]) >= 0 {
			size = 2
			escapes = true
		} else if r < ' ' || r == '\\' || r == utf8.RuneError {
			break
		}
		b = b[size:]
	}
	return nil, false
}

func afterNumber(b []byte) []byte {
	b = bytes.TrimPrefix(b, []byte("-"))
	if len(b) > 0 && b[0] == '0' {
		b = b[1:]
	} else {
		b = afterDigits(b)
	}
	if len(b) > 0 && b[0] == '.' {
		b = afterDigits(b[1:])
	}
	if len(b) > 0 && b[0]|0x20 == 'e' {
		return nil
	}
	return b
}

func afterDigits(b []byte) []byte {
	i := 0
	for i < len(b) && b[i]-'0' <= 9 {
		i++
	}
	if i == 0 {
		return nil
	}
	return b[i:]
}

func after(b []byte, s string) []byte {
	if len(b) < len(s) || string(b[:len(s)]) != s {
		return nil
	}
	return b[len(s):]
}
