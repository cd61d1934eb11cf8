package expr

// Engine versions. Each fixes the rules by which expressions are compiled and evaluated. A released engine never
// changes, so that replaying a log always produces the same bytes.
const (
	// Doubles calculates with IEEE 754 doubles, and refuses integers beyond 2^53. Its times are
	// from 1678 to 2261.
	Doubles = 1
	// Decimals calculates with decimals of 34 digits. Its times are from the years 1 to 9999. It
	// has more functions (addSecond).
	Decimals = 2
	// Nulls is like Decimals, except that optional access to a field of null yields an empty optional, as it does for a
	// missing field.
	Nulls = 3

	Newest = Nulls
)

// arithmetic implements the numeric operations of an engine. All arguments must be Numbers. Parsing them is charged to
// the frame's step budget.
type arithmetic interface {
	// literal returns the value of a number in an expression. text is the text of the number,
	// without its sign if it is not an integer. near is the double that the parser returned.
	literal(text string, near float64) (Value, error)
	// change applies a unary operation. The result is stored as text only if it does not fit the compact
	// representation.
	change(f *frame, how change, v Value) (Value, error)
	// calculate applies '+', '-', '*', '/' or '%'.
	calculate(f *frame, sign byte, a, b Value) (Value, error)
	compare(f *frame, a, b Value) (int, error)
	// integer returns the value of a number that is used as an index or a count.
	integer(f *frame, v Value) (int64, error)
	// text implements string() for a number. An integer parsed from JSON keeps all its digits, so that it can serve as
	// a row key.
	text(f *frame, v Value) (string, error)
}

// change identifies a unary numeric operation.
type change uint8

const (
	same change = iota
	negated
	absolute
	rounded // to the nearest integer, half away from zero
	floored
	ceiled
	truncated
	signOf
	toInteger // truncated; an error if the result is too large for an integer
)

// arithmeticOf returns the arithmetic of an engine, which must exist.
func arithmeticOf(engine int) arithmetic {
	if engine == Doubles {
		return doubles{}
	}
	return decimals{}
}
