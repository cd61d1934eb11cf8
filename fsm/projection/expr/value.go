package expr

import (
	"slices"
	"sort"
	"unsafe"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds. Null to Map have a JSON form. Timestamps and durations are written as strings. The
// others can't be written.
const (
	Null Kind = iota
	Bool
	Number
	String
	List
	Map
	Timestamp
	Duration
	Type
	Optional
)

var kindNames = [...]string{"null_type", "bool", "double", "string", "list", "map", "timestamp", "duration", "type", "optional_type"}

// String returns the name that the function type() returns for the kind.
func (k Kind) String() string { return kindNames[k] }

// Value is a value of an expression. The zero Value is null. Values from Parse share memory with
// each other, but not with the parsed bytes.
//
// The compiler keeps a struct in registers only if it has at most four fields and 32 bytes. Evaluation is several times slower
// otherwise, which is why a Value holds its text as a pointer and a length, and not as a string.
type Value struct {
	head
	data *byte  // first byte of the text; nil if that is empty
	bits uint64 // Bool: 0 or 1; computed Number: units of a smallDecimal; Timestamp or Duration: seconds; Type: its Kind; Map: see WithHistory
	node *node  // List, Map or Optional
}

type head struct {
	kind   Kind
	double bool  // a Number computed by engine 1: bits are an IEEE 754 double
	part   int32 // with a text: its length; computed Number: exponent of a smallDecimal; Timestamp or Duration: nanoseconds
}

// withText returns a String, or a Number with its JSON text. No text comes near the 2 GiB that head.part allows.
func withText(kind Kind, text string) Value {
	if text == "" {
		return Value{head: head{kind: kind}}
	}
	return Value{head: head{kind: kind, part: int32(len(text))}, data: unsafe.StringData(text)}
}

// text returns the text of a String, and the JSON text of a Number that was not computed. Otherwise it returns "".
func (v Value) text() string {
	if v.data == nil {
		return ""
	}
	return unsafe.String(v.data, v.part)
}

func numberText(text string) Value { return withText(Number, text) }

// node holds the elements of a list, the members of a map in byte order of their names, or the
// value of an optional, if it has one.
type node struct {
	names  []string // map keys; nil for lists and optionals
	values []Value
}

// newNode returns a node with count null values. A small node shares one allocation with them.
func newNode(names []string, count int) *node {
	switch {
	case count == 0:
		return &node{names: names}
	case count <= 2:
		both := new(struct {
			node
			array [2]Value
		})
		both.node = node{names, both.array[:count:count]}
		return &both.node
	case count <= 4:
		both := new(struct {
			node
			array [4]Value
		})
		both.node = node{names, both.array[:count:count]}
		return &both.node
	}
	return &node{names, make([]Value, count)}
}

// TextOf returns a string. s must be valid UTF-8.
func TextOf(s string) Value { return withText(String, s) }

// BoolOf returns a bool.
func BoolOf(b bool) Value {
	if b {
		return Value{head: head{kind: Bool}, bits: 1}
	}
	return Value{head: head{kind: Bool}}
}

// NumberOf returns an integer, which must not exceed 2^53.
func NumberOf(n int64) Value { return Value{head: head{kind: Number}, bits: uint64(n)} }

// TimeOf returns the timestamp that is ns nanoseconds after 1970-01-01 UTC.
func TimeOf(ns int64) Value { return timeValue(Timestamp, 0, ns) }

// ListOf returns a list. It keeps the slice, which must not be changed.
func ListOf(values ...Value) Value { return Value{head: head{kind: List}, node: &node{values: values}} }

// MapOf returns a map in which names[i] has values[i]. It keeps both slices, which must not be
// changed. names must be distinct, valid UTF-8 and in byte order.
func MapOf(names []string, values []Value) Value {
	return Value{head: head{kind: Map}, node: &node{names, values}}
}

func typeOf(k Kind) Value  { return Value{head: head{kind: Type}, bits: uint64(k)} }
func someOf(v Value) Value { return Value{head: head{kind: Optional}, node: &node{values: []Value{v}}} }

var none = Value{head: head{kind: Optional}, node: &node{}}

// Kind returns the type of v.
func (v Value) Kind() Kind { return v.kind }

// Text returns the text of a string, and "" for other kinds.
func (v Value) Text() string {
	if v.kind != String {
		return ""
	}
	return v.text()
}

// NumberText returns the JSON text of a parsed number, and "" for other values.
func (v Value) NumberText() string {
	if v.kind != Number {
		return ""
	}
	return v.text()
}

// Truth reports whether v is the bool true.
func (v Value) Truth() bool { return v.kind == Bool && v.bits == 1 }

// Len returns the number of elements of a list, of members of a map, and 0 or 1 for an optional.
func (v Value) Len() int {
	if v.node == nil {
		return 0
	}
	return len(v.node.values)
}

// Element returns the element of a list at an index below Len.
func (v Value) Element(i int) Value { return v.node.values[i] }

// find returns the index of a name, or -1. Most maps are so small that a linear search is faster
// than a binary one.
func (n *node) find(name string) int {
	const maxLinearSearch = 12
	if len(n.names) <= maxLinearSearch {
		return slices.Index(n.names, name)
	}
	if i, ok := slices.BinarySearch(n.names, name); ok {
		return i
	}
	return -1
}

// A node implements sort.Interface, which orders the members of a map by name.
func (n *node) Len() int           { return len(n.names) }
func (n *node) Less(i, j int) bool { return n.names[i] < n.names[j] }
func (n *node) Swap(i, j int) {
	n.names[i], n.names[j] = n.names[j], n.names[i]
	n.values[i], n.values[j] = n.values[j], n.values[i]
}

// order sorts the members of a map by name. If there are duplicate names, it returns the first of
// them and false.
func (n *node) order() (twice string, ok bool) {
	sorted := true
	for i := 1; i < len(n.names); i++ {
		if n.names[i-1] >= n.names[i] {
			sorted = false
			break
		}
	}
	if sorted {
		return "", true
	}
	sort.Sort(n)
	for i := 1; i < len(n.names); i++ {
		if n.names[i-1] == n.names[i] {
			return n.names[i], false
		}
	}
	return "", true
}

// clip shortens a text for a message.
func clip(s string) string {
	const most = 40
	if len(s) <= most {
		return s
	}
	for i := range s {
		if i > most {
			return s[:i] + "…"
		}
	}
	return s
}
