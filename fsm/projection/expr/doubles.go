package expr

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// doubles is the arithmetic of engine 1. It returns an error instead of an integer that may be inexact.
type doubles struct{}

// maxInteger is the limit up to which a double represents every integer.
const maxInteger = 1 << 53

// maxDigits limits the length in bytes of a number used in arithmetic. A double needs far fewer digits.
const maxDigits = 40

func doubleOf(f float64) Value {
	return Value{head: head{kind: Number, double: true}, bits: math.Float64bits(f)}
}

var errNotFinite = fmt.Errorf("the result is out of the range of numbers")

func finite(f float64) (Value, error) {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return Value{}, errNotFinite
	}
	return doubleOf(f + 0), nil // adding 0 turns negative zero into zero
}

// number returns the double for a Number. It fails for integers beyond 2^53, however they are
// written, and for numbers that are out of range.
func (doubles) number(f *frame, v Value) (float64, error) {
	switch {
	case v.text() != "":
		if err := f.spend(doubleSteps(v.text())); err != nil {
			return 0, err
		}
		return parseDouble(v.text())
	case v.double:
		return math.Float64frombits(v.bits), nil
	}
	return float64(int64(v.bits)), nil
}

// doubleSteps returns how many steps it takes to read the text of a number. If it has more digits
// than fit into a uint64, strconv may have to calculate with all of them. With a large exponent
// that takes microseconds.
func doubleSteps(text string) int {
	const uint64Digits = 19
	switch {
	case len(text) <= uint64Digits || len(text) > maxDigits:
		return 1
	case strings.ContainsAny(text, "eE"):
		return 512
	}
	return 12
}

func parseDouble(text string) (float64, error) {
	if len(text) > maxDigits {
		return 0, fmt.Errorf("the number %s has more than %d digits", clip(text), maxDigits)
	}
	if isInteger(text) {
		i, err := strconv.ParseInt(text, 10, 64)
		if err != nil || i > maxInteger || i < -maxInteger {
			return 0, errBeyond(text)
		}
		return float64(i), nil
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0, fmt.Errorf("the number %s is out of range", clip(text))
	}
	if imprecise(text, f) {
		return 0, errBeyond(text)
	}
	return f, nil
}

func errBeyond(integer string) error {
	return fmt.Errorf("the integer %s is beyond 2^53, where numbers are no longer exact", clip(integer))
}

func isInteger(text string) bool { return !strings.ContainsAny(text, ".eE") }

// wholeDouble reports whether a double is an integer.
func wholeDouble(f float64) bool { return f == math.Trunc(f) }

// small reports whether a double is an integer of up to 2^53.
func small(f float64) bool { return math.Abs(f) <= maxInteger && wholeDouble(f) }

// imprecise reports whether text is an integer beyond 2^53 that differs from f, the nearest double. It accepts the
// shortest text that round-trips to f, because that is how doubles are printed: 1e23 equals no double exactly, but
// represents one.
func imprecise(text string, f float64) bool {
	if math.Abs(f) < maxInteger {
		return false
	}
	digits, point := decimal(text)
	if len(digits) <= 15 || len(digits) > point { // 15 digits always round-trip, and fractions may be rounded
		return false
	}
	shortest, _ := decimal(strconv.FormatFloat(f, 'e', -1, 64))
	if shortest == digits {
		return false
	}
	if point > maxDigits { // text is too short to contain all digits of f
		return true
	}
	exact, _ := decimal(strconv.FormatFloat(f, 'f', 0, 64))
	return exact != digits
}

// decimal returns the parts of a number's text. Its absolute value is 0.digits × 10^point, and
// digits neither begins nor ends with a zero. For "-12.50", digits is "125" and point is 2.
func decimal(text string) (digits string, point int) {
	text = strings.TrimPrefix(text, "-")
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		point, _ = strconv.Atoi(text[e+1:]) // cannot overflow, because text is within the range of a double
		text = text[:e]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	digits = strings.TrimLeft(whole+fraction, "0")
	leadingZeros := len(whole) + len(fraction) - len(digits)
	point += len(whole) - leadingZeros
	return strings.TrimRight(digits, "0"), point
}

func (doubles) literal(text string, near float64) (Value, error) {
	if isInteger(text) {
		f, err := parseDouble(text)
		return doubleOf(f), err
	}
	if imprecise(text, near) {
		return Value{}, errBeyond(text)
	}
	return finite(near)
}

