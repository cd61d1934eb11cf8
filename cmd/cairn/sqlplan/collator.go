package sqlplan

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// collator makes a query compare times as instants wherever comparing them as strings could give another result.
// For example, '2026-03-05T09:00+02:00' is earlier than '2026-03-05T08:00Z', but sorts after it as a string.
//
// It does not parse SQL. It inserts a COLLATE clause after one token at a time, and keeps the clause if the bytecode
// shows that it reached such a comparison. The clause changes no value, and affects only strings that begin with
// a date.
type collator struct {
	conn    *sql.Conn // has the rows
	empty   *sql.DB   // has the tables without rows
	tables  map[int]*table
	scanned map[string]times // cached results of scan, by query
}

// maxCompiled limits the total number of instructions that the search compiles for one query.
const maxCompiled = 500_000

// tokens matches everything that can end an expression, and comments.
var tokens = regexp.MustCompile(`(?s)(?:'[^']*')+|(?:"[^"]*")+|` + "(?:`[^`]*`)+" + `|\[[^\]]*\]|--[^\n]*|/\*.*?(?:\*/|$)|[\w$[:^ascii:]]+|\)`)

// collatePlaces returns the offsets at which a COLLATE clause may help. There are none if the query has its own, which
// an inserted clause could override.
func collatePlaces(query string) (places []int) {
	for _, match := range tokens.FindAllStringIndex(query, -1) {
		token := query[match[0]:match[1]]
		switch {
		case strings.EqualFold(token, "collate"):
			return nil
		case token[0] == '-' || token[0] == '/': // a comment
		case token[0] != '\'' || timeLike.MatchString(token[1:]):
			places = append(places, match[1])
		}
	}
	return places
}

// collate rewrites the plan's query, and warns about the times that it still compares as strings.
func (c *collator) collate(ctx context.Context, plan *Plan) error {
	const clause = " COLLATE " + instant + " "
	current, err := compile(ctx, c.empty, plan.Query, 0, c.tables)
	if err != nil {
		return err
	}

	best, err := c.survey(ctx, current)
	if err != nil {
		return err
	}
	places := collatePlaces(plan.Query)
	insertedBytes := 0
	attempts := min(len(places), maxCompiled/len(current.all))
	for _, place := range places[:attempts] {
		if best.asStrings == 0 {
			break
		}
		query := plan.Query[:place+insertedBytes] + clause + plan.Query[place+insertedBytes:]
		candidate, err := compile(ctx, c.empty, query, 0, c.tables)
		if err != nil || slices.EqualFunc(current.all, candidate.all, func(a, b *instruction) bool { return a.p4 == b.p4 }) {
			continue // the clause is invalid here, or has no effect
		}
		candidateSurvey, err := c.survey(ctx, candidate)
		if err != nil {
			return err
		}
		// A clause can split a sort that GROUP BY and ORDER BY shared, which leaves one half for a later clause.
		fixesHalf := candidateSurvey.asStrings == best.asStrings && candidateSurvey.asInstants > best.asInstants
		if candidateSurvey.asStrings < best.asStrings || fixesHalf {
			plan.Query = query
			current = candidate
			best = candidateSurvey
			insertedBytes += len(clause)
		}
	}

	for _, warning := range best.warnings {
		plan.warn(warning)
	}
	return ctx.Err()
}

// survey counts a program's comparisons of times that may have different formats.
type survey struct {
	asStrings, asInstants int
	warnings              []string
}

func (c *collator) survey(ctx context.Context, p *program) (s survey, err error) {
	for _, in := range p.all {
		for _, compared := range p.comparisonsOf(in) {
			// The right side is usually a constant, which can make it unnecessary to scan the left.
			right, err := c.timesOf(ctx, p, compared.right)
			if err != nil {
				return s, err
			}
			if right.isEmpty() {
				continue
			}
			left, err := c.timesOf(ctx, p, compared.left)
			if err != nil {
				return s, err
			}
			if !left.isEmpty() {
				s.add(in, compared.collation, left, right)
			}
		}
	}
	return s, nil
}

// add counts one comparison, unless it gives the same result for strings and for instants.
func (s *survey) add(in *instruction, collation string, left, right times) {
	// A date is a prefix of its day's UTC times, so time >= date and time < date are correct, and can use an index.
	isDayBound := (in.op == "Ge" || in.op == "Lt") &&
		left.all(func(f format) bool { return f.zone == "Z" }) && right.all(func(f format) bool { return f.separator == 0 })
	both := left
	both.merge(right)
	if len(both.formats) == 0 {
		return
	}
	if both.unreadable != "" {
		s.warnings = append(s.warnings, fmt.Sprintf("the query compares times (%s) with %s, which is not a valid time, so its result may be wrong. "+
			"Write times like '2026-03-05 08:00:00+01:00'", both.name, both.unreadable))
	}

	switch {
	case isDayBound, len(both.formats) == 1 && !both.isUnknown:
	case collation == instant:
		s.asInstants++
	default:
		s.asStrings++
		s.warnings = append(s.warnings, fmt.Sprintf("the query compares times of different formats or offsets (%s) as strings, so its result may be wrong. "+
			"Name the column and add a collation, as in: a.sent collate instant = b.sent", both.name))
	}
}
