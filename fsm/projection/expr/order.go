package expr

import (
	"cmp"
	"strings"
)

// equal reports whether two values of any kinds are equal. Values of different kinds never are.
func (f *frame) equal(a, b Value) (bool, error) {
	if err := f.spend(textSteps(min(len(a.text()), len(b.text())))); err != nil {
		return false, err
	}
	if a.kind != b.kind {
		return false, nil
	}
	switch a.kind {
	case Null:
		return true, nil
	case String:
		return a.text() == b.text(), nil
	case Number:
		order, err := f.program.arithmetic.compare(f, a, b)
		return err == nil && order == 0, err
	case List, Map, Optional:
		if len(a.node.values) != len(b.node.values) {
			return false, nil
		}
		for i, name := range a.node.names {
			if err := f.spend(len(name) >> 4); err != nil {
				return false, err
			}
			if name != b.node.names[i] {
				return false, nil
			}
		}
		for i := range a.node.values {
			if same, err := f.equal(a.node.values[i], b.node.values[i]); err != nil || !same {
				return false, err
			}
		}
		return true, nil
	}
	return a.bits == b.bits && a.part == b.part, nil
}

// compare compares two values of the same kind, which must have an order.
func (f *frame) compare(a, b Value) (int, error) {
	switch a.kind {
	case Number:
		return f.program.arithmetic.compare(f, a, b)
	case String:
		return strings.Compare(a.text(), b.text()), f.spend(textSteps(min(len(a.text()), len(b.text()))))
	case Bool:
		return cmp.Compare(a.bits, b.bits), nil
	}
	return cmp.Or(cmp.Compare(int64(a.bits), int64(b.bits)), cmp.Compare(a.part, b.part)), nil
}
