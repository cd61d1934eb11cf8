package expr

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"
)

// decimals is the arithmetic of engine version 2 and later. It follows IEEE 754 decimal128, except that losing digits
// before the decimal point is an error. Results have 34 digits and are rounded half to even.
//
// Each operation first tries smallDecimal, which needs no allocation. If an operand or the result does not fit, it falls
// back to the arbitrary-precision ("long") decimals of package apd, and charges longSteps for that.
type decimals struct{}

const (
	precision   = 34
	maxExponent = 6144 // limit on the exponent of the leading digit; values below 10^-maxExponent become 0
	// maxNumber limits the length in bytes of a number used in arithmetic.
	maxNumber = 128
)

var context = apd.Context{Precision: precision, MaxExponent: apd.MaxExponent, MinExponent: apd.MinExponent, Rounding: apd.RoundHalfEven}

var errPrecision = fmt.Errorf("the result has more than %d digits before its decimal point", precision)

// longSteps is the step cost of one operation on arbitrary-precision decimals.
const longSteps = 32

// long converts the Number v to the arbitrary-precision decimal d.
func (decimals) long(v Value, d *apd.Decimal) error {
	if v.text() == "" {
		d.SetFinite(int64(v.bits), v.part)
		return nil
	}
	if len(v.text()) > maxNumber {
		return fmt.Errorf("the number %s has more than %d digits", clip(v.text()), maxNumber)
	}

	text := v.text()
	exponent := 0
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		exponent, _ = strconv.Atoi(text[e+1:]) // if it is out of range, Atoi returns the nearest int
		text = text[:e]
	}
	if _, _, err := d.SetString(text); err != nil {
		return err
	}
	if d.IsZero() {
		d.SetInt64(0)
		return nil
	}

	exponent = max(min(exponent, 2*maxExponent), -2*maxExponent)
	d.Exponent += int32(exponent)
	lost, err := context.Round(d, d)
	if err != nil {
		return err
	}
	if lost.Inexact() && d.Exponent > 0 {
		return fmt.Errorf("the number %s has more than %d digits before its decimal point", clip(v.text()), precision)
	}
	if leading(d) > maxExponent {
		return fmt.Errorf("the number %s is out of range", clip(v.text()))
	}
	if leading(d) < -maxExponent {
		d.SetInt64(0)
	}
	return nil
}

// leading returns the exponent of a number's first digit.
func leading(d *apd.Decimal) int64 { return d.NumDigits() + int64(d.Exponent) - 1 }

// valueOf converts the result of a calculation to a Number. lost reports whether the result was rounded.
func valueOf(d *apd.Decimal, lost apd.Condition) (Value, error) {
	if lost.Inexact() && d.Exponent > 0 {
		return Value{}, errPrecision
	}
	if d.IsZero() || leading(d) < -maxExponent {
		return NumberOf(0), nil
	}
	if leading(d) > maxExponent {
		return Value{}, errNotFinite
	}

	d.Reduce(d)
	if d.Coeff.IsInt64() && d.Coeff.Int64() < smallLimit {
		units := d.Coeff.Int64()
		if d.Negative {
			units = -units
		}
		if s, ok := (smallDecimal{units, d.Exponent}).checked(); ok {
			return s.value(), nil
		}
	}
	digits := d.Coeff.Append(nil, 10)
	text := appendDigits(nil, d.Negative, digits, int(d.Exponent))
	return numberText(string(text)), nil
}

// appendSmall appends the canonical text of s to dst.
func appendSmall(dst []byte, s smallDecimal) []byte {
	if s.exp == 0 {
		return strconv.AppendInt(dst, s.units, 10)
	}
	s = s.trimmed()
	var buf [20]byte // enough for any uint64
	digits := strconv.AppendUint(buf[:0], magnitude(s.units), 10)
	return appendDigits(dst, s.units < 0, digits, int(s.exp))
}

// appendDigits writes digits × 10^exp. digits must not end with a zero, unless the number is 0, so
// that each number has only one text. The text has an exponent only if the number has more than 34
// digits before its decimal point, or more than five zeros after it.
func appendDigits(dst []byte, negative bool, digits []byte, exp int) []byte {
	if negative {
		dst = append(dst, '-')
	}
	point := len(digits) + exp // digits before the decimal point
	zeros := func(n int) {
		for range n {
			dst = append(dst, '0')
		}
	}

	switch {
	case point > precision || point < -5: // 1.2e40
		dst = append(dst, digits[0])
		if len(digits) > 1 {
			dst = append(dst, '.')
			dst = append(dst, digits[1:]...)
		}
		dst = strconv.AppendInt(append(dst, 'e'), int64(point-1), 10)
	case exp >= 0: // 1200
		dst = append(dst, digits...)
		zeros(exp)
	case point > 0: // 1.2
		dst = append(dst, digits[:point]...)
		dst = append(dst, '.')
		dst = append(dst, digits[point:]...)
	default: // 0.012
		dst = append(dst, "0."...)
		zeros(-point)
		dst = append(dst, digits...)
	}
	return dst
}

// read charges the evaluation's step budget for parsing two numbers.
func (decimals) read(f *frame, a, b Value) error {
	return f.spend((len(a.text()) + len(b.text())) >> 4)
}

func (d decimals) literal(text string, near float64) (Value, error) {
	if !isInteger(text) && math.Signbit(near) {
		text = "-" + text
	}
	return d.change(&frame{work: maxWork}, same, numberText(text))
}

