package expr

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"sync"
	"unicode/utf8"
)

// MaxDepth is how deeply lists and maps may be nested in JSON.
const MaxDepth = 128

// Parse reads one JSON value (RFC 8259). Duplicate names, text that is not UTF-8, unpaired
// surrogates, nesting over MaxDepth and anything after the value are errors. Numbers keep their
// text until an expression calculates with them.
func Parse(b []byte) (Value, error) { return ParseText(string(b)) }

// ParseText is like Parse. The result shares the memory of text.
func ParseText(text string) (Value, error) {
	r := readers.Get().(*reader)
	r.text = text
	v, err := r.whole()
	clear(r.names) // do not let the pool retain event data; popped entries are already cleared
	clear(r.values)
	*r = reader{names: r.names[:0], values: r.values[:0]}
	readers.Put(r)
	return v, err
}

var readers = sync.Pool{New: func() any { return &reader{names: make([]string, 0, 32), values: make([]Value, 0, 32)} }}

// reader reads JSON. Strings share the memory of its text.
//
// It is a recursive descent parser. The elements of all unfinished lists and objects share two stacks, so that each list
// or object can be allocated at its final size. After the 3 in [1, [2, 3]], values holds 1, 2 and 3. The next ']'
// replaces the last two by one list.
type reader struct {
	text   string
	at     int      // offset of the next unread byte
	names  []string // stack of the keys of the objects being parsed
	values []Value  // stack of the values of the objects and arrays being parsed
}

// whole reads the text, which must be one value.
func (r *reader) whole() (Value, error) {
	r.space()
	v, err := r.value(0)
	if err == nil {
		r.space()
		if r.at < len(r.text) {
			err = errors.New("something stands behind the value")
		}
	}
	if err != nil {
		return Value{}, fmt.Errorf("JSON at byte %d: %w", r.at, err)
	}
	return v, nil
}

var errEnd = errors.New("the text ends before the value does")

func (r *reader) space() {
	for r.at < len(r.text) {
		switch r.text[r.at] {
		case ' ', '\t', '\n', '\r':
			r.at++
		default:
			return
		}
	}
}

func (r *reader) value(depth int) (Value, error) {
	if r.at >= len(r.text) {
		return Value{}, errEnd
	}
	switch c := r.text[r.at]; {
	case c == '"':
		s, err := r.string()
		return TextOf(s), err
	case c == '-' || '0' <= c && c <= '9':
		return r.number()
	case c == '{' || c == '[':
		if depth == MaxDepth {
			return Value{}, fmt.Errorf("it nests deeper than %d", MaxDepth)
		}
		if c == '[' {
			return r.list(depth + 1)
		}
		return r.object(depth + 1)
	case c == 't':
		return BoolOf(true), r.word("true")
	case c == 'f':
		return BoolOf(false), r.word("false")
	case c == 'n':
		return Value{}, r.word("null")
	}
	return Value{}, errors.New("no value begins like this")
}

func (r *reader) word(w string) error {
	if len(r.text)-r.at < len(w) || r.text[r.at:r.at+len(w)] != w {
		return errors.New("no value begins like this")
	}
	r.at += len(w)
	return nil
}

// list reads what follows '['. Its elements are collected in r.values and copied when their number
// is known.
func (r *reader) list(depth int) (Value, error) {
	first := len(r.values)
	r.at++
	for more := r.open(']'); more; {
		v, err := r.value(depth)
		if err != nil {
			return Value{}, err
		}
		r.values = append(r.values, v)
		more, err = r.next(']')
		if err != nil {
			return Value{}, err
		}
	}
	return Value{head: head{kind: List}, node: r.pop(first)}, nil
}

// object reads what follows '{'.
func (r *reader) object(depth int) (Value, error) {
	firstValue := len(r.values)
	firstName := len(r.names)
	r.at++
	for more := r.open('}'); more; {
		if r.at >= len(r.text) {
			return Value{}, errEnd
		}
		if r.text[r.at] != '"' {
			return Value{}, errors.New("a member's name is missing")
		}
		name, err := r.string()
		if err != nil {
			return Value{}, err
		}
		r.names = append(r.names, name)
		r.space()
		if r.at >= len(r.text) {
			return Value{}, errEnd
		}
		if r.text[r.at] != ':' {
			return Value{}, errors.New("there is no ':' behind a member's name")
		}
		r.at++
		r.space()
		v, err := r.value(depth)
		if err != nil {
			return Value{}, err
		}
		r.values = append(r.values, v)
		more, err = r.next('}')
		if err != nil {
			return Value{}, err
		}
	}

	n := r.popMembers(firstName, firstValue)
	if duplicate, ok := n.order(); !ok {
		return Value{}, fmt.Errorf("the name %s is there twice", quote(duplicate))
	}
	return Value{head: head{kind: Map}, node: n}, nil
}

