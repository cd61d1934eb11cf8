package expr

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"github.com/cockroachdb/apd/v3"
)

// maxPlaces is how many digits after the decimal point format() can write.
const maxPlaces = 100

// format is CEL's text.format(list). %s takes any value. %d, %f and %e take numbers. %x, %X, %o and
// %b take integers, %x and %X also strings, and %b also bools. %% is a percent sign.
func format(f *frame, a []Value) (Value, error) {
	w := formatter{frame: f}
	args := a[1].node.values
	err := eachClause(a[0].text(), w.append, func(c clause) error {
		if len(args) == 0 {
			return fmt.Errorf("there are more clauses than the %d elements of the list", a[1].Len())
		}
		arg := args[0]
		args = args[1:]
		return w.clause(c, arg)
	})
	if err == nil && len(args) > 0 {
		err = fmt.Errorf("the list has %d elements, %d more than there are clauses", a[1].Len(), len(args))
	}
	return TextOf(string(w.out)), err
}

// clause is a placeholder in a format, such as %.2f.
type clause struct {
	verb   byte
	places int // digits after the decimal point; -1 = not given
}

// eachClause calls text for each literal run in the format string s, and visit for each placeholder.
func eachClause(s string, text func(string) error, visit func(clause) error) error {
	for {
		plain, rest, found := strings.Cut(s, "%")
		if err := text(plain); err != nil || !found {
			return err
		}
		c, after, err := cutClause(rest)
		if err != nil {
			return err
		}

		if c.verb == '%' {
			err = text("%")
		} else {
			err = visit(c)
		}
		if err != nil {
			return err
		}
		s = after
	}
}

// cutClause parses the placeholder at the start of source, which follows a '%', and returns the text after it.
func cutClause(source string) (c clause, after string, err error) {
	c.places = -1
	rest := source
	if strings.HasPrefix(rest, ".") {
		end := 1
		for end < len(rest) && '0' <= rest[end] && rest[end] <= '9' {
			end++
		}
		c.places, err = strconv.Atoi(rest[1:end])
		if err != nil || c.places > maxPlaces {
			return c, "", fmt.Errorf("%%%s needs 0 to %d digits behind its point", clip(rest[:end]), maxPlaces)
		}
		rest = rest[end:]
	}
	if rest == "" {
		return c, "", errors.New("the format ends within a clause; %% is a percent sign")
	}

	c.verb = rest[0]
	isVerb := strings.ContainsRune("%sdfexXob", rune(c.verb))
	takesPlaces := c.verb == 'f' || c.verb == 'e'
	if !isVerb || c.places >= 0 && !takesPlaces {
		_, size := utf8.DecodeRuneInString(rest)
		source = source[:len(source)-len(rest)+size]
		return c, "", fmt.Errorf("there is no clause %%%s; there are %%s %%d %%f %%.2f %%e %%x %%X %%o %%b, and %%%% for a percent sign", clip(source))
	}
	return c, rest[1:], nil
}

// checkFormat refuses a literal that is not a valid format, or does not have as many clauses as the
// list that follows has elements.
func (c *compiler) checkFormat(target ast.Expr, args []ast.Expr) error {
	if target.Kind() != ast.LiteralKind {
		return nil
	}
	text, err := c.literal(target)
	if err != nil || text.kind != String {
		return nil // compiling the call itself reports this error
	}

	clauses := 0
	err = eachClause(text.text(), func(string) error { return nil }, func(clause) error {
		clauses++
		return nil
	})
	if err != nil || len(args) != 1 || args[0].Kind() != ast.ListKind {
		return err
	}

	list := args[0].AsList()
	if len(list.OptionalIndices()) == 0 && list.Size() != clauses {
		return fmt.Errorf("the format has %d clauses, but the list has %d elements", clauses, list.Size())
	}
	return nil
}

type formatter struct {
	*frame
	out []byte
}

