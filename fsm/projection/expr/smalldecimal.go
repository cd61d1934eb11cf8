package expr

import (
	"cmp"
	"math"
	"math/bits"
	"strconv"
)

// smallDecimal is the allocation-free fast path for decimals of up to 18 digits: units × 10^exp. Its methods return
// false if the result needs arbitrary precision. Otherwise they give the same result as the arbitrary-precision path.
//
// For example, 19.99 is {units: 1999, exp: -2}.
type smallDecimal struct {
	units int64
	exp   int32
}

// smallDigits is the maximum number of digits of smallDecimal.units.
const smallDigits = 18

// smallLimit is the exclusive upper bound on the magnitude of smallDecimal.units.
const smallLimit = 1_000_000_000_000_000_000

// tens are the powers of ten up to smallLimit.
var tens = func() (t [smallDigits + 1]int64) {
	t[0] = 1
	for i := 1; i < len(t); i++ {
		t[i] = 10 * t[i-1]
	}
	return t
}()

func (s smallDecimal) value() Value {
	return Value{head: head{kind: Number, part: s.exp}, bits: uint64(s.units)}
}

// small returns the smallDecimal for a Number.
func (v Value) small() (smallDecimal, bool) {
	if v.text() != "" {
		return readSmall(v.text())
	}
	return smallDecimal{int64(v.bits), v.part}, true
}

// readSmall reads a number in the syntax of JSON.
func readSmall(text string) (s smallDecimal, ok bool) {
	i := 0
	negative := text[0] == '-'
	if negative {
		i++
	}

	for fraction := false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '.':
			fraction = true
			continue
		case c == 'e' || c == 'E':
			e, err := strconv.Atoi(text[i+1:])
			if err != nil || e > maxExponent || e < -maxExponent {
				return smallDecimal{}, false
			}
			s.exp += int32(e)
			i = len(text)
			continue
		default:
			if s.units >= smallLimit/10 {
				return smallDecimal{}, false
			}
			s.units = 10*s.units + int64(c-'0')
		}
		if fraction {
			s.exp--
		}
	}
	if negative {
		s.units = -s.units
	}
	return s.checked()
}

// checked returns false if the exponent is out of range.
func (s smallDecimal) checked() (smallDecimal, bool) {
	if s.units == 0 {
		return smallDecimal{}, true
	}
	return s, s.exp <= maxExponent-smallDigits && s.exp >= -maxExponent
}

// scaled returns the same number with a smaller exponent.
func (s smallDecimal) scaled(exp int32) (smallDecimal, bool) {
	shift := s.exp - exp
	if shift == 0 || s.units == 0 {
		return smallDecimal{s.units, exp}, true
	}
	if shift >= int32(len(tens)) || magnitude(s.units) > uint64(smallLimit-1)/uint64(tens[shift]) {
		return smallDecimal{}, false
	}
	return smallDecimal{s.units * tens[shift], exp}, true
}

func magnitude(n int64) uint64 {
	if n < 0 {
		return -uint64(n)
	}
	return uint64(n)
}

// aligned returns both numbers with the same exponent.
func aligned(x, y smallDecimal) (_, _ smallDecimal, ok bool) {
	switch {
	case x.exp > y.exp:
		x, ok = x.scaled(y.exp)
	case x.exp < y.exp:
		y, ok = y.scaled(x.exp)
	default:
		ok = true
	}
	return x, y, ok
}

// plus adds two numbers, which must have the same exponent.
func (s smallDecimal) plus(other smallDecimal) (smallDecimal, bool) {
	s.units += other.units
	if magnitude(s.units) >= smallLimit {
		return smallDecimal{}, false
	}
	return s.checked()
}

func (s smallDecimal) times(other smallDecimal) (smallDecimal, bool) {
	high, low := bits.Mul64(magnitude(s.units), magnitude(other.units))
	if high != 0 || low >= smallLimit {
		return smallDecimal{}, false
	}
	return smallDecimal{s.units * other.units, s.exp + other.exp}.checked()
}

// over divides, and returns false if the result has more digits than fit.
func (s smallDecimal) over(other smallDecimal) (smallDecimal, bool) {
	if s.units%other.units != 0 { // scale up the dividend as far as possible and try again
		for magnitude(s.units) < smallLimit/10 {
			s.units *= 10
			s.exp--
		}
	}
	if s.units%other.units != 0 {
		return smallDecimal{}, false
	}
	return smallDecimal{s.units / other.units, s.exp - other.exp}.trimmed().checked()
}

// trimmed returns the same number without zeros at the end of its units.
func (s smallDecimal) trimmed() smallDecimal {
	if s.units == 0 {
		return smallDecimal{}
	}
	for s.units%10 == 0 {
		s.units /= 10
		s.exp++
	}
	return s
}

// integer returns the value of s, and false if it is not an integer.
func (s smallDecimal) integer() (int64, bool) {
	if s.exp < 0 {
		s = s.trimmed()
	}
	if s.exp < 0 {
		return 0, false
	}
	s, ok := s.scaled(0)
	return s.units, ok
}

// changed returns the result of a unary operation on s.
func (s smallDecimal) changed(how change) smallDecimal {
	switch how {
	case negated:
		s.units = -s.units
	case absolute:
		s.units = int64(magnitude(s.units))
	case signOf:
		return smallDecimal{int64(cmp.Compare(s.units, 0)), 0}
	case rounded, floored, ceiled, truncated, toInteger:
		if s.exp < 0 {
			return s.whole(how)
		}
	}
	return s
}

// whole rounds s, which has a fraction, to an integer.
func (s smallDecimal) whole(how change) smallDecimal {
	unit := int64(math.MaxInt64) // more than twice any s.units, so the quotient is 0 and the remainder is below one half
	if -s.exp < int32(len(tens)) {
		unit = tens[-s.exp]
	}
	quotient, remainder := s.units/unit, s.units%unit
	switch {
	case how == rounded && magnitude(remainder) >= uint64(unit/2):
		quotient += int64(cmp.Compare(remainder, 0))
	case how == floored && remainder < 0:
		quotient--
	case how == ceiled && remainder > 0:
		quotient++
	}
	return smallDecimal{quotient, 0}
}
