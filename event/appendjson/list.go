package appendjson

import (
	"errors"
	"fmt"

	"cairn/event"
)

// List collects parts of a request, such as the events of an append. Those over the limit are only counted, because the
// problem says how many there are.
type List[T any] struct {
	Field  string // of the parts
	Most   int
	Decode func([]byte) (T, error)
	parts  []T
	count  int
}

func (l *List[T]) Add(raw []byte) error {
	if l.count++; l.count > l.Most {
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
		if l.parts == nil { // most elements are of about the same size
			l.parts = make([]T, 0, min((len(array)-1)/(len(raw)+1), most, 1000))
		}
		return l.Add(raw)
	})
	if err != nil {
		return nil, err
	}
	return l.All()
}

// within makes an error name the part of the body it is about.
func within(part string, err error) error {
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
