package appendjson

import (
	"errors"
	"fmt"

	"cairn/event"
)

// List decodes and collects up to Most elements of a request, such as the events of an append. Further elements are
// only counted, so that the error can report the total.
type List[T any] struct {
	Field  string // JSON field name, for errors
	Most   int
	Decode func([]byte) (T, error)
	parts  []T
	count  int
}

func (l *List[T]) Add(raw []byte) error {
	l.count++
	if l.count > l.Most {
		return nil
	}
	part, err := l.Decode(raw)
	if err != nil {
		return within(fmt.Sprintf("%s[%d]", l.Field, l.count-1), err)
	}
	l.parts = append(l.parts, part)
	return nil
}

func (l *List[T]) All() ([]T, error) {
	if l.count > l.Most {
		return nil, &event.TooLargeError{Field: l.Field, Size: l.count, Limit: l.Most}
	}
	return l.parts, nil
}

// DecodeArray decodes an array with a limited number of elements.
func DecodeArray[T any](field string, array []byte, most int, decode func([]byte) (T, error)) ([]T, error) {
	l := List[T]{Field: field, Most: most, Decode: decode}
	err := EachElement(field, array, func(raw []byte) error {
		if l.parts == nil { // estimate the capacity from the size of the first element
			l.parts = make([]T, 0, min((len(array)-1)/(len(raw)+1), most, 1000))
		}
		return l.Add(raw)
	})
	if err != nil {
		return nil, err
	}
	return l.All()
}

// within prefixes the field path of a validation error with part.
func within(part string, err error) error {
	if err == errTooManyEvents { //nolint:errorlint // this limit belongs to the request, not to a part
		return err
	}
	var invalid *event.InvalidError
	if large, ok := errors.AsType[*event.TooLargeError](err); ok {
		return &event.TooLargeError{Field: part + "." + large.Field, Size: large.Size, Limit: large.Limit}
	}
	if !errors.As(err, &invalid) {
		return err
	}
	if invalid.Field == "body" {
		return &event.InvalidError{Field: part, Reason: invalid.Reason}
	}
	return &event.InvalidError{Field: part + "." + invalid.Field, Reason: invalid.Reason}
}
