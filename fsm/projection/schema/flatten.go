package schema

import (
	"cmp"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"cairn/event"
)

var english = message.NewPrinter(language.English)

// flatten returns the first maxViolations validation errors, sorted by path. The validator iterates over maps, so its
// errors come in random order, and there may be one per value. flatten therefore formats only the errors that may be
// among the first.
func flatten(e *jsonschema.ValidationError) []event.ViolationError {
	first := make([]event.ViolationError, 0, maxViolations+1) // sorted
	walkErrors(e, func(e *jsonschema.ValidationError) {
		v := event.ViolationError{Path: pointer(e.InstanceLocation)}
		if len(first) == maxViolations && v.Path > first[maxViolations-1].Path {
			return
		}
		if k, ok := e.ErrorKind.(*kind.AdditionalProperties); ok {
			slices.Sort(k.Properties)
		}
		v.Message = clip(e.ErrorKind.LocalizedString(english))
		at, known := slices.BinarySearchFunc(first, v, func(a, b event.ViolationError) int {
			return cmp.Or(strings.Compare(a.Path, b.Path), strings.Compare(a.Message, b.Message))
		})
		if !known {
			first = slices.Insert(first, at, v)
			first = first[:min(len(first), maxViolations)]
		}
	})
	return first
}

// walkErrors calls each for the leaves of a validation error tree. "propertyNames" and "contains" errors count as
// leaves, because their causes refer to other values.
func walkErrors(e *jsonschema.ValidationError, each func(*jsonschema.ValidationError)) {
	leaf := len(e.Causes) == 0
	switch e.ErrorKind.(type) {
	case nil:
		return
	case *kind.Contains, *kind.MinContains, *kind.PropertyNames:
		leaf = true
	}
	if leaf {
		each(e)
		return
	}
	for _, cause := range e.Causes {
		walkErrors(cause, each)
	}
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// pointer writes a path as a JSON pointer.
func pointer(path []string) string {
	var b strings.Builder
	for _, name := range path {
		b.WriteByte('/')
		_, _ = pointerEscapes.WriteString(&b, name)
	}
	return b.String()
}
