package expr

import (
	"fmt"
	"math/big"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// anyDecimal generates JSON numbers: money amounts, integers, numbers too large for the short representation, and extreme values.
func anyDecimal() *rapid.Generator[string] {
	return rapid.OneOf(
		rapid.Map(rapid.Int64Range(-1_000_000, 1_000_000), func(n int64) string { return fmt.Sprintf("%d.%02d", n/100, max(n%100, -(n%100))) }),
		rapid.Map(rapid.Int64(), func(n int64) string { return fmt.Sprint(n) }),
		rapid.StringMatching(`-?[1-9][0-9]{0,20}\.[0-9]{1,20}`),
		rapid.StringMatching(`-?(0|[1-9][0-9]{0,36})(\.[0-9]{1,8})?([eE][-+]?[0-9]{1,2})?`),
		rapid.SampledFrom([]string{"0", "-0", "0.0", "999999999999999999", "-999999999999999999", "1000000000000000000", "0.5", "-0.5", "1.5", "-2.5", "1e-18", "1e6144", "9e-6144", "1e-40"}),
	)
}

func number(text string) Value { return numberText(text) }

func textOf(t *rapid.T, v Value) string {
	b, err := v.AppendJSON(nil, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// read returns a number as arithmetic sees it, rounded to 34 digits.
func read(t *rapid.T, p *Program, f *frame, text string) Value {
	v := number(text)
	if digits := strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, text); len(digits) <= 34 {
		return v
	}
	rounded, err := p.change(f, same, v)
	if err != nil {
		t.Skip("out of range")
	}
	return number(textOf(t, rounded))
}

// Compares sums, differences, products and comparisons with big.Rat. A result is exact, has its fraction rounded to fit 34
// digits, or is rejected. The short representation gives the same results.
func TestDecimals_Exact(t *testing.T) {
	p := &Program{engine: Decimals, arithmetic: decimals{}}
	rapid.Check(t, func(t *rapid.T) {
		f := &frame{program: p, work: maxWork}
		a, b := read(t, p, f, anyDecimal().Draw(t, "a")), read(t, p, f, anyDecimal().Draw(t, "b"))
		x, _ := new(big.Rat).SetString(a.text())
		y, _ := new(big.Rat).SetString(b.text())
		if order, err := p.compare(f, a, b); err == nil && order != x.Cmp(y) {
			t.Fatalf("%s is compared with %s as %d", a.text(), b.text(), order)
		}
		for sign, op := range map[byte]func(z, x, y *big.Rat) *big.Rat{'+': (*big.Rat).Add, '-': (*big.Rat).Sub, '*': (*big.Rat).Mul, '/': (*big.Rat).Quo} {
			if sign == '/' && y.Sign() == 0 {
				continue
			}
			got, err := p.calculate(f, sign, a, b)
			long, longErr := decimals{}.calculateLong(sign, a, b)
			if fmt.Sprint(err) != fmt.Sprint(longErr) || err == nil && textOf(t, got) != textOf(t, long) {
				t.Fatalf("%s %c %s: %v, %v, but %v, %v with more digits", a.text(), sign, b.text(), got, err, long, longErr)
			}
			if err != nil {
				continue // too many digits before the point, or out of range
			}
			want, text := op(new(big.Rat), x, y), textOf(t, got)
			is, _ := new(big.Rat).SetString(text)
			off := new(big.Rat).Sub(is, want)
			// The error is at most half a unit of the 34th digit, and less than one.
			most := new(big.Rat).Mul(new(big.Rat).Abs(want), big.NewRat(1, 2))
			most.Quo(most, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(33), nil)))
			tiny, _ := new(big.Rat).SetString("1e-6143")
			if off.Abs(off).Cmp(most) > 0 && off.Cmp(tiny) > 0 || off.Cmp(big.NewRat(1, 1)) >= 0 {
				t.Fatalf("%s %c %s = %s, off by %s", a.text(), sign, b.text(), text, off.FloatString(60))
			}
			if again, err := p.change(f, same, number(text)); err != nil || textOf(t, again) != text {
				t.Fatalf("%s is written again as %v, %v", text, again, err)
			}
		}
	})
}

// Compares the unary functions with big.Int.
func TestDecimals_Integers(t *testing.T) {
	p := &Program{engine: Decimals, arithmetic: decimals{}}
	rapid.Check(t, func(t *rapid.T) {
		a := number(anyDecimal().Filter(func(s string) bool { return !strings.Contains(s, "6144") }).Draw(t, "a"))
		x, _ := new(big.Rat).SetString(a.text())
		floor := new(big.Int).Div(x.Num(), x.Denom()) // the denominator is positive
		ceil := new(big.Int).Neg(new(big.Int).Div(new(big.Int).Neg(x.Num()), x.Denom()))
		trunc := floor
		if x.Sign() < 0 {
			trunc = ceil
		}
		half := new(big.Rat).Add(new(big.Rat).Abs(x), big.NewRat(1, 2))
		round := new(big.Int).Quo(half.Num(), half.Denom())
		if x.Sign() < 0 {
			round.Neg(round)
		}
		for how, want := range map[change]*big.Int{floored: floor, ceiled: ceil, truncated: trunc, toInteger: trunc, rounded: round, signOf: big.NewInt(int64(x.Sign()))} {
			got, err := p.change(&frame{program: p, work: maxWork}, how, a)
			if err != nil {
				continue
			}
			// Operands with more than 34 digits are rounded first.
			if is, _ := new(big.Rat).SetString(textOf(t, got)); is.Cmp(new(big.Rat).SetInt(want)) != 0 && len(strings.Trim(a.text(), "-0.")) < 34 {
				t.Fatalf("function %d of %s is %s, not %s", how, a.text(), textOf(t, got), want)
			}
		}
	})
}
