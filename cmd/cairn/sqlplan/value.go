package sqlplan

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cairn/cmd/cairn/words"
)

// kind is a class of values, expressed as a SQL condition on the column v.
type kind string

const (
	number kind = "typeof(v) IN ('integer', 'real')"
	text   kind = "typeof(v) = 'text'"
	word   kind = "typeof(v) = 'text' AND CAST(v AS NUMERIC) <> v" // a non-numeric string
	// huge is a number that has lost digits, or would lose them if 1 were added. The bound is 2^53.
	huge kind = "typeof(v) = 'real' AND abs(v) >= 9007199254740992"
	// unusual matches strings, blobs and huge numbers. It mentions v only once, because each mention may parse JSON again.
	unusual kind = "v NOT BETWEEN -9007199254740991 AND 9007199254740991"
)

// value describes the result of an instruction.
type value struct {
	name   string // used in warnings
	kinds  []kind // the kinds that are known without reading rows
	query  string // selects all its values as v; set if the kinds depend on the data
	isText bool   // the column contains only strings
}

// needsRows reports whether rows must be read to determine if v can be of kind k.
func (v value) needsRows(k kind) bool { return v.query != "" && (!v.isText || k == text || k == word) }

type values []value

func (vs values) may(k kind) bool {
	return slices.ContainsFunc(vs, func(v value) bool { return v.needsRows(k) || slices.Contains(v.kinds, k) })
}

func (p *program) values(sources []*instruction) (all values) {
	for _, in := range sources {
		all = append(all, p.value(in))
	}
	return all
}

// value describes the result of an instruction. It returns the zero value if nothing is known about it.
func (p *program) value(in *instruction) value {
	texts := []kind{text}
	numbers := []kind{number}
	if c, name, expression := p.path(in); c != nil {
		v := value{name: c.table.Name + "." + name}
		if in.op == "Column" && strings.EqualFold(c.typ, "INTEGER") {
			v.kinds = numbers
			return v
		}
		v.query = "SELECT " + expression + " AS v FROM " + quote(c.table.Name)
		v.isText = in.op == "Column" && strings.EqualFold(c.typ, "TEXT")
		return v
	}

	switch name := in.function(); {
	case in.op == "String8":
		if _, err := strconv.ParseFloat(strings.TrimSpace(in.p4), 64); err != nil {
			texts = append(texts, word)
		}
		return value{name: words.Clip(literal(in.p4), maxShownValue), kinds: texts}
	case in.op == "Integer":
		return value{name: strconv.Itoa(in.p1), kinds: numbers}
	case in.op == "Int64" || in.op == "Real":
		return value{name: in.p4, kinds: numbers}
	case in.op == "Concat":
		return value{name: "the result of ||", kinds: texts}
	case in.op == "Cast" && in.p2 == toText:
		return value{name: "the result of cast", kinds: texts}
	case in.op == "Cast" && in.p2 >= toNumber:
		return value{name: "the result of cast", kinds: numbers}
	case name == "date" || name == "time" || name == "datetime":
		return value{name: "the result of " + name, kinds: []kind{text, word}}
	case textual[name]:
		return value{name: "the result of " + name, kinds: texts}
	case whole[name] || fractional[name] || calculating[name]:
		return value{name: "the result of " + name, kinds: numbers}
	case arithmetic[in.op] || in.op == "Count":
		return value{name: "the result of a calculation", kinds: numbers}
	}
	return value{}
}

// path returns the column that an instruction reads, directly or through a JSON path, with a display name and a SQL expression
// for the value. The column is nil for other instructions.
func (p *program) path(in *instruction) (c *column, name, expression string) {
	if c := p.column(in); c != nil {
		return c, c.name, quote(c.name)
	}
	inputs := p.inputs(in)
	isExtraction := extracting[in.function()] || in.function() == "->"
	if !isExtraction || len(inputs) != 2 {
		return nil, "", ""
	}

	documents := p.sources(inputs[0])
	paths := p.sources(inputs[1])
	if len(documents) != 1 || len(paths) != 1 || documents[0].at >= in.at { // a recursive query can define a value in terms of itself
		return nil, "", ""
	}

	step := literal(paths[0].p4)
	if paths[0].op == "Integer" {
		step = strconv.Itoa(paths[0].p1)
	} else if paths[0].op != "String8" {
		return nil, "", ""
	}

	operator := "->>"
	if in.function() == "->" {
		operator = "->"
	}
	c, name, expression = p.path(documents[0])
	return c, name + operator + step, fmt.Sprintf("CASE WHEN json_valid(%[1]s) THEN (%[1]s) %s %s END", expression, operator, step)
}

// example describes one of vs that is of kind k, or returns "" if there is none.
func (c *checker) example(ctx context.Context, vs values, k kind) (string, error) {
	for _, v := range vs {
		if slices.Contains(v.kinds, k) {
			return v.name, nil
		}
	}
	for _, v := range vs {
		if !v.needsRows(k) {
			continue
		}
		found, err := c.search(ctx, v, k)
		if err != nil {
			return "", err
		}
		if found.Valid {
			return v.name + " has " + words.Clip(found.String, maxShownValue), nil
		}
	}
	return "", nil
}

// search returns the first stored value of kind k. Most columns contain only strings or only ordinary numbers, so it tests
// broader kinds first. Their cached results limit such a column to one full scan.
func (c *checker) search(ctx context.Context, v value, k kind) (found sql.NullString, err error) {
	kinds := map[kind][]kind{
		number: {number},
		text:   {unusual, text},
		word:   {unusual, word},
		huge:   {number, unusual, huge},
	}[k]
	if v.isText { // a TEXT column would compare the bounds of unusual as strings
		kinds = []kind{k}
	}
	for _, k := range kinds {
		found, err = c.find(ctx, v, k)
		if err != nil || !found.Valid {
			break
		}
	}
	return found, err
}

// find scans for the first value of kind k, and caches the result.
func (c *checker) find(ctx context.Context, v value, k kind) (sql.NullString, error) {
	query := "SELECT quote(v) FROM (" + v.query + ") WHERE " + string(k) + " LIMIT 1"
	found, known := c.examples[query]
	if known {
		return found, nil
	}

	err := c.conn.QueryRowContext(ctx, query).Scan(&found)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return found, err
	}
	c.examples[query] = found
	return found, nil
}

// maxShownValue limits the bytes of a value that a message quotes.
const maxShownValue = 40
