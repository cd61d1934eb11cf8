package sqlplan

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// keepsFraction converts a dividend to floating point. The empty SQL comment distinguishes it from the user's own text.
const keepsFraction = "*1.0/**/"

// divisions holds the division operators of a query. Each is marked with a parameter so that it can be found in the bytecode: a/b
// is compiled as a*?1/b.
//
// SQLite truncates the quotient of two integers, so total/2 would lose its fraction in just those rows whose total is a whole
// number. A division that involves a field is therefore rewritten to use floating point.
type divisions struct {
	query  string
	places []int // the offset of each '/'
	marks  []int // the parameter number of each '/'
}

// slashes matches a '/', and the tokens in which '/' is not an operator: strings, quoted names and comments.
var slashes = regexp.MustCompile(`(?s)'[^']*'|"[^"]*"|` + "`[^`]*`" + `|\[[^\]]*\]|--[^\n]*|/\*.*?(?:\*/|$)|/`)

func divisionsOf(query string) *divisions {
	d := &divisions{query: query}
	for _, match := range slashes.FindAllStringIndex(query, -1) {
		if query[match[0]:match[1]] == "/" {
			d.places = append(d.places, match[0])
			d.marks = append(d.marks, len(d.places))
		}
	}
	return d
}

// with returns the query with the result of before inserted ahead of each '/'.
func (d *divisions) with(before func(mark int) string) string {
	var query strings.Builder
	done := 0
	for i, place := range d.places {
		query.WriteString(d.query[done:place] + before(d.marks[i]))
		done = place
	}
	return query.String() + d.query[done:]
}

// sharedMark is the mark of every division in a query whose divisions cannot have distinct marks.
const sharedMark = 1

var errUnnamed = &SpellingError{"the query refers to a column by repeating its division: give the column a name with AS, and use that name"}

// compile compiles the query with its divisions marked.
func (d *divisions) compile(ctx context.Context, db *sql.DB, tables map[int]*table) (*program, error) {
	marked := func(mark int) string { return fmt.Sprint("*?", mark) }
	p, err := compile(ctx, db, d.with(marked), len(d.marks), tables)
	if err != nil && strings.Contains(err.Error(), "ORDER BY term does not match") {
		// After a UNION, ORDER BY must repeat a column exactly. So all divisions get one mark.
		d.marks = slices.Repeat([]int{sharedMark}, len(d.marks))
		p, err = compile(ctx, db, d.with(marked), 1, tables)
	}
	if err != nil && strings.Contains(err.Error(), "no such column") { // such as "total/2" of a subquery
		return nil, errUnnamed
	}
	return p, err
}

// decide rewrites the divisions that must keep their fraction, and warns about those that truncate.
func (d *divisions) decide(p *program) (plan Plan, err error) {
	// Both maps are keyed by mark. A mark can be in both, because SQLite may compile a division several times.
	keeps := make(map[int]bool)
	truncates := make(map[int]bool)
	for _, in := range p.all {
		if in.op != "Divide" {
			continue
		}
		mark := p.markOf(in)
		next := p.all[in.at+1]
		isCastToInteger := next.op == "Cast" && next.p1 == in.p3 && next.p2 == toInteger
		if p.hasFraction(in, make(map[*instruction]bool)) {
			keeps[mark] = true
		} else {
			truncates[mark] = truncates[mark] || !isCastToInteger
		}
	}

	// Divisions that share a mark are rewritten alike, so they must not need different treatment.
	isShared := len(d.marks) > 1 && d.marks[1] == sharedMark
	_, hasWhole := truncates[sharedMark]
	if isShared && keeps[sharedMark] && hasWhole {
		return Plan{}, errUnnamed
	}

	for i, mark := range d.marks {
		if truncates[mark] && !keeps[mark] {
			plan.warn(fmt.Sprintf("the division in %q has integer operands, so it cuts off the fraction: 7/2 is 3. Write 7*1.0/2 for 3.5, or cast(7/2 as integer) if you mean it",
				d.around(d.places[i])))
		}
	}

	plan.Query = d.with(func(mark int) string {
		if keeps[mark] {
			return keepsFraction
		}
		return ""
	})
	return plan, nil
}

// around returns the words of the query before and after a '/'.
func (d *divisions) around(place int) string {
	const space = " \t\r\n"
	before := strings.TrimRight(d.query[:place], space)
	after := strings.TrimLeft(d.query[place+1:], space)
	end := len(d.query)
	i := strings.IndexAny(after, space+",")
	if i >= 0 {
		end -= len(after) - i
	}
	return d.query[strings.LastIndexAny(before, space+",")+1 : end]
}

// markOf returns the mark of a division.
func (p *program) markOf(division *instruction) int {
	for _, product := range p.sources(operand{division, division.p2}) {
		for _, factor := range p.sources(p.inputs(product)...) {
			if factor.op == "Variable" {
				return factor.p1
			}
		}
	}
	return 0
}

// These are the indexes of the value and atom columns of json_each and json_tree.
const eachValue, eachAtom = 1, 3

// hasFraction reports whether a value derives from a field or a floating-point number. seen holds the visited instructions,
// because a recursive query can define a value in terms of itself.
func (p *program) hasFraction(in *instruction, seen map[*instruction]bool) bool {
	if seen[in] {
		return false
	}
	seen[in] = true
	c := p.column(in)
	if c != nil {
		return c.table.IsField(c.name)
	}
	switch {
	case in.op == "Real" || in.op == "Cast" && in.p2 == toReal || fractional[in.function()]:
		return true
	case in.op == "Cast" && in.p2 == toInteger || whole[in.function()]:
		return false
	case in.op == "VColumn":
		return in.p2 == eachValue || in.p2 == eachAtom
	}
	return slices.ContainsFunc(p.sources(p.inputs(in)...), func(part *instruction) bool { return p.hasFraction(part, seen) })
}
