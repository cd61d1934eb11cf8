// Package sortkey encodes JSON values so that their byte order is the order of the values. No encoding is a prefix of
// another, so the encodings of several fields can be concatenated.
//
// The results are stored in the secondary indexes of projections and compared between nodes, so they must never change.
// They cannot be decoded. All functions are safe for concurrent use.
package sortkey

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
	"time"
)

// An encoding begins with a tag, so values of different types sort in this order:
//
//	null    1
//	bool    2 │ 0 or 1
//	number  3 │ 1                             zero
//	        3 │ 2 │ exponent: 8 │ digits      0.digits × 10^exponent; the digits are encoded like text
//	        3 │ 0 │ the same, inverted        a negative number
//	time    4 │ Unix seconds: 8 │ nanoseconds: 4
//	text    5 │ bytes │ 0 1                   a zero byte is escaped as 0 255
//	        5 │ MaxText bytes │ 0 2 │ the first half of the SHA-256 of a longer text
//	other   6                                 any list or object
//
// Integers are big-endian, and the sign bit of the signed ones is inverted.
const (
	Null byte = iota + 1
	Bool
	Number
	Time
	Text
	Other
)

// MaxText is the number of leading bytes that determine the order of a text. Equality considers the whole text.
const MaxText = 128

// AppendBool appends the encoding of a boolean.
func AppendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, Bool, 1)
	}
	return append(dst, Bool, 0)
}

// AppendNumber appends the encoding of a valid JSON number. Equal values, such as 1.0 and 1, have the same encoding.
func AppendNumber(dst []byte, number string) []byte {
	number, negative := strings.CutPrefix(number, "-")
	mantissa, power, _ := strings.Cut(strings.ToLower(number), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return append(dst, Number, 1)
	}
	exponent, _ := strconv.ParseInt(power, 10, 62) // 0 if there is none, and clamped if it is out of range
	exponent += int64(len(digits) - len(fraction))
	dst = append(dst, Number, 2)
	start := len(dst)
	dst = appendTerminated(appendInt(dst, exponent), strings.TrimRight(digits, "0"))
	if negative {
		dst[start-1] = 0
		for i := start; i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
	}
	return dst
}

// AppendTime appends the encoding of an instant.
func AppendTime(dst []byte, t time.Time) []byte {
	return binary.BigEndian.AppendUint32(appendInt(append(dst, Time), t.Unix()), uint32(t.Nanosecond()))
}

// AppendText appends the encoding of a text.
func AppendText(dst []byte, text string) []byte { return appendTerminated(append(dst, Text), text) }

// AppendPrefix appends the bytes that the encodings of all texts with a prefix begin with. The prefix must not be longer
// than MaxText.
func AppendPrefix(dst []byte, prefix string) []byte { return appendEscaped(append(dst, Text), prefix) }

// End returns the smallest key that is greater than all keys with a prefix. The prefix must have a byte below 255.
func End(prefix []byte) []byte {
	last := len(prefix) - 1
	for prefix[last] == 0xff {
		last--
	}
	return append(prefix[:last:last], prefix[last]+1)
}

func appendInt(dst []byte, n int64) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(n)^1<<63)
}

func appendEscaped(dst []byte, text string) []byte {
	return append(dst, strings.ReplaceAll(text, "\x00", "\x00\xff")...)
}

func appendTerminated(dst []byte, text string) []byte {
	if len(text) <= MaxText {
		return append(appendEscaped(dst, text), 0, 1)
	}
	sum := sha256.Sum256([]byte(text))
	return append(append(appendEscaped(dst, text[:MaxText]), 0, 2), sum[:sha256.Size/2]...)
}
