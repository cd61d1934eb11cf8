package sqlplan

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// checker finds comparisons and arithmetic in a compiled query that may give misleading results.
type checker struct {
	*program
	conn     *sql.Conn
	examples map[string]sql.NullString // cached example values, keyed by the query that searched for them
	warnings []string
}

func (c *checker) warn(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

// conversionBits masks the type affinity in a comparison's p5 operand. It is 0 in comparisons that SQLite generates
// internally.
const conversionBits = 0x47

func (c *checker) check(ctx context.Context, in *instruction) error {
	at := func(register int) []*instruction { return c.sources(operand{in, register}) }
	var failed error
	switch name := in.function(); {
	case comparisons[in.op] && in.p5&conversionBits != 0:
		isEquality := in.op == "Eq" || in.op == "Ne"
		left, right := at(in.p3), at(in.p1)
		if isEquality {
			c.checkNames(left, right)
		}
		// A typed column converts the other operand to its affinity. That is correct, except when numbers are ordered
		// as text.
		if to := in.p5 & conversionBits; to <= asIs || to == toText && !isEquality {
			return c.checkComparison(ctx, left, right)
		}
	case in.op == "Found" || in.op == "NotFound": // these opcodes implement IN, among other things
		for i := range leadingNumber(in.p4) {
			left, right := at(in.p3+i), c.stored(in.p1, i)
			c.checkNames(left, right)
			if !c.isConverted(in.p1, i) {
				failed = errors.Join(failed, c.checkComparison(ctx, left, right))
			}
		}
	case in.op == "SorterOpen" || in.op == "OpenEphemeral": // ORDER BY, GROUP BY and DISTINCT
		for i := range leadingNumber(strings.TrimPrefix(in.p4, "k(")) {
			key := c.stored(in.p1, i)
			failed = errors.Join(failed, c.checkComparison(ctx, key, key))
		}
	case in.op == "Compare": // UNION and the like
		for i := range in.p3 {
			failed = errors.Join(failed, c.checkComparison(ctx, at(in.p1+i), at(in.p2+i)))
		}
	case name == "min" || name == "max" || name == "nullif":
		all := c.sources(c.inputs(in)...)
		return c.checkComparison(ctx, all, all)
	case arithmetic[in.op] || calculating[name]:
		return c.checkCalculation(ctx, in)
	}
	return failed
}

// leadingNumber returns the number with which a text begins, or 0.
func leadingNumber(text string) (n int) {
	_, _ = fmt.Sscanf(text, "%d", &n) // on a parse error, n remains 0
	return n
}

// isConverted reports whether a temporary table's column has a type affinity, which converts its values to the type
// being looked up.
func (p *program) isConverted(cursor, column int) bool {
	for _, insert := range p.with("IdxInsert", cursor) {
		for _, record := range p.writers(operand{insert, insert.p2}) {
			if record.op == "MakeRecord" && column < len(record.p4) && record.p4[column] > asIs {
				return true
			}
		}
	}
	return false
}

// checkComparison warns if one side can be a string and the other a number, or if numbers have lost precision.
func (c *checker) checkComparison(ctx context.Context, left, right []*instruction) error {
	if err := c.checkDigits(ctx, c.values(slices.Concat(left, right))); err != nil {
		return err
	}
	for _, sides := range [][2][]*instruction{{left, right}, {right, left}} {
		texts, numbers := c.values(sides[0]), c.values(sides[1])
		if !texts.may(text) || !numbers.may(number) { // a mismatch is ruled out without reading any table
			continue
		}
		aText, err := c.example(ctx, texts, text)
		if err != nil {
			return err
		}
		if aText == "" {
			continue
		}
		aNumber, err := c.example(ctx, numbers, number)
		if aNumber != "" {
			c.warn("the query compares strings (%s) with numbers (%s), so its result may be wrong: '7' is neither equal to 7 nor less than 10. Convert one side, as in cast(x as real)",
				aText, aNumber)
		}
		if aNumber != "" || err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) checkDigits(ctx context.Context, vs values) error {
	found, err := c.example(ctx, vs, huge)
	if found != "" {
		c.warn("the query compares numbers that are rounded to about 16 digits (%s), so different ones may count as equal. Send such numbers as strings", found)
	}
	return err
}

// checkCalculation warns if a non-numeric string is coerced to a number, or if % drops a fraction.
func (c *checker) checkCalculation(ctx context.Context, in *instruction) error {
	operands := c.values(c.sources(c.inputs(in)...))
	found, err := c.example(ctx, operands, word)
	if found != "" {
		c.warn("the query calculates with non-numeric strings (%s), so its result may be wrong: '12,50' counts as 12, and 'none' as 0", found)
	}
	if in.op == "Remainder" && c.hasFraction(in, make(map[*instruction]bool)) {
		c.warn("%% drops fractions in SQLite: 81.5 %% 2 is 1. mod(81.5, 2) is 1.5, as in Postgres")
	}
	return err
}

// checkNames warns if a column is compared with a string literal that it can never contain.
func (c *checker) checkNames(left, right []*instruction) {
	for _, sides := range [][2][]*instruction{{left, right}, {right, left}} {
		if len(sides[0]) != 1 {
			continue
		}
		column := c.column(sides[0][0])
		if column == nil || column.table.CheckText == nil {
			continue
		}
		for _, in := range sides[1] {
			if in.op != "String8" {
				continue
			}
			if err := column.table.CheckText(column.name, in.p4); err != nil {
				c.warn("table %s: %v", column.table.Name, err)
			}
		}
	}
}
