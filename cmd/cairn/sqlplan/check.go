package sqlplan

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
)

// checker finds comparisons and arithmetic in a compiled query that may give misleading results.
type checker struct {
	*program
	conn     *sql.Conn
	examples map[string]sql.NullString // cached example values, keyed by the query that searched for them
	plan     *Plan                     // receives the warnings
}

func (c *checker) warn(format string, args ...any) {
	c.plan.warn(fmt.Sprintf(format, args...))
}

func (c *checker) check(ctx context.Context, in *instruction) error {
	if arithmetic[in.op] || calculating[in.function()] {
		return c.checkCalculation(ctx, in)
	}
	var errs error
	for _, compared := range c.comparisonsOf(in) {
		if compared.isEquality {
			c.checkNames(compared.left, compared.right)
		}
		if !compared.isConverted {
			errs = errors.Join(errs, c.checkComparison(ctx, compared.left, compared.right))
		}
	}
	return errs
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
		texts := c.values(sides[0])
		numbers := c.values(sides[1])
		if !texts.may(text) || !numbers.may(number) { // a mismatch is ruled out without reading any table
			continue
		}
		textExample, err := c.example(ctx, texts, text)
		if err != nil {
			return err
		}
		if textExample == "" {
			continue
		}
		numberExample, err := c.example(ctx, numbers, number)
		if err != nil {
			return err
		}
		if numberExample != "" {
			c.warn("the query compares strings (%s) with numbers (%s), so its result may be wrong: '7' is neither equal to 7 nor less than 10. Convert one side, as in cast(x as real)",
				textExample, numberExample)
			return nil
		}
	}
	return nil
}

func (c *checker) checkDigits(ctx context.Context, operands values) error {
	example, err := c.example(ctx, operands, huge)
	if err != nil {
		return err
	}
	if example != "" {
		c.warn("the query compares numbers that are rounded to about 16 digits (%s), so different ones may count as equal. Send such numbers as strings", example)
	}
	return nil
}

// checkCalculation warns if a non-numeric string is coerced to a number, or if % drops a fraction.
func (c *checker) checkCalculation(ctx context.Context, in *instruction) error {
	operands := c.values(c.sources(c.inputs(in)...))
	example, err := c.example(ctx, operands, word)
	if example != "" {
		c.warn("the query calculates with non-numeric strings (%s), so its result may be wrong: '12,50' counts as 12, and 'none' as 0", example)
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