// append adds s to the output and charges the step budget for it.
func (w *formatter) append(s string) error {
	if len(w.out)+len(s) > maxText {
		return fmt.Errorf("a string of over %d bytes would be made", maxText)
	}
	w.out = append(w.out, s...)
	return w.spend(textSteps(len(s)))
}

func (w *formatter) clause(c clause, v Value) error {
	switch {
	case c.verb == 's':
		return w.value(v)
	case strings.IndexByte("dfe", c.verb) >= 0:
		return w.number(c, v)
	case c.verb == 'b' && v.kind == Bool:
		return w.append(strconv.FormatUint(v.bits, 2))
	case (c.verb == 'x' || c.verb == 'X') && v.kind == String:
		if err := w.spend(textSteps(2 * len(v.text()))); err != nil {
			return err
		}
		return w.append(fmt.Sprintf("%"+string(c.verb), v.text()))
	case v.kind != Number:
		return fmt.Errorf("%%%c does not take a %s", c.verb, v.kind)
	}

	n, err := w.program.integer(w.frame, v)
	if err != nil {
		return err
	}
	return w.append(fmt.Sprintf("%"+string(c.verb), n))
}

// value writes any value for %s.
func (w *formatter) value(v Value) error {
	if err := w.spend(1); err != nil {
		return err
	}
	switch v.kind {
	case Null:
		return w.append("null")
	case Type:
		return w.append(Kind(v.bits).String())
	case Number:
		return w.number(clause{verb: 'd', places: -1}, v)
	case Bool, String, Timestamp, Duration:
		text, err := toText(w.frame, []Value{v})
		if err != nil {
			return err
		}
		return w.append(text.text())
	case Optional:
		return errors.New("%s does not take an optional")
	}

	brackets := "[]"
	if v.kind == Map {
		brackets = "{}"
	}
	if err := w.append(brackets[:1]); err != nil {
		return err
	}

	for i, element := range v.node.values {
		prefix := ""
		if i > 0 {
			prefix = ", "
		}
		if v.kind == Map {
			prefix += v.node.names[i] + ": "
		}
		if err := w.append(prefix); err != nil {
			return err
		}
		if err := w.value(element); err != nil {
			return err
		}
	}
	return w.append(brackets[1:])
}

// number writes a number. For %d it writes all digits. For %f and %e it writes six digits after the
// decimal point, or as many as the clause says, rounded half to even.
func (w *formatter) number(c clause, v Value) error {
	if v.kind != Number {
		return fmt.Errorf("%%%c does not take a %s", c.verb, v.kind)
	}
	if err := w.spend(longSteps + len(v.text())>>4); err != nil {
		return err
	}

	var d apd.Decimal
	if err := (decimals{}).long(v, &d); err != nil {
		return err
	}
	places := c.places
	if places < 0 {
		places = 6
	}

	exact := context
	exact.Precision = 2*maxExponent + maxPlaces // enough digits to represent any number without rounding
	switch c.verb {
	case 'd':
		d.Reduce(&d)
		return w.append(d.Text('f'))
	case 'f':
		if _, err := exact.Quantize(&d, &d, int32(-places)); err != nil {
			return err
		}
		if d.IsZero() {
			d.Negative = false // a negative number that rounds to zero has no sign
		}
		return w.append(d.Text('f'))
	}
	return w.scientific(&d, places)
}

// scientific writes a number such as 1.50e+03.
func (w *formatter) scientific(d *apd.Decimal, places int) error {
	short := context
	short.Precision = uint32(places) + 1
	if _, err := short.Round(d, d); err != nil {
		return err
	}

	exponent := 0
	if !d.IsZero() {
		exponent = int(leading(d))
	}
	digits := d.Coeff.String()
	digits += strings.Repeat("0", places+1-len(digits))
	s := digits[:1]
	if places > 0 {
		s += "." + digits[1:]
	}
	if d.Negative {
		s = "-" + s
	}
	return w.append(fmt.Sprintf("%se%+03d", s, exponent))
}
