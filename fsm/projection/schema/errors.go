package schema

import (
	"errors"
	"fmt"
	"strings"

	"cairn/event"
)

// ErrUnchanged is returned when a schema version is already registered with the same content.
var ErrUnchanged = errors.New("is already registered with the same content")

// Error reports why a schema registration or a definition was rejected.
type Error struct {
	Path         string // path of the invalid field, such as schema, when.FundsDeposited or examples[0].new
	Line, Column int    // 1-based location in the field's expression; 0 if unknown
	Message      string
}

func (e *Error) Error() string {
	switch {
	case e.Path == "":
		return e.Message
	case e.Line > 0:
		return fmt.Sprintf("%s, line %d, column %d: %s", e.Path, e.Line, e.Column, e.Message)
	}
	return e.Path + ": " + e.Message
}

func refusef(path, format string, args ...any) *Error {
	return &Error{Path: path, Message: fmt.Sprintf(format, args...)}
}

// NumberError reports that a registration is not the next schema version of its type, or that the type was renamed.
type NumberError struct {
	Type    string
	Number  uint32
	Newest  uint32 // 0 = the type has no schema
	Renamed string // new name of the type; "" = it was not renamed
}

func (e *NumberError) Error() string {
	switch {
	case e.Renamed != "":
		return fmt.Sprintf("schema %[3]d renamed type %[1]s to %[2]s: register new schemas for type %[2]s", e.Type, e.Renamed, e.Newest)
	case e.Number <= e.Newest:
		return fmt.Sprintf("schema %d of type %s is already registered with other content, and can't be changed: register the new content as schema %d",
			e.Number, e.Type, e.Newest+1)
	}
	return fmt.Sprintf("the next schema of type %s is number %d, not %d", e.Type, e.Newest+1, e.Number)
}

// maxViolations is how many errors a Violation has at most.
const maxViolations = 20

// Violation lists the places where data does not conform to a schema.
type Violation struct {
	Type   string
	Schema uint32
	Errors []event.ViolationError // 1 to 20, sorted by path
}

func (v *Violation) Error() string {
	texts := make([]string, len(v.Errors))
	for i, e := range v.Errors {
		texts[i] = e.Message
		if e.Path != "" {
			texts[i] = e.Path + ": " + e.Message
		}
	}
	return fmt.Sprintf("not valid under schema %d of type %s: %s", v.Schema, v.Type, strings.Join(texts, "; "))
}