func (d decimals) calculate(f *frame, sign byte, a, b Value) (Value, error) {
	if err := d.read(f, a, b); err != nil {
		return Value{}, err
	}
	x, xIsSmall := a.small()
	y, yIsSmall := b.small()
	if xIsSmall && yIsSmall {
		if (sign == '/' || sign == '%') && y.units == 0 {
			return Value{}, errDivision
		}
		if z, ok := calculateSmall(sign, x, y); ok {
			return z.value(), nil
		}
	}
	if err := f.spend(longSteps); err != nil {
		return Value{}, err
	}
	return d.calculateLong(sign, a, b)
}

func calculateSmall(sign byte, x, y smallDecimal) (z smallDecimal, ok bool) {
	switch sign {
	case '*':
		return x.times(y)
	case '/':
		return x.over(y)
	case '%':
		m, xIsInteger := x.integer()
		n, yIsInteger := y.integer()
		if !xIsInteger || !yIsInteger {
			return smallDecimal{}, false
		}
		return smallDecimal{m % n, 0}, true
	case '-':
		y.units = -y.units
	}

	x, y, ok = aligned(x, y)
	if !ok {
		return smallDecimal{}, false
	}
	return x.plus(y)
}

func (d decimals) calculateLong(sign byte, a, b Value) (Value, error) {
	var x, y, z apd.Decimal
	if err := d.long(a, &x); err != nil {
		return Value{}, err
	}
	if err := d.long(b, &y); err != nil {
		return Value{}, err
	}

	var lost apd.Condition
	var err error
	switch sign {
	case '+':
		lost, err = add(&z, &x, &y)
	case '-':
		y.Neg(&y)
		lost, err = add(&z, &x, &y)
	case '*':
		lost, err = context.Mul(&z, &x, &y)
	case '/':
		if y.IsZero() {
			return Value{}, errDivision
		}
		lost, err = context.Quo(&z, &x, &y)
	case '%':
		if !isWhole(&x) || !isWhole(&y) || leading(&x) >= precision || leading(&y) >= precision {
			return Value{}, errModulo
		}
		if y.IsZero() {
			return Value{}, errDivision
		}
		lost, err = context.Rem(&z, &x, &y)
	}
	if err != nil {
		return Value{}, err
	}
	return valueOf(&z, lost)
}

// isWhole reports whether a number is an integer. It also removes zeros at the end of its coefficient.
func isWhole(d *apd.Decimal) bool {
	d.Reduce(d)
	return d.Exponent >= 0
}

// add returns x + y. If the smaller number is too small to change the result, it returns the larger
// one, and does not compute with all the zeros between them.
func add(z, x, y *apd.Decimal) (apd.Condition, error) {
	if x.IsZero() || !y.IsZero() && leading(x) < leading(y) {
		x, y = y, x
	}
	if y.IsZero() {
		return context.Add(z, x, apd.New(0, x.Exponent))
	}
	if leading(x)-leading(y) <= 2*precision+2 {
		return context.Add(z, x, y)
	}
	z.Set(x)
	if leading(x) >= precision {
		return 0, errPrecision
	}
	return 0, nil
}

func (d decimals) compare(f *frame, a, b Value) (int, error) {
	if err := d.read(f, a, b); err != nil {
		return 0, err
	}
	x, xIsSmall := a.small()
	y, yIsSmall := b.small()
	if xIsSmall && yIsSmall {
		if x, y, ok := aligned(x, y); ok {
			return cmp.Compare(x.units, y.units), nil
		}
	}
	if err := f.spend(longSteps); err != nil {
		return 0, err
	}

	var p, q apd.Decimal
	if err := d.long(a, &p); err != nil {
		return 0, err
	}
	if err := d.long(b, &q); err != nil {
		return 0, err
	}
	return p.Cmp(&q), nil
}

func (d decimals) change(f *frame, how change, v Value) (Value, error) {
	if err := d.read(f, v, Value{}); err != nil {
		return Value{}, err
	}
	if s, ok := v.small(); ok {
		return s.changed(how).value(), nil
	}
	if err := f.spend(longSteps); err != nil {
		return Value{}, err
	}
	var x apd.Decimal
	if err := d.long(v, &x); err != nil {
		return Value{}, err
	}
	if err := changeLong(how, &x); err != nil {
		return Value{}, err
	}
	return valueOf(&x, 0)
}

func changeLong(how change, x *apd.Decimal) (err error) {
	switch how {
	case negated:
		x.Neg(x)
	case absolute:
		x.Abs(x)
	case signOf:
		x.SetInt64(int64(x.Sign()))
	}
	if x.Exponent >= 0 {
		return nil
	}

	switch how {
	case rounded:
		halfUp := context
		halfUp.Rounding = apd.RoundHalfUp
		_, err = halfUp.RoundToIntegralValue(x, x)
	case floored:
		_, err = context.Floor(x, x)
	case ceiled:
		_, err = context.Ceil(x, x)
	case truncated, toInteger:
		x.Modf(x, nil)
	}
	return err
}

func (d decimals) integer(f *frame, v Value) (int64, error) {
	if err := d.read(f, v, Value{}); err != nil {
		return 0, err
	}
	if s, ok := v.small(); ok {
		if n, ok := s.integer(); ok {
			return n, nil
		}
	}
	text, err := d.text(f, v)
	if err != nil {
		return 0, err
	}
	return 0, fmt.Errorf("%s is not an integer of up to 18 digits", text)
}

func (d decimals) text(f *frame, v Value) (string, error) {
	if v.text() != "" && isInteger(v.text()) && v.text() != "-0" {
		return v.text(), nil
	}
	n, err := d.change(f, same, v)
	if err != nil || n.text() != "" {
		return n.text(), err
	}
	s, _ := n.small()
	return string(appendSmall(nil, s)), nil
}
