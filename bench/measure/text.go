package measure

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Short formats a duration with three significant digits, in milliseconds or seconds.
func Short(d time.Duration) string {
	v, unit := float64(d)/float64(time.Millisecond), "ms"
	if d >= time.Second {
		v, unit = d.Seconds(), "s"
	}
	digits := 2
	for limit := 10.0; v >= limit && digits > 0; limit *= 10 {
		digits--
	}
	return fmt.Sprintf("%.*f %s", digits, v, unit)
}

// Count formats a non-negative number with thousands separators.
func Count[N int | int64 | uint64 | float64](n N) string {
	digits := fmt.Sprintf("%.0f", float64(n))
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// Table is a table in Markdown.
type Table struct{ strings.Builder }

// NewTable returns a table with the given headings. align applies to all columns but the first: "---" for left, "---:" for right.
func NewTable(align, first string, others ...string) *Table {
	t := &Table{}
	t.Row(first, others...)
	t.Row("---", slices.Repeat([]string{align}, len(others))...)
	return t
}

// Row adds a row.
func (t *Table) Row(first string, others ...string) {
	fmt.Fprintf(t, "| %s | %s |\n", first, strings.Join(others, " | "))
}
