package expr

import (
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"
)

// AppendJSON appends v's canonical JSON to dst. Members are in byte order of their names, and there
// is no white space and no unnecessary escape. A number that was only read keeps its text. A
// computed number has the shortest text with the same value, without an exponent if it is an
// integer up to 2^53.
//
// More than limit bytes, nesting over MaxDepth and values without a JSON form are errors. Then dst
// is returned unchanged.
func (v Value) AppendJSON(dst []byte, limit int) ([]byte, error) {
	w := writer{out: dst, most: len(dst) + limit}
	if err := w.value(v, 0); err != nil {
		return dst, err
	}
	if len(w.out) > w.most {
		return dst, fmt.Errorf("it is larger than %d bytes of JSON", limit)
	}
	return w.out, nil
}

type writer struct {
	out  []byte
	most int // length of out above which the value is too large
}

func (w *writer) value(v Value, depth int) error {
	switch v.kind {
	case Null:
		w.out = append(w.out, "null"...)
	case Bool:
		w.out = strconv.AppendBool(w.out, v.bits == 1)
	case Number:
		w.out = v.appendNumber(w.out)
	case String:
		w.out = appendString(w.out, v.text())
	case Timestamp, Duration:
		w.out = appendString(w.out, v.timeText(timeForm))
	case List, Map:
		return w.elements(v, depth+1)
	default:
		return fmt.Errorf("a value of type %s has no JSON form", v.kind)
	}
	return nil
}

func (v Value) appendNumber(dst []byte) []byte {
	switch {
	case v.text() != "":
		return append(dst, v.text()...)
	case v.double:
		return appendDouble(dst, math.Float64frombits(v.bits))
	}
	return appendSmall(dst, smallDecimal{int64(v.bits), v.part})
}

func (w *writer) elements(v Value, depth int) error {
	if depth > MaxDepth {
		return fmt.Errorf("it nests deeper than %d", MaxDepth)
	}
	left, right := byte('['), byte(']')
	if v.kind == Map {
		left, right = '{', '}'
	}
	w.out = append(w.out, left)
	for i, element := range v.node.values {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if v.kind == Map {
			w.out = append(appendString(w.out, v.node.names[i]), ':')
		}
		if err := w.value(element, depth); err != nil {
			return err
		}
		if len(w.out) > w.most {
			return nil // stop early; AppendJSON reports that the size limit is exceeded
		}
	}
	w.out = append(w.out, right)
	return nil
}

// appendString appends s as a JSON string. Nearly all texts need no escapes.
func appendString(dst []byte, s string) []byte {
	for i := range len(s) {
		if needsEscape(s[i]) {
			quoted, _ := jsontext.AppendQuote(dst, s) // s is valid UTF-8
			return quoted
		}
	}
	dst = append(dst, '"')
	dst = append(dst, s...)
	return append(dst, '"')
}

func needsEscape(c byte) bool { return c < 0x20 || c == '"' || c == '\\' }

// stringSize returns the number of code points in s.
func stringSize(s string) int { return utf8.RuneCountInString(s) }
