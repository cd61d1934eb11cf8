package sheet

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// sums keeps running column sums, to distinguish total rows from data rows.
//
// Importing a total as an event would count its amounts twice, but a label such as "Total" may also be a customer's
// name. A row is therefore skipped only if its amount adds up, too:
//
//	Anna        10
//	Anna         5
//	Anna Total  15   skipped: the sum of the rows above
//	Total       99   an error: it has the label, but not the sum
type sums struct {
	rows    int
	fewest  int // smallest number of non-empty cells in any row
	columns []columnSum
}

// columnSum is a column's running sum under each decimal mark. A non-numeric cell invalidates it.
// Each pair is indexed like marks.
type columnSum struct {
	filled bool       // every row so far has a value in this column
	last   string     // the last cell that is not empty
	ended  [2]bool    // the sum is invalid
	sum    [2]int64   // in units of 0.000001
	groups [][2]int64 // running sum at each subtotal; a subtotal of several groups replaces their entries
}

// maxGroups is the number of subtotals that a column remembers.
const maxGroups = 1000

func (s *sums) add(cells []string) {
	for i, cell := range cells {
		column := &s.columns[i]
		if cell == "" {
			column.filled = false
			continue
		}
		if s.rows == 0 {
			column.filled = true
		}
		column.last = cell
		if column.ended[0] && column.ended[1] {
			continue
		}
		amounts, ok := micros(cell)
		for way := range marks {
			sum := column.sum[way] + amounts[way]
			mayOverflow := sum > math.MaxInt64/2 || sum < math.MinInt64/2
			if !ok[way] || mayOverflow {
				column.ended[way] = true
			}
			column.sum[way] = sum
		}
	}

	n := countFilled(cells)
	if s.rows == 0 || n < s.fewest {
		s.fewest = n
	}
	s.rows++
}

// micros returns a number in units of 0.000001, for each decimal mark.
func micros(cell string) (amounts [2]int64, ok [2]bool) {
	const maxWholeLen, decimals = 13, 6 // together, the 19 digits of an int64
	candidates, _ := readNumber(cell)
	for way, text := range candidates {
		whole, fraction, _ := strings.Cut(text, ".")
		if text == "" || len(fraction) > decimals || len(whole) > maxWholeLen {
			continue
		}
		padded := (fraction + "000000")[:decimals]
		n, err := strconv.ParseInt(whole+padded, 10, 64)
		amounts[way] = n
		ok[way] = err == nil
	}
	return amounts, ok
}

// classify detects totals and footnotes. If cells are certainly not data, it returns the reason for skipping them. If
// they are probably not data, it returns an error.
func (s *sums) classify(cells []string, strict bool) (skipReason string, err error) {
	if s.rows == 0 {
		return "", nil
	}
	hasLabel, hasOtherText := s.named(cells)
	lacksFirstCell := !hasLabel && s.rows > 1 && len(cells) == len(s.columns) && cells[0] == "" && s.columns[0].filled
	mayBeTotal := !hasOtherText && (hasLabel || lacksFirstCell)
	switch {
	case !hasOtherText && hasLabel && s.numbered(cells):
		return "", errors.New("it may be a row or a total")
	case mayBeTotal && s.adds(cells, hasLabel):
		return "it is the total of the rows above", nil
	case !hasOtherText && hasLabel:
		return "", errors.New("it looks like a total, but is not the sum of the rows above")
	case strict && s.fewest > 1 && looksLikeNote(cells):
		return "", errors.New("it has only one cell, unlike all rows above")
	}
	return "", nil
}

// looksLikeNote reports whether only the first cell is filled, as in a footnote.
func looksLikeNote(cells []string) bool { return cells[0] != "" && countFilled(cells) == 1 }

// numbered reports whether cells begin with a record number, which data rows have and totals lack. An example is order
// 18 of a customer named Total.
func (s *sums) numbered(cells []string) bool {
	first := &s.columns[0]
	if !IsNumber(cells[0]) || !first.filled || len(cells) != len(s.columns) {
		return false
	}
	amounts, ok := micros(cells[0])
	return !ok[0] || first.ended[0] || amounts[0] != first.sum[0]
}

// named reports whether cells contain a label for a total, and whether they contain other text. A subtotal may repeat
// values from its group's rows.
func (s *sums) named(cells []string) (hasLabel, hasOtherText bool) {
	hasGroupLabel := false
	repeated := false
	for i, cell := range cells {
		if cell == "" || cell == unreadable {
			continue
		}
		last := ""
		if len(cells) == len(s.columns) {
			last = s.columns[i].last
		}
		switch {
		case IsNumber(cell): // neither a label nor text
		case isTotalOf(last, cell):
			hasGroupLabel = true
		case isTotal(cell):
			hasLabel = true
		case cell == last:
			repeated = true
		default:
			return false, true
		}
	}
	return hasLabel || hasGroupLabel, repeated && !hasGroupLabel
}

// adds reports whether some cell equals the sum of its column or, if groups is set, of the rows since an earlier
// subtotal. In a short row, a cell may belong to any column.
// A match is recorded as a subtotal.
func (s *sums) adds(cells []string, groups bool) bool {
	for i, cell := range cells {
		if cell == "" {
			continue
		}
		amounts, ok := micros(cell)
		for column := range s.columns {
			mayBeItsColumn := column == i || len(cells) < len(s.columns)
			if !mayBeItsColumn {
				continue
			}
			c := &s.columns[column]
			for way := range marks {
				if !ok[way] || c.ended[way] || amounts[way] == 0 {
					continue
				}
				firstGroup := c.begin(way, amounts[way])
				if firstGroup == 0 || firstGroup > 0 && groups {
					s.endGroup(firstGroup)
					return true
				}
			}
		}
	}
	return false
}

// begin returns the number of groups that precede the trailing rows that sum to amount, or -1 if there are no such
// rows.
func (c *columnSum) begin(way int, amount int64) int {
	if amount == c.sum[way] {
		return 0
	}
	for i, before := range slices.Backward(c.groups) {
		if amount == c.sum[way]-before[way] {
			return i + 1
		}
	}
	return -1
}

// endGroup records a subtotal that covers all groups from index from onward.
func (s *sums) endGroup(from int) {
	for i := range s.columns {
		c := &s.columns[i]
		c.groups = append(c.groups[:from], c.sum)
		if len(c.groups) > maxGroups {
			c.groups = slices.Delete(c.groups, 0, 1)
		}
	}
}