var errInteger = fmt.Errorf("the result is an integer beyond 2^53, where numbers are no longer exact")

// exact returns r, the result of an operation on x and y, or an error if both are integers and r may be inexact. right
// reports whether r is exact, and is called only if |r| is 2^53. Infinite results are left to finite.
func exact(x, y, r float64, right func() bool) (float64, error) {
	if math.Abs(r) < maxInteger || !wholeDouble(x) || !wholeDouble(y) || math.IsInf(r, 0) {
		return r, nil
	}
	if math.Abs(r) > maxInteger || !right() {
		return 0, errInteger
	}
	return r, nil
}

func plus(x, y float64) (float64, error) {
	r := x + y
	return exact(x, y, r, func() bool {
		part := r - x // y's contribution to r, used to compute the rounding error (Knuth's two-sum)
		return (x-(r-part))+(y-part) == 0
	})
}

func minus(x, y float64) (float64, error) { return plus(x, -y) }

func multiply(x, y float64) (float64, error) {
	r := x * y
	return exact(x, y, r, func() bool { return math.FMA(x, y, -r) == 0 })
}

var errDivision = fmt.Errorf("division by zero")

func divide(x, y float64) (float64, error) {
	if y == 0 {
		return 0, errDivision
	}
	r := x / y
	return exact(x, y, r, func() bool { return math.FMA(r, y, -x) == 0 })
}

var errModulo = fmt.Errorf("'%%' takes integers only")

func modulo(x, y float64) (float64, error) {
	if !small(x) || !small(y) {
		return 0, errModulo
	}
	if y == 0 {
		return 0, errDivision
	}
	return float64(int64(x) % int64(y)), nil
}

func (d doubles) calculate(f *frame, sign byte, a, b Value) (Value, error) {
	x, err := d.number(f, a)
	if err != nil {
		return Value{}, err
	}

	y, err := d.number(f, b)
	if err != nil {
		return Value{}, err
	}
	op := plus
	switch sign {
	case '-':
		op = minus
	case '*':
		op = multiply
	case '/':
		op = divide
	case '%':
		op = modulo
	}

	z, err := op(x, y)
	if err != nil {
		return Value{}, err
	}
	return finite(z)
}

func (d doubles) compare(f *frame, a, b Value) (int, error) {
	x, err := d.number(f, a)
	if err != nil {
		return 0, err
	}
	y, err := d.number(f, b)
	return cmp.Compare(x, y), err
}

func (d doubles) change(f *frame, how change, v Value) (Value, error) {
	n, err := d.number(f, v)
	if err != nil {
		return Value{}, err
	}

	switch how {
	case negated:
		n = 0 - n // not -n: there is no negative zero
	case absolute:
		n = math.Abs(n)
	case rounded:
		n = math.Round(n)
	case floored:
		n = math.Floor(n)
	case ceiled:
		n = math.Ceil(n)
	case truncated:
		n = math.Trunc(n)
	case signOf:
		n = float64(cmp.Compare(n, 0))
	case toInteger:
		n = math.Trunc(n)
		if !small(n) {
			return Value{}, errInteger
		}
	}
	return finite(n)
}

func (d doubles) integer(f *frame, v Value) (int64, error) {
	n, err := d.number(f, v)
	if err != nil {
		return 0, err
	}
	if !small(n) {
		return 0, fmt.Errorf("%s is not an integer up to 2^53", appendDouble(nil, n))
	}
	return int64(n), nil
}

func (d doubles) text(f *frame, v Value) (string, error) {
	if v.text() != "" && isInteger(v.text()) && v.text() != "-0" {
		return v.text(), nil
	}
	n, err := d.number(f, v)
	if err != nil {
		return "", err
	}
	return string(appendDouble(nil, n+0)), nil
}

// appendDouble writes the shortest text that reads back as the same double. An integer beyond 2^53
// always gets an exponent. Without it, the text would be read as an integer, and refused.
func appendDouble(dst []byte, f float64) []byte {
	abs := math.Abs(f)
	if abs <= maxInteger && f == math.Trunc(f) {
		return strconv.AppendInt(dst, int64(f), 10)
	}
	if 1e-6 <= abs && abs <= maxInteger {
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	return append(dst, shortExponent.Replace(strconv.FormatFloat(f, 'e', -1, 64))...)
}

// shortExponent removes the '+' and the leading zero of an exponent.
var shortExponent = strings.NewReplacer("e+0", "e", "e+", "e", "e-0", "e-")
