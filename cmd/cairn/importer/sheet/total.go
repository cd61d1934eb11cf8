package sheet

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

// sums tell a total below the rows from a row.
type sums struct {
	rows    int
	fewest  int // filled cells of the row with the fewest
	columns []columnSum
}

// columnSum is the sum of a column, for each decimal mark. A text in the column ends it.
type columnSum struct {
	filled bool   // in every row
	last   string // the last cell that is not empty
	ended  [2]bool
	sum    [2]int64   // in units of 0.000001
	groups [][2]int64 // sum at the end of each group that has a subtotal; one of several groups replaces theirs
}

// maxGroups limits columnSum.groups.
const maxGroups = 1000

func (s *sums) add(cells []string) {
	for i, cell := range cells {
		c := &s.columns[i]
		if cell == "" {
			c.filled = false
			continue
		}
		if s.rows == 0 {
			c.filled = true
		}
		c.last = cell
		if c.ended[0] && c.ended[1] {
			continue
		}
		amounts, ok := micros(cell)
		for way := range marks {
			sum := c.sum[way] + amounts[way]
			c.ended[way] = c.ended[way] || !ok[way] || sum > math.MaxInt64/2 || sum < math.MinInt64/2
			c.sum[way] = sum
		}
	}
	if n := countFilled(cells); s.rows == 0 || n < s.fewest {
		s.fewest = n
	}
	s.rows++
}

// micros returns a number in units of 0.000001, for each decimal mark.
func micros(cell string) (amounts [2]int64, ok [2]bool) {
	p, _ := readNumber(cell)
	for way, text := range p {
		whole, fraction, _ := strings.Cut(text, ".")
		if text == "" || len(fraction) > 6 || len(whole) > 13 {
			continue
		}
		n, err := strconv.ParseInt(whole+(fraction + "000000")[:6], 10, 64)
		amounts[way], ok[way] = n, err == nil
	}
	return amounts, ok
}

// classify decides whether cells are a total or a note, and no row. left says why it is surely no row. The
// error says why it hardly is one.
func (s *sums) classify(cells []string, strict bool) (left string, err error) {
	if s.rows == 0 {
		return "", nil
	}
	named, texts := s.named(cells)
	unnamed := !named && s.rows > 1 && len(cells) == len(s.columns) && cells[0] == "" && s.columns[0].filled
	mayBeTotal := !texts && (named || unnamed)
	switch {
	case !texts && named && s.numbered(cells):
		return "", errors.New("it may be a row or a total")
	case mayBeTotal && s.adds(cells, named):
		return "it is the total of the rows above", nil
	case !texts && named:
		return "", errors.New("it looks like a total, but is not the sum of the rows above")
	case strict && s.fewest > 1 && looksLikeNote(cells):
		return "", errors.New("it has only one cell, unlike all rows above")
	}
	return "", nil
}

// looksLikeNote reports whether only the first cell is filled. Notes stand in the first column.
func looksLikeNote(cells []string) bool { return cells[0] != "" && countFilled(cells) == 1 }

// numbered reports whether cells begin with a number of their own, as all rows do and totals don't: order 18 of a
// customer called Total.
func (s *sums) numbered(cells []string) bool {
	first := &s.columns[0]
	if p, _ := readNumber(cells[0]); p == (readings{}) || !first.filled || len(cells) != len(s.columns) {
		return false
	}
	amounts, ok := micros(cells[0])
	return !ok[0] || first.ended[0] || amounts[0] != first.sum[0]
}

// named reports whether cells name a total, and whether there are other texts beside the name. The total of a
// group may repeat what the rows of the group have.
func (s *sums) named(cells []string) (named, texts bool) {
	ofGroup, repeated := false, false
	for i, cell := range cells {
		if cell == "" || cell == unreadable {
			continue
		}
		last := ""
		if len(cells) == len(s.columns) {
			last = s.columns[i].last
		}
		p, _ := readNumber(cell)
		switch {
		case p != (readings{}):
		case isTotalOf(last, cell):
			ofGroup = true
		case isTotal(cell):
			named = true
		case cell == last:
			repeated = true
		default:
			return false, true
		}
	}
	return named || ofGroup, repeated && !ofGroup
}

// adds reports whether a cell is the sum of its column, or with groups of the last rows of a group. A shorter
// row may have lost cells before it.
func (s *sums) adds(cells []string, groups bool) bool {
	for i, cell := range cells {
		if cell == "" {
			continue
		}
		amounts, ok := micros(cell)
		for at := range s.columns {
			mayBeItsColumn := at == i || len(cells) < len(s.columns)
			if !mayBeItsColumn {
				continue
			}
			c := &s.columns[at]
			for way := range marks {
				if !ok[way] || c.ended[way] || amounts[way] == 0 {
					continue
				}
				if from := c.begin(way, amounts[way]); from == 0 || from > 0 && groups {
					s.endGroup(from)
					return true
				}
			}
		}
	}
	return false
}

// begin returns how many groups stand before the rows whose sum is an amount, -1 if there are no such rows.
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

// endGroup notes that a subtotal follows the rows of all groups from one on.
func (s *sums) endGroup(from int) {
	for i := range s.columns {
		c := &s.columns[i]
		c.groups = append(c.groups[:from], c.sum)
		if len(c.groups) > maxGroups {
			c.groups = slices.Delete(c.groups, 0, 1)
		}
	}
}
