package appendjson

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"

	"cairn/event"
)

// Appends are decoded in one pass. EachElement and EachMember only find the boundaries of values, and a strict decoder
// from package event then parses each value. Between values they accept exactly what JSON allows, so the whole document
// is validated.

// Space lists the JSON white space characters.
const Space = " \t\r\n"

// EachElement calls each with the raw JSON of every element of the array b.
func EachElement(field string, b []byte, each func(raw []byte) error) error {
	at := skipSpace(b, 0)
	if at == len(b) || b[at] != '[' {
		return &event.InvalidError{Field: field, Reason: "must be an array"}
	}
	return eachPart(b, at+1, ']', "array", func(at int) (end int, err error) {
		end = valueEnd(b, at)
		if end < 0 {
			return end, errCutShort
		}
		return end, each(b[at:end])
	})
}

// EachMember calls each with the name and raw JSON value of every field of the object b.
func EachMember(b []byte, each func(name string, raw []byte) error) error {
	at := skipSpace(b, 0)
	if at == len(b) || b[at] != '{' {
		return &event.InvalidError{Field: "body", Reason: "must be a JSON object"}
	}
	return eachPart(b, at+1, '}', "object", func(at int) (end int, err error) {
		end = valueEnd(b, at)
		if end < 0 {
			return end, errCutShort
		}
		name, err := jsontext.AppendUnquote(nil, b[at:end])
		if err != nil {
			return end, errNotJSON(at, "the name of a member")
		}

		at = skipSpace(b, end)
		if at == len(b) || b[at] != ':' {
			return end, errNotJSON(at, "a colon")
		}

		at = skipSpace(b, at+1)
		end = valueEnd(b, at)
		if end < 0 {
			return end, errCutShort
		}
		return end, each(string(name), b[at:end])
	})
}

// eachPart iterates over the elements of an array or the fields of an object, from offset at to the closing bracket.
// The callback receives an item's start offset and returns its end offset.
func eachPart(b []byte, at int, bracket byte, what string, each func(at int) (end int, err error)) error {
	at = skipSpace(b, at)
	if at < len(b) && b[at] == bracket {
		return endOf(b, at+1)
	}
	for {
		end, err := each(at)
		if err != nil {
			return err
		}
		at = skipSpace(b, end)
		switch {
		case at == len(b):
			return errCutShort
		case b[at] == bracket:
			return endOf(b, at+1)
		case b[at] != ',':
			return errNotJSON(at, "a comma or the end of the "+what)
		}
		at = skipSpace(b, at+1)
	}
}

var errCutShort = &event.InvalidError{Field: "body", Reason: "ends before its JSON is complete"}

func errNotJSON(at int, want string) error {
	return &event.InvalidError{Field: "body", Reason: fmt.Sprintf("is not JSON: at byte %d there should be %s", at, want)}
}

// endOf returns an error unless b has only white space from offset at on.
func endOf(b []byte, at int) error {
	if skipSpace(b, at) != len(b) {
		return &event.InvalidError{Field: "body", Reason: "has more text after its JSON"}
	}
	return nil
}

func skipSpace(b []byte, at int) int {
	for at < len(b) && (b[at] == ' ' || b[at] == '\n' || b[at] == '\r' || b[at] == '\t') {
		at++
	}
	return at
}

// valueEnd returns the end offset of the JSON value that starts at b[at], assuming that it is valid. It returns -1 if
// the value is truncated.
func valueEnd(b []byte, at int) int {
	depth := 0
	for i := at; i < len(b); {
		switch b[i] {
		case '"':
			i = textEnd(b, i)
			if i < 0 {
				return -1
			}
		case '{', '[':
			depth++
			i++
		case '}', ']':
			depth--
			i++
		case ',', ':', ' ', '\n', '\r', '\t':
			if depth == 0 {
				return i // an empty value, which the caller's decoder rejects
			}
			i++
			continue
		default:
			i++
			if depth == 0 && !isWord(b, i) {
				return i
			}
			continue
		}
		if depth <= 0 {
			return i
		}
	}
	return -1
}

// isWord reports whether b[at] can continue a number or a literal (true, false or null).
func isWord(b []byte, at int) bool {
	return at < len(b) && !bytes.ContainsRune([]byte("{}[],: \n\r\t\""), rune(b[at]))
}

// textEnd returns the end offset of the JSON string that starts at b[at], or -1 if it is unterminated.
func textEnd(b []byte, at int) int {
	for i := at + 1; ; {
		next := bytes.IndexByte(b[i:], '"')
		if next < 0 {
			return -1
		}
		end := i + next
		escapes := 0
		for j := end - 1; j > at && b[j] == '\\'; j-- {
			escapes++
		}
		i = end + 1
		if escapes%2 == 0 { // the backslashes escape each other, not the quotation mark
			return i
		}
	}
}
