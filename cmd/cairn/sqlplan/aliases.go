package sqlplan

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// aliaser makes a query find a renamed event type under any of its names, although the table has only one of them.
//
// It replaces a string literal if the bytecode shows that it is tested for equality with the type column. It warns
// wherever else the query may depend on a name that the table lacks.
//
// For example, if the table lists the events of type Paid under their new name Settled, type = 'Paid' becomes
// type = 'Settled'.
type aliaser struct {
	conn   *sql.Conn // has the rows
	empty  *sql.DB   // has the tables without rows
	tables map[int]*table
	of     *table // the table with Aliases
}

// probe temporarily replaces a literal, to identify it in the bytecode.
const probe = "\x01probe"

// resolve rewrites the plan's query.
func (a *aliaser) resolve(ctx context.Context, plan *Plan) error {
	literals, err := a.literals(ctx, plan.Query)
	if err != nil {
		return err
	}
	// A SELECT that tests for several names of a type may handle each differently, or add them up, so only one may match.
	matching := make(map[typeScan]string)
	for _, typeName := range literals {
		if typeName.isCompared && (matching[typeName.typeScan] == "" || typeName.text == typeName.shown) {
			matching[typeName.typeScan] = typeName.text
		}
	}

	// Go backwards, so that a replacement does not shift the offsets of the remaining literals.
	for _, typeName := range slices.Backward(literals) {
		if typeName.text == typeName.shown {
			continue
		}
		var hasRows bool // an event that cannot be converted keeps its stored name
		exists := "SELECT EXISTS (SELECT 1 FROM " + quote(a.of.Name) + " WHERE " + quote(a.of.TypeColumn) + " = ?)"
		if err := a.conn.QueryRowContext(ctx, exists, typeName.text).Scan(&hasRows); err != nil {
			return err
		}
		if !typeName.isCompared || matching[typeName.typeScan] != typeName.text || hasRows {
			a.warnMissed(plan, typeName.text, typeName.shown)
			continue
		}
		plan.Query = plan.Query[:typeName.from] + literal(typeName.shown) + plan.Query[typeName.to:]
		plan.warn(fmt.Sprintf("table %s: %s selects the events of that type, which have the name and the data format of %s here", a.of.Name, literal(typeName.text), typeName.shown))
	}
	return a.checkPatterns(ctx, plan)
}

func (a *aliaser) warnMissed(plan *Plan, text, shown string) {
	plan.warn(fmt.Sprintf("table %s: %s does not match the events of a renamed type, which have the name %s here", a.of.Name, literal(text), shown))
}

// typeScan identifies the tests for one type in one pass over the table.
type typeScan struct {
	shown  string // the name of the type in the table
	cursor int    // 0 throughout a query with UNION, whose parts count as one pass
}

var union = regexp.MustCompile(`(?i)\bunion\b`)

// typeLiteral is a string literal that spells a name of a renamed type.
type typeLiteral struct {
	from, to int // offsets in the query
	text     string
	typeScan
	isCompared bool // the query tests it for equality with the type column
}

// literals returns the string literals of query that name a renamed type, in order.
func (a *aliaser) literals(ctx context.Context, query string) (all []typeLiteral, err error) {
	for _, match := range tokens.FindAllStringIndex(query, -1) {
		from, to := match[0], match[1]
		if query[from] != '\'' {
			continue
		}
		text := strings.ReplaceAll(query[from+1:to-1], "''", "'")
		shown, ok := a.of.Aliases[text]
		if !ok {
			continue
		}
		p, err := compile(ctx, a.empty, query[:from]+literal(probe)+query[to:], 0, a.tables)
		if err != nil {
			continue // SQLite took the string as an identifier
		}
		read := a.comparedWithProbe(p)
		typeName := typeLiteral{from: from, to: to, text: text, typeScan: typeScan{shown: shown}, isCompared: read != nil}
		if typeName.isCompared && !union.MatchString(query) {
			typeName.cursor = read.p1
		}
		all = append(all, typeName)
	}
	return all, ctx.Err()
}

// comparedWithProbe returns the read of the type column that p tests for equality with the probe, or nil.
func (a *aliaser) comparedWithProbe(p *program) *instruction {
	isProbe := func(in *instruction) bool { return in.op == "String8" && in.p4 == probe }
	for _, in := range p.all {
		for _, c := range p.comparisonsOf(in) {
			for _, sides := range [][2][]*instruction{{c.left, c.right}, {c.right, c.left}} {
				read := a.typeRead(p, sides[0])
				if read != nil && c.isEquality && slices.ContainsFunc(sides[1], isProbe) {
					return read
				}
			}
		}
	}
	return nil
}

// typeRead returns the first of sources that reads the type column, or nil.
func (a *aliaser) typeRead(p *program, sources []*instruction) *instruction {
	for _, in := range sources {
		c := p.column(in)
		if c != nil && c.table == a.of && c.name == a.of.TypeColumn {
			return in
		}
	}
	return nil
}

// checkPatterns warns about each constant that could match an alias, but not the name in the table: a LIKE or GLOB pattern
// for the type column, or an alias in another case, as in lower(type) = 'paid'.
func (a *aliaser) checkPatterns(ctx context.Context, plan *Plan) error {
	p, err := compile(ctx, a.empty, plan.Query, 0, a.tables)
	if err != nil {
		return err
	}
	for _, in := range p.all {
		test, constants := a.looseTest(p, in)
		for _, constant := range constants {
			if constant.op != "String8" {
				continue
			}
			for _, alias := range slices.Sorted(maps.Keys(a.of.Aliases)) {
				shown := a.of.Aliases[alias]
				misses := false
				query := fmt.Sprintf("SELECT %[1]s(?1, ?2) AND NOT %[1]s(?1, ?3)", test)
				if err := a.empty.QueryRowContext(ctx, query, constant.p4, alias, shown).Scan(&misses); err != nil {
					return err
				}
				if misses {
					a.warnMissed(plan, constant.p4, shown)
				}
			}
		}
	}
	return nil
}

// looseTest returns the values with which an instruction matches the type column inexactly, and the SQL function that
// imitates the match.
func (a *aliaser) looseTest(p *program, in *instruction) (function string, values []*instruction) {
	changesCase := func(in *instruction) bool {
		isCaseFunction := in.function() == "lower" || in.function() == "upper"
		return isCaseFunction && a.typeRead(p, p.sources(p.inputs(in)...)) != nil
	}
	name := in.function()
	if name == "like" || name == "glob" {
		// The first argument, in register p2, is the pattern. The second is the text to match.
		subject := p.sources(operand{in, in.p2 + 1})
		if a.typeRead(p, subject) != nil || slices.ContainsFunc(subject, changesCase) {
			return name, p.sources(operand{in, in.p2})
		}
	}
	for _, c := range p.comparisonsOf(in) {
		both := slices.Concat(c.left, c.right)
		if c.isEquality && slices.ContainsFunc(both, changesCase) {
			values = append(values, both...)
		}
	}
	return "like", values
}
