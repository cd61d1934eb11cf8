package sqlplan

import "strings"

// comparison is a place where a program compares or sorts values.
type comparison struct {
	left, right []*instruction // the sources of each side; the same for a sort key
	collation   string
	isEquality  bool // it implements =, <> or IN
	isConverted bool // a typed column correctly converts the other side between string and number
}

// conversionBits masks the type affinity in a comparison's p5 operand. It is 0 in comparisons that SQLite generates
// internally, and in the equality tests for an expression IN a short list.
const conversionBits = 0x47

// comparisonsOf returns the comparisons that an instruction makes.
func (p *program) comparisonsOf(in *instruction) (all []comparison) {
	sourcesOf := func(register int) []*instruction { return p.sources(operand{in, register}) }
	name := in.function()
	switch {
	case in.op == "Eq", in.op == "Ne", comparisons[in.op] && in.p5&conversionBits != 0:
		c := comparison{left: sourcesOf(in.p3), right: sourcesOf(in.p1), collation: in.collation(0), isEquality: in.op == "Eq" || in.op == "Ne"}
		// A typed column converts the other operand to its affinity. That is correct, except when numbers are ordered
		// as text.
		affinity := in.p5 & conversionBits
		c.isConverted = affinity > toText || affinity == toText && c.isEquality
		all = append(all, c)
	case in.op == "Found" || in.op == "NotFound": // these opcodes implement IN, among other things
		return p.lookupComparisons(in)
	case in.op == "SorterOpen" || in.op == "OpenEphemeral": // ORDER BY, GROUP BY and DISTINCT
		for i := range leadingNumber(strings.TrimPrefix(in.p4, "k(")) {
			key := p.stored(in.p1, i)
			all = append(all, comparison{left: key, right: key, collation: in.collation(i)})
		}
	case in.op == "Compare": // UNION and the like
		for i := range in.p3 {
			column := p.all[in.at-1].permuted(i)
			all = append(all, comparison{left: sourcesOf(in.p1 + column), right: sourcesOf(in.p2 + column), collation: in.collation(i)})
		}
	case (name == "min" || name == "max" || name == "nullif") && p.all[in.at-1].op == "CollSeq":
		arguments := p.sources(p.inputs(in)...)
		if in.op == "AggStep" {
			arguments = sourcesOf(in.p2)
		}
		all = append(all, comparison{left: arguments, right: arguments, collation: p.all[in.at-1].collation(0)})
	}
	return all
}

// lookupComparisons returns one comparison for each key column of a Found or NotFound instruction.
func (p *program) lookupComparisons(in *instruction) (all []comparison) {
	cursor := in.p1
	firstKeyRegister := in.p3
	keyColumns := leadingNumber(in.p4)
	for i := range keyColumns {
		c := comparison{
			left:        p.sources(operand{in, firstKeyRegister + i}),
			right:       p.stored(cursor, i),
			isEquality:  true,
			isConverted: p.isConverted(cursor, i),
		}

		// The collation is declared by the instruction that opens the temporary table, possibly under another cursor.
		opens := p.with("OpenEphemeral", cursor)
		for _, duplicate := range p.with("OpenDup", cursor) {
			opens = append(opens, p.with("OpenEphemeral", duplicate.p2)...)
		}
		if len(opens) > 0 {
			c.collation = opens[0].collation(i)
		}
		all = append(all, c)
	}
	return all
}

// collation returns the name of the collation for the i-th key. EXPLAIN shows a single one with its encoding, as in
// "BINARY-8", and a list with its length and sort flags, as in "k(2,B,-N.instant)".
func (in *instruction) collation(i int) string {
	keys := strings.Split(strings.TrimSuffix(in.p4, ")"), ",")
	if i+1 < len(keys) {
		return strings.TrimPrefix(strings.TrimPrefix(keys[i+1], "-"), "N.")
	}
	return strings.TrimSuffix(in.p4, "-8")
}

// permuted returns the column that a Compare after this instruction uses as its i-th key.
func (in *instruction) permuted(i int) int {
	columns := strings.Split(strings.TrimPrefix(in.p4, "["), ",")
	if in.op == "Permutation" && i < len(columns) {
		return leadingNumber(columns[i])
	}
	return i
}
