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

// The functions in this file find the end of a JSON value without decoding it. Each returns the input that follows what
// it skipped, or nil on a mismatch. after and afterValue pass nil on, so a chain of calls needs only one check.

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
	const maxFields = 48
	var hashes [maxFields]uint32 // hashes of the field names so far; a collision may be a duplicate name
	for n := range hashes {
		rest, escapes := afterString(b[1:])
		if rest == nil || escapes {
			return nil
		}
		for _, c := range b[1 : len(b)-len(rest)] {
			hashes[n] = 31*hashes[n] + uint32(c)
		}
		if slices.Contains(hashes[:n], hashes[n]) {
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
	const eachByte, topBits = 0x0101010101010101, 0x8080808080808080
	for b = after(b, `"`); len(b) > 0; {
		if len(b) >= 8 {
			// A byte's top bit marks it as special: non-ASCII, a control character, a quote or a backslash. A borrow can
			// mark further bytes, but only after a special one, so the first mark is exact.
			word := binary.LittleEndian.Uint64(b)
			controls := word - eachByte*' '
			quotes := (word ^ eachByte*'"') - eachByte
			backslashes := (word ^ eachByte*'\\') - eachByte
			special := (word | controls | quotes | backslashes) & topBits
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
	if len(b) > 0 && (b[0] == 'e' || b[0] == 'E') { // exponents are left to the general decoder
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
