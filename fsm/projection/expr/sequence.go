package expr

import (
	"errors"
	"math"
	"math/bits"
	"slices"
)

// addListFunctions adds functions of CEL's lists extension.
func addListFunctions(methods map[string]*function, list, number kinds) {
	methods["sum"] = &function{in: []kinds{list}, out: number, run: sum}
	methods["sort"] = &function{in: []kinds{list}, out: list, run: sorted}
	methods["distinct"] = &function{in: []kinds{list}, out: list, run: distinct}
	methods["slice"] = &function{in: []kinds{list, number, number}, out: list, run: slice}
}

func sum(f *frame, a []Value) (Value, error) {
	total := NumberOf(0)
	for _, v := range a[0].node.values {
		if v.kind != Number {
			return Value{}, kindError("it", v)
		}
		if err := f.spend(1); err != nil {
			return Value{}, err
		}
		var err error
		total, err = f.program.calculate(f, '+', total, v)
		if err != nil {
			return Value{}, err
		}
	}
	return total, nil
}

// sorted sorts values of one kind, and keeps the order of equal ones. The steps are spent and
// errors are returned before the first comparison, because neither may depend on the algorithm that
// sorts.
func sorted(f *frame, a []Value) (Value, error) {
	return f.sortedBy(a[0].node.values, a[0].node.values)
}

// sortedBy sorts values by their keys.
func (f *frame) sortedBy(values, keys []Value) (Value, error) {
	type element struct{ key, value Value }
	elements := make([]element, 0, len(values))
	for i, key := range keys {
		if _, ok := orderedKinds(keys[0].kind, key.kind); !ok {
			return Value{}, kindError("it", keys[0], key)
		}
		if key.kind == Number {
			var err error
			key, err = f.program.change(f, same, key)
			if err != nil {
				return Value{}, err
			}
		}
		steps := textSteps(len(key.text())) * bits.Len(uint(len(keys)))
		if err := f.spend(steps); err != nil {
			return Value{}, err
		}
		elements = append(elements, element{key, values[i]})
	}

	unmetered := &frame{program: f.program, work: math.MaxInt}
	slices.SortStableFunc(elements, func(x, y element) int {
		n, _ := unmetered.compare(x.key, y.key) // kinds that can't be compared were refused above
		return n
	})

	out := make([]Value, len(elements))
	for i, e := range elements {
		out[i] = e.value
	}
	return ListOf(out...), nil
}

func reversed(f *frame, list Value) (Value, error) {
	out := slices.Clone(list.node.values)
	slices.Reverse(out)
	return ListOf(out...), f.spend(len(out))
}

// elementAt returns an optional with the i-th element, or an empty one.
func elementAt(list Value, i int) Value {
	if i < 0 || i >= list.Len() {
		return none
	}
	return someOf(list.node.values[i])
}

// extreme returns math.greatest (direction 1) or math.least (-1). They take several numbers, or one
// list of numbers.
func extreme(direction int) func(*frame, []Value) (Value, error) {
	return func(f *frame, args []Value) (Value, error) {
		if len(args) == 1 && args[0].kind == List {
			args = args[0].node.values
		}
		if len(args) == 0 {
			return Value{}, errors.New("the list is empty")
		}
		if err := f.spend(len(args)); err != nil {
			return Value{}, err
		}
		var best, bestNumber Value
		for i, v := range args {
			if v.kind != Number {
				return Value{}, kindError("it", v)
			}
			n, err := f.program.change(f, same, v)
			if err != nil {
				return Value{}, err
			}
			order, err := f.program.compare(f, n, bestNumber)
			if err != nil {
				return Value{}, err
			}
			if i == 0 || order == direction {
				best, bestNumber = v, n
			}
		}
		return best, nil
	}
}

func distinct(f *frame, a []Value) (Value, error) {
	var out []Value
	for _, v := range a[0].node.values {
		isDuplicate := false
		for _, earlier := range out {
			same, err := f.equal(earlier, v)
			if err != nil {
				return Value{}, err
			}
			if same {
				isDuplicate = true
				break
			}
		}
		if !isDuplicate {
			out = append(out, v)
		}
	}
	return ListOf(out...), nil
}

func slice(f *frame, a []Value) (Value, error) {
	from, err := f.program.integer(f, a[1])
	if err != nil {
		return Value{}, err
	}
	to, err := f.program.integer(f, a[2])
	if err != nil {
		return Value{}, err
	}
	values := a[0].node.values
	if from < 0 || to < from || to > int64(len(values)) {
		return Value{}, errors.New("the range is not in the list")
	}
	return ListOf(values[from:to]...), f.spend(int(to - from))
}