// open reports whether a list or map has elements. If not, it skips the end of the list or map.
func (r *reader) open(end byte) bool {
	r.space()
	if r.at < len(r.text) && r.text[r.at] == end {
		r.at++
		return false
	}
	return true
}

// next skips the ',' before another element, or the end of the list or map.
func (r *reader) next(end byte) (more bool, err error) {
	r.space()
	if r.at >= len(r.text) {
		return false, errEnd
	}
	switch c := r.text[r.at]; c {
	case end:
		r.at++
		return false, nil
	case ',':
		r.at++
		r.space()
		return true, nil
	}
	return false, fmt.Errorf("neither ',' nor '%c' stands behind a value", end)
}

// pop removes r.values[first:] from the stack and returns a node with a copy of it.
func (r *reader) pop(first int) *node {
	out := newNode(nil, len(r.values)-first)
	copy(out.values, r.values[first:])
	clear(r.values[first:])
	r.values = r.values[:first]
	return out
}

// popMembers is pop for the members of an object. It copies a small object in the order of its names, because sorting their
// indexes costs much less than swapping names and values.
func (r *reader) popMembers(firstName, firstValue int) *node {
	names, values := r.names[firstName:], r.values[firstValue:]
	out := newNode(make([]string, len(names)), len(values))
	var sorted [24]uint8
	if len(names) > len(sorted) {
		copy(out.names, names)
		copy(out.values, values)
	} else {
		for i, name := range names {
			at := i
			for ; at > 0 && name < names[sorted[at-1]]; at-- {
				sorted[at] = sorted[at-1]
			}
			sorted[at] = uint8(i)
		}
		for at, i := range sorted[:len(names)] {
			out.names[at] = names[i]
			out.values[at] = values[i]
		}
	}
	clear(names)
	clear(values)
	r.names = r.names[:firstName]
	r.values = r.values[:firstValue]
	return out
}

func (r *reader) number() (Value, error) {
	start := r.at
	if r.text[r.at] == '-' {
		r.at++
	}
	if r.at < len(r.text) && r.text[r.at] == '0' {
		r.at++
	} else if !r.digits() {
		return Value{}, errors.New("a number has no digits")
	}
	if r.at < len(r.text) && r.text[r.at] == '.' {
		r.at++
		if !r.digits() {
			return Value{}, errors.New("a number has no digits behind its point")
		}
	}
	if r.at < len(r.text) && (r.text[r.at] == 'e' || r.text[r.at] == 'E') {
		r.at++
		if r.at < len(r.text) && (r.text[r.at] == '+' || r.text[r.at] == '-') {
			r.at++
		}
		if !r.digits() {
			return Value{}, errors.New("a number has no digits in its exponent")
		}
	}
	return numberText(r.text[start:r.at]), nil
}

// digits skips decimal digits, and reports whether there were any.
func (r *reader) digits() bool {
	start := r.at
	for r.at < len(r.text) && '0' <= r.text[r.at] && r.text[r.at] <= '9' {
		r.at++
	}
	return r.at > start
}

// string reads a string, from its first quote on. Without escapes, the result shares the memory of
// r.text.
func (r *reader) string() (string, error) {
	r.at++
	start := r.at
	ascii := true
	for ; r.at < len(r.text); r.at++ {
		switch c := r.text[r.at]; {
		case c == '"':
			s := r.text[start:r.at]
			if !ascii && !utf8.ValidString(s) {
				return "", errors.New("a string is not UTF-8")
			}
			r.at++
			return s, nil
		case c == '\\':
			return r.escaped(start)
		case c < 0x20:
			return "", errors.New("a control character stands in a string")
		case c >= utf8.RuneSelf:
			ascii = false
		}
	}
	return "", errEnd
}

// escaped reads the rest of a string from its first escape on. The string began at start.
func (r *reader) escaped(start int) (string, error) {
	for ; r.at < len(r.text); r.at++ {
		switch r.text[r.at] {
		case '\\':
			r.at++
		case '"':
			r.at++
			out, err := jsontext.AppendUnquote(nil, r.text[start-1:r.at])
			return string(out), err
		}
	}
	return "", errEnd
}
