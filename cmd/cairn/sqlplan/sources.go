package sqlplan

import (
	"fmt"
	"slices"
)

// sources returns the instructions that produce the operands' values. It traces through operations that only pass a value on:
// copies, subqueries, sorting, and functions that return one of their arguments.
func (p *program) sources(operands ...operand) []*instruction {
	s := search{program: p, seen: make(map[string]bool)}
	for _, o := range operands {
		s.register(o, nil)
	}
	return s.found
}

// stored returns the sources of a column of a temporary table.
func (p *program) stored(cursor, column int) []*instruction {
	s := search{program: p, seen: make(map[string]bool)}
	s.cursor(cursor, []int{column})
	return s.found
}

// search traces a value back to its sources. For a value inside nested records, the fields argument is its path, outermost first.
type search struct {
	*program
	seen  map[string]bool
	found []*instruction
}

// deepest limits the nesting of records. The queue of a recursive query has two levels.
const deepest = 4

// register traces the value of a register back to its sources.
func (s *search) register(o operand, fields []int) {
	key := fmt.Sprint(o.of.at, o.register, fields)
	if s.seen[key] || len(fields) > deepest {
		return
	}
	s.seen[key] = true
	for _, in := range s.writers(o) {
		switch {
		case in.op == "Copy" || in.op == "SCopy" || in.op == "IntCopy" || in.op == "Move":
			offset := o.register - in.p2 // the instruction may copy a range of registers
			s.register(operand{in, in.p1 + offset}, fields)
		case in.op == "RowData" || in.op == "SorterData":
			s.cursor(in.p1, fields)
		case in.op == "Column" && len(s.with("OpenRead", in.p1)) == 0: // column p2 of a temporary table
			s.cursor(in.p1, append([]int{in.p2}, fields...))
		case len(fields) > 0:
			if in.op == "MakeRecord" && fields[0] < in.p2 { // the record consists of p2 registers, starting at p1
				s.register(operand{in, in.p1 + fields[0]}, fields[1:])
			}
		case in.function() == "nullif":
			s.register(operand{in, in.p2}, nil)
		case choosing[in.function()]:
			for _, input := range s.inputs(in) {
				s.register(input, nil)
			}
		case !slices.Contains(s.found, in):
			s.found = append(s.found, in)
		}
	}
}

// cursor traces the records of a temporary table back to their sources.
func (s *search) cursor(cursor int, fields []int) {
	key := fmt.Sprint("cursor ", cursor, fields)
	if s.seen[key] {
		return
	}
	s.seen[key] = true
	for _, in := range s.all {
		switch {
		case in.op == "OpenDup" && (in.p1 == cursor || in.p2 == cursor): // two cursors for one table
			otherCursor := in.p1 + in.p2 - cursor
			s.cursor(otherCursor, fields)
		case in.p1 == cursor && inserts[in.op]:
			s.register(operand{in, in.p2}, fields)
		case in.op == "Column" && in.p1 == cursor:
			for _, open := range s.with("OpenPseudo", cursor) { // its only record is in a register
				s.register(operand{in, open.p2}, fields)
			}
		}
	}
}
