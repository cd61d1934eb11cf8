package shop

import (
	"slices"
	"testing"
	"time"
)

const testOrders Orders = 100

// testRows returns rows with four items, of which those with higher numbers are newer.
func testRows() []Row {
	rows := make([]Row, testOrders)
	for order := range rows {
		rows[order] = testOrders.Row(order, 4, time.Unix(int64(order), 0))
	}
	return rows
}

// afterCommand returns a session in which the oldest order has had a command, and the rows after that command.
func afterCommand(t *testing.T) (*Session, []Row) {
	s := NewSession(testRows())
	if err := s.Command(0, func() (int, error) { return 5, nil }); err != nil {
		t.Fatal(err)
	}
	rows := testRows()
	rows[0] = testOrders.Row(0, 5, time.Unix(1000, 0))
	return s, rows
}

func TestSession_Rows(t *testing.T) {
	s, rows := afterCommand(t)
	wrongTotal := rows[0]
	wrongTotal.Total++
	for _, c := range []struct {
		name    string
		order   int
		row     Row
		isRight bool
	}{
		{"changed", 0, rows[0], true},
		{"unchanged", 1, rows[1], true},
		{"stale", 0, testRows()[0], false},
		{"folded twice", 0, testOrders.Row(0, 6, rows[0].Updated), false},
		{"wrong total", 0, wrongTotal, false},
		{"of another order", 1, rows[2], false},
	} {
		if err := s.Row(c.order, func() (Row, error) { return c.row, nil }); (err == nil) != c.isRight {
			t.Errorf("%s: got the error %v, want acceptance = %t", c.name, err, c.isRight)
		}
	}
	if s.Command(0, func() (int, error) { return 5, nil }) == nil {
		t.Error("a command that repeats a version was accepted")
	}
}

func TestSession_Pages(t *testing.T) {
	s, rows := afterCommand(t)
	pages := Pages(rows)
	with := func(i int, row Row) []Row { return slices.Replace(slices.Clone(pages[0]), i, i+1, row) }
	for _, c := range []struct {
		name    string
		region  int
		page    []Row
		isRight bool
	}{
		{"changed", 0, pages[0], true},
		{"unchanged", 1, pages[1], true},
		{"unchanged but short", 1, pages[1][1:], false},
		{"short", 0, pages[0][:PageRows-1], false},
		{"stale", 0, Pages(testRows())[0], false},
		{"repeated row", 0, with(2, pages[0][1]), false},
		{"row of another region", 0, with(1, rows[99]), false},
		{"unsorted", 0, with(1, rows[60]), false},
		{"old row", 0, with(PageRows-1, rows[2]), false},
		{"wrong row", 0, with(0, testOrders.Row(0, 6, rows[0].Updated)), false},
	} {
		if err := s.Page(c.region, func() ([]Row, error) { return c.page, nil }); (err == nil) != c.isRight {
			t.Errorf("%s: got the error %v, want acceptance = %t", c.name, err, c.isRight)
		}
	}
}

func TestSession_ReadMayMissConcurrentCommand(t *testing.T) {
	rows := testRows()
	s := NewSession(rows)
	err := s.Page(0, func() ([]Row, error) {
		return Pages(rows)[0], s.Command(98, func() (int, error) { return 5, nil })
	})
	if err != nil {
		t.Errorf("a page that was read during a command: got %v, want no error", err)
	}
}

func TestCheckResults(t *testing.T) {
	if err := CheckResults(map[int][]int{1: {4}, 2: {7}}, 2, JobResults); err != nil {
		t.Errorf("correct results: got %v, want no error", err)
	}
	for name, stored := range map[string]map[int][]int{
		"missing":      {1: {4}},
		"stored twice": {1: {4}, 2: {7, 7}},
		"wrong":        {1: {4}, 2: {4}},
		"unrequested":  {1: {4}, 2: {7}, 3: {10}},
	} {
		if CheckResults(stored, 2, JobResults) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
