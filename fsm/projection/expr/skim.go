package expr

import (
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"strings"
	"sync"
	"unicode/utf8"
)

// Skimmer locates the members of a JSON object without building their values. It reuses its memory, and is not safe for
// concurrent use.
//
// It accepts only texts that Parse accepts, and reports no errors of its own. For anything unusual, such as white space or an
// escape in a name, the caller falls back to Parse.
type Skimmer struct {
	text    []byte
	members []skimmed // those of the outermost object, followed by those of the unfinished objects inside it
}

// skimmed holds the offsets of a member's name, without its quotes, and of the end of its value.
type skimmed struct{ name, nameEnd, end int }

const (
	// maxSkimmed limits the members of one object, because the search for duplicate names is quadratic.
	maxSkimmed = 256
	// declined is returned in place of an offset.
	declined = -1
)

// Skim reads an object, and reports whether AppendFields can be used. text must not change until then.
func (s *Skimmer) Skim(text []byte) bool {
	s.text = text
	s.members = s.members[:0]
	return len(text) > 0 && text[0] == '{' && s.object(0, 1) == len(text)
}

// AppendFields appends the values of the named members for Selection.Cut. Each is preceded by its length, which is 0 if the
// member is absent.
func (s *Skimmer) AppendFields(dst []byte, names []string) []byte {
	for _, name := range names {
		var value []byte
		for _, m := range s.members {
			if string(s.text[m.name:m.nameEnd]) == name {
				value = s.text[m.nameEnd+len(`":`) : m.end]
				break
			}
		}
		dst = append(binary.AppendUvarint(dst, uint64(len(value))), value...)
	}
	return dst
}

