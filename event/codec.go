package event

import (
	"encoding/binary"
	"fmt"
)

func appendText(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func appendTexts(dst []byte, texts []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(texts)))
	for _, s := range texts {
		dst = appendText(dst, s)
	}
	return dst
}

// reader decodes binary values from b sequentially. Errors are sticky: the first missing or malformed value sets bad,
// and later reads return zero values, so a decoder needs to check only once at the end.
type reader struct {
	b   []byte
	s   string // b as a string, which decoded strings alias; if empty, they are copied instead
	at  int
	bad bool
}

// end returns an error if a value was malformed or bytes are left after the last one.
func (r *reader) end(what string) error {
	if r.bad {
		return fmt.Errorf("%s, near byte %d: %w", what, r.at, ErrMalformed)
	}
	if r.at != len(r.b) {
		return fmt.Errorf("%s, %d bytes after its end: %w", what, len(r.b)-r.at, ErrMalformed)
	}
	return nil
}

func (r *reader) byte() byte {
	if r.bad || r.at >= len(r.b) {
		r.bad = true
		return 0
	}
	r.at++
	return r.b[r.at-1]
}

func (r *reader) fixed64() uint64 {
	if r.bad || len(r.b)-r.at < 8 {
		r.bad = true
		return 0
	}
	r.at += 8
	return binary.LittleEndian.Uint64(r.b[r.at-8:])
}

func (r *reader) uvarint() uint64 {
	if r.bad {
		return 0
	}
	v, n := binary.Uvarint(r.b[r.at:])
	if n <= 0 || n > 1 && r.b[r.at+n-1] == 0 { // truncated, over 64 bits, or not minimally encoded
		r.bad = true
		return 0
	}
	r.at += n
	return v
}

// count reads an element count, and rejects it if the remaining input is too short for that many elements of at least
// size bytes.
func (r *reader) count(size int) int {
	n := r.uvarint()
	if r.bad || n > uint64(len(r.b)-r.at)/uint64(size) {
		r.bad = true
		return 0
	}
	return int(n)
}

func (r *reader) bytes() []byte {
	n := r.count(1)
	r.at += n
	return r.b[r.at-n : r.at : r.at]
}

func (r *reader) text() string {
	n := r.count(1)
	r.at += n
	if r.s != "" {
		return r.s[r.at-n : r.at]
	}
	return string(r.b[r.at-n : r.at])
}

// fixed returns the next n bytes.
func (r *reader) fixed(n int) string {
	if r.bad || len(r.b)-r.at < n {
		r.bad = true
		return ""
	}
	r.at += n
	return string(r.b[r.at-n : r.at])
}

func (r *reader) texts() []string {
	n := r.count(1)
	if n == 0 {
		return nil
	}
	texts := make([]string, n)
	for i := range texts {
		texts[i] = r.text()
	}
	return texts
}
