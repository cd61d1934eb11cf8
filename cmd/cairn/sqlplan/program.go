package sqlplan

import (
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"
)

// instruction is one row of EXPLAIN output. See https://sqlite.org/opcode.html for the operands.
type instruction struct {
	at          int // address in the program
	op          string
	p1, p2, p3  int
	p4          string
	p5          int
	first, last int // range of registers that the instruction writes
}

// program is a query's SQLite bytecode. Values are held in numbered registers, which SQLite reuses.
//
// Tables are read through numbered cursors. For example, the core of SELECT a + b FROM t is:
//
//	op        p1 p2 p3
//	OpenRead   0  2     open cursor 0 on the table with root page 2
//	Column     0  0  2  read column 0 of cursor 0 into register 2
//	Column     0  1  3  read column 1 of cursor 0 into register 3
//	Add        3  2  1  write the sum of registers 3 and 2 to register 1
//
// To learn what an instruction operates on, writers follows its registers backwards, here from Add to each Column.
type program struct {
	all     []*instruction
	before  [][]edge // incoming control-flow edges, by address
	byP1    map[int][]*instruction
	written map[operand][]*instruction // cached results of writers
	tables  map[int]*table             // keyed by root page number
}

// edge is a control-flow edge between two instructions.
type edge struct {
	from *instruction
	how  passage
}

// passage is the way in which control passes along an edge.
type passage int

const (
	plainly passage = iota // a jump or fall-through, including stepping over a call
	byCall
	byReturn
)

type nameSet map[string]bool

func wordsOf(list string) nameSet {
	w := make(nameSet)
	for name := range strings.FieldsSeq(list) {
		w[name] = true
	}
	return w
}

var (
	// jumps lists the opcodes that may jump to p2.
	jumps = wordsOf(`Init Goto Yield InitCoroutine MustBeInt Once If IfNot IsType IfNullRow IfNotOpen IfNoHope IfEmpty IfSizeBetween IfPos IfNotZero
		DecrJumpZero IsNull NotNull Eq Ne Lt Le Gt Ge ElseEq SeekLT SeekLE SeekGE SeekGT SeekRowid SeekScan NoConflict NotFound Found NotExists
		IdxLT IdxLE IdxGE IdxGT Rewind Last Next Prev Sort SorterSort SorterNext SorterCompare SequenceTest RowSetRead RowSetTest Filter VFilter VNext`)
	// ends lists the opcodes that never fall through to the next instruction.
	ends = wordsOf("Init Goto EndCoroutine Jump Halt")

	arithmetic  = wordsOf("Add Subtract Multiply Divide Remainder")
	comparisons = wordsOf("Eq Ne Lt Le Gt Ge")
	writesP1    = wordsOf("Cast AggFinal SoftNull")
	writesP2    = wordsOf(`Integer Int64 Real String8 String Blob Variable Rowid IdxRowid NewRowid Sequence Count Not BitNot IsTrue ZeroOrNull
		OffsetLimit RowData SorterData SCopy IntCopy`)
	writesP3 = wordsOf(`Column VColumn Add Subtract Multiply Divide Remainder Concat BitAnd BitOr ShiftLeft ShiftRight And Or Function PureFunc
		MakeRecord AggValue RowSetRead IfNullRow`)
	inserts = wordsOf("Insert IdxInsert SorterInsert")
)