// byteAt returns 0 for an offset outside the text, including declined.
func byteAt(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

// value returns the offset after the value that begins at an offset, or declined. So do the functions that it calls.
func (s *Skimmer) value(at, depth int) int {
	switch byteAt(s.text, at) {
	case '"':
		return skipString(s.text, at, true /* mayEscape */)
	case '{':
		outer := len(s.members)
		at = s.object(at, depth+1)
		s.members = s.members[:outer]
		return at
	case '[':
		return s.list(at, depth+1)
	case 't':
		return skipWord(s.text, at, "true")
	case 'f':
		return skipWord(s.text, at, "false")
	case 'n':
		return skipWord(s.text, at, "null")
	}
	return skipNumber(s.text, at)
}

func (s *Skimmer) object(at, depth int) int {
	text := s.text
	if depth > MaxDepth {
		return declined
	}
	if byteAt(text, at+1) == '}' {
		return at + 2
	}
	first := len(s.members)
	var hashes uint64 // one bit for each name so far
	for byteAt(text, at+1) == '"' && len(s.members)-first < maxSkimmed {
		colon := skipString(text, at+1, false /* mayEscape */)
		if byteAt(text, colon) != ':' {
			return declined
		}
		m := skimmed{name: at + 2, nameEnd: colon - 1}
		hash := uint64(1) << ((uint(text[m.name]) + 5*uint(text[m.nameEnd-1]) + 11*uint(colon-at)) % 64)
		if hashes&hash != 0 && s.repeats(m, first) {
			return declined
		}
		hashes |= hash
		at = s.value(colon+1, depth)
		m.end = at
		s.members = append(s.members, m)
		if byteAt(text, at) != ',' {
			return skipByte(text, at, '}')
		}
	}
	return declined
}

// repeats reports whether one of the members from index first on has the name of m.
func (s *Skimmer) repeats(m skimmed, first int) bool {
	for _, other := range s.members[first:] {
		if string(s.text[other.name:other.nameEnd]) == string(s.text[m.name:m.nameEnd]) {
			return true
		}
	}
	return false
}

func (s *Skimmer) list(at, depth int) int {
	if depth > MaxDepth {
		return declined
	}
	if byteAt(s.text, at+1) == ']' {
		return at + 2
	}
	for {
		at = s.value(at+1, depth)
		if byteAt(s.text, at) != ',' {
			return skipByte(s.text, at, ']')
		}
	}
}

func skipByte(text []byte, at int, want byte) int {
	if byteAt(text, at) != want {
		return declined
	}
	return at + 1
}

func skipWord(text []byte, at int, word string) int {
	end := at + len(word)
	if end > len(text) || string(text[at:end]) != word {
		return declined
	}
	return end
}

func skipNumber(text []byte, at int) int {
	if byteAt(text, at) == '-' {
		at++
	}
	if byteAt(text, at) == '0' {
		at++
	} else {
		at = skipDigits(text, at)
	}
	if byteAt(text, at) == '.' {
		at = skipDigits(text, at+1)
	}
	if c := byteAt(text, at); c != 'e' && c != 'E' {
		return at
	}
	if c := byteAt(text, at+1); c == '+' || c == '-' {
		at++
	}
	return skipDigits(text, at+1)
}

func skipDigits(text []byte, at int) int {
	end := at
	for byteAt(text, end)-'0' <= 9 {
		end++
	}
	if end == at {
		return declined
	}
	return end
}

func skipString(text []byte, at int, mayEscape bool) int {
	for at++; ; {
		// Skip eight bytes at a time, up to the first quote, backslash, control character or non-ASCII byte. A subtraction sets the
		// high bit of such a byte, and its borrow affects only later ones.
		for at+8 <= len(text) {
			const ones, highBits = 0x0101010101010101, 0x8080808080808080
			word := binary.LittleEndian.Uint64(text[at:])
			special := (((word ^ '"'*ones) - ones) | ((word ^ '\\'*ones) - ones) | (word - ' '*ones) | word) & highBits
			if special != 0 {
				at += bits.TrailingZeros64(special) / 8
				break
			}
			at += 8
		}
		switch c := byteAt(text, at); {
		case c == '"':
			return at + 1
		case c < ' ':
			return declined
		case c == '\\':
			at = skipEscape(text, at)
			if at == declined || !mayEscape {
				return declined
			}
		case c < utf8.RuneSelf:
			at++
		default:
			_, size := utf8.DecodeRune(text[at:])
			if size == 1 {
				return declined
			}
			at += size
		}
	}
}

func skipEscape(text []byte, at int) int {
	switch byteAt(text, at+1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return at + 2
	}
	const size = len(`\u0000`)
	const surrogateBits, highSurrogate, lowSurrogate = 0xfc00, 0xd800, 0xdc00
	unit, ok := escapedUnit(text, at)
	if ok && unit&surrogateBits == highSurrogate {
		if low, ok := escapedUnit(text, at+size); ok && low&surrogateBits == lowSurrogate {
			return at + 2*size
		}
		return declined
	}
	if !ok || unit&surrogateBits == lowSurrogate {
		return declined
	}
	return at + size
}

// escapedUnit decodes an escape of the form \u0000.
func escapedUnit(text []byte, at int) (unit uint16, ok bool) {
	if skipWord(text, at, `\u`) == declined || at+6 > len(text) {
		return 0, false
	}
	var decoded [2]byte
	_, err := hex.Decode(decoded[:], text[at+2:at+6])
	return binary.BigEndian.Uint16(decoded[:]), err == nil
}

// Selection builds a map from the result of Skimmer.AppendFields. It reuses the map's memory, so it suits only expressions
// that read the named members, and never the map as a whole.
type Selection struct{ node node }

// Cut decodes the fields at the beginning of text. names must be sorted. The map is valid until the next call, and its members
// stay valid.
func (s *Selection) Cut(text string, names []string) (v Value, rest string) {
	s.node.names = s.node.names[:0]
	s.node.values = s.node.values[:0]
	for _, name := range names {
		var field string
		if field, text = CutText(text); field != "" {
			s.node.add(name, parseSkimmed(field))
		}
	}
	return Value{head: head{kind: Map}, node: &s.node}, text
}

// parseSkimmed parses a value that a Skimmer has accepted.
func parseSkimmed(text string) Value {
	switch first := text[0]; {
	case first == '-' || first-'0' <= 9:
		return numberText(text)
	case first == '"' && strings.IndexByte(text, '\\') < 0:
		return TextOf(text[1 : len(text)-1])
	}
	v, err := ParseText(text)
	if err != nil {
		panic("expr: a skimmed value is invalid")
	}
	return v
}

var skimmers = sync.Pool{New: func() any { return new(Skimmer) }}

// ParseMembers is like Parse, but may omit the members of an object that are not in names, which must be sorted.
func ParseMembers(b []byte, names []string) (Value, error) {
	s := skimmers.Get().(*Skimmer)
	defer func() {
		s.text = nil // do not let the pool retain event data
		skimmers.Put(s)
	}()
	if !s.Skim(b) {
		return Parse(b)
	}
	selection := Selection{node{make([]string, 0, len(names)), make([]Value, 0, len(names))}}
	v, _ := selection.Cut(string(s.AppendFields(make([]byte, 0, 256), names)), names)
	return v, nil
}