// compile returns the bytecode of a query that has the given number of parameters.
func compile(ctx context.Context, db *sql.DB, query string, parameters int, tables map[int]*table) (*program, error) {
	rows, err := db.QueryContext(ctx, "EXPLAIN "+query, make([]any, parameters)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	p := &program{tables: tables, byP1: make(map[int][]*instruction), written: make(map[operand][]*instruction)}
	for rows.Next() {
		var in instruction
		var p4, comment sql.NullString
		if err := rows.Scan(&in.at, &in.op, &in.p1, &in.p2, &in.p3, &p4, &in.p5, &comment); err != nil {
			return nil, err
		}
		in.p4 = p4.String
		in.first, in.last = in.results()
		p.all = append(p.all, &in)
		p.byP1[in.p1] = append(p.byP1[in.p1], &in)
	}

	p.before = make([][]edge, len(p.all))
	for _, in := range p.all {
		p.link(in)
	}
	return p, rows.Err()
}

// with returns the instructions that have the given opcode and p1 operand.
func (p *program) with(op string, p1 int) (found []*instruction) {
	for _, in := range p.byP1[p1] {
		if in.op == op {
			found = append(found, in)
		}
	}
	return found
}

// link records the control-flow edges that leave an instruction. Subroutines and coroutines are identified by their
// return-address register, p1. A consumer resumes a coroutine with a Yield that has a p2, and the coroutine returns
// each row with a Yield that has none.
func (p *program) link(in *instruction) {
	add := func(to int, how passage) {
		if to > 0 && to < len(p.all) {
			p.before[to] = append(p.before[to], edge{in, how})
		}
	}
	if jumps[in.op] {
		add(in.p2, plainly)
	}

	fallsThrough := !ends[in.op]
	switch {
	case in.op == "Jump":
		add(in.p1, plainly)
		add(in.p2, plainly)
		add(in.p3, plainly)
	case in.op == "InitCoroutine":
		fallsThrough = in.p2 == 0
	case in.op == "Gosub":
		add(in.p2, byCall)
	case in.op == "Return":
		fallsThrough = in.p3 == 1
		for _, call := range p.with("Gosub", in.p1) {
			add(call.at+1, byReturn)
		}
	case in.op == "Yield" && in.p2 > 0:
		for _, start := range p.with("InitCoroutine", in.p1) {
			add(start.p3, byCall)
		}
	case in.op == "Yield":
		for _, call := range p.with("Yield", in.p1) {
			if call.p2 > 0 {
				add(call.at+1, byReturn)
			}
		}
	}
	if fallsThrough {
		add(in.at+1, plainly)
	}
}

// results returns the first and the last register that an instruction writes. No register has the number 0.
func (in *instruction) results() (first, last int) {
	switch {
	case in.op == "Null":
		return in.p2, max(in.p2, in.p3)
	case in.op == "Copy":
		return in.p2, in.p2 + in.p3
	case in.op == "Move":
		return in.p2, in.p2 + in.p3 - 1
	case writesP1[in.op]:
		return in.p1, in.p1
	case writesP2[in.op]:
		return in.p2, in.p2
	case writesP3[in.op]:
		return in.p3, in.p3
	}
	return 0, 0
}

func (in *instruction) writes(register int) bool { return in.first <= register && register <= in.last }

// operand is the value of a register at the start of an instruction.
type operand struct {
	of       *instruction
	register int
}

// writers returns the reaching definitions of an operand: the instructions that may have written it last. It walks the
// control flow backwards. At a subroutine call it both steps over the call and enters the subroutine, but it does not
// exit to other call sites, where the register may have another use.
func (p *program) writers(o operand) (found []*instruction) {
	if found, known := p.written[o]; known {
		return found
	}
	type step struct {
		at       int
		isCalled bool // the walk has gone into a subroutine
	}

	seen := make(map[step]bool)
	for todo := []step{{at: o.of.at}}; len(todo) > 0; todo = todo[1:] {
		from := todo[0]
		for _, e := range p.before[from.at] {
			in := e.from
			to := step{at: in.at, isCalled: from.isCalled || e.how == byReturn}
			leavesSubroutine := from.isCalled && e.how == byCall
			if seen[to] || leavesSubroutine {
				continue
			}
			seen[to] = true
			if !in.writes(o.register) {
				todo = append(todo, to)
			} else if !slices.Contains(found, in) {
				found = append(found, in)
			}
		}
	}
	p.written[o] = found
	return found
}

// function returns the name of the function that an instruction calls, or "".
func (in *instruction) function() string {
	switch in.op {
	case "Function", "PureFunc", "AggStep", "AggFinal", "AggValue":
		name, _, _ := strings.Cut(in.p4, "(")
		return strings.ToLower(name)
	}
	return ""
}

// inputs returns the operands from which an instruction computes its result.
func (p *program) inputs(in *instruction) (all []operand) {
	switch {
	case arithmetic[in.op] || in.op == "Concat":
		return []operand{{in, in.p2}, {in, in.p1}}
	case in.op == "Cast":
		return []operand{{in, in.p1}}
	case in.op == "AggFinal" || in.op == "AggValue":
		for _, step := range p.all {
			if step.op == "AggStep" && step.p3 == in.p1 && step.p5 > 0 {
				all = append(all, operand{step, step.p2})
			}
		}
	case in.op == "Function" || in.op == "PureFunc":
		for i := range p.arguments(in) {
			all = append(all, operand{in, in.p2 + i})
		}
	}
	return all
}

// arguments returns the argument count of a call. EXPLAIN omits it for variadic functions, so it is inferred: the arguments
// occupy consecutive registers from p2 and are written in order, except for constants, which are flagged in p1.
func (p *program) arguments(call *instruction) int {
	_, declared, _ := strings.Cut(strings.TrimSuffix(call.p4, ")"), "(")
	if n, err := strconv.Atoi(declared); err == nil && n >= 0 {
		return n
	}
	if call.p2 == 0 {
		return 0
	}
	for count, previousWriter := 0, 0; ; count++ {
		writer := call.at - 1
		for writer > previousWriter && !p.all[writer].writes(call.p2+count) {
			writer--
		}
		isConstant := uint32(call.p1)>>count&1 == 1
		if writer == previousWriter && !isConstant {
			return count
		}
		previousWriter = writer
	}
}

// column returns the column of a table that an instruction reads, or nil.
func (p *program) column(in *instruction) *column {
	if in.op != "Column" {
		return nil
	}
	for _, open := range p.with("OpenRead", in.p1) {
		t := p.tables[open.p2]
		if t != nil && in.p2 < len(t.columns) {
			return &t.columns[in.p2]
		}
	}
	return nil
}
