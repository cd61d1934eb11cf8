package projections

import (
	"errors"
	"fmt"
	"strings"

	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/httpapi/request"
)

// maxQueryValue limits the parameters match, range and params, and a cursor, in bytes.
const maxQueryValue = 4096

// rowQueryOf parses the parameters of a row listing.
func rowQueryOf(p *request.Params, at rows.Moment) rows.Query {
	q := rows.Query{At: at, Bytes: request.PageBytes, Limit: int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows)), Where: where(p)}
	q.Prefix = p.Bounded("prefix", request.MaxRowKey)
	q.After = p.Bounded("after", maxQueryValue)
	q.Count = p.Flag("count")
	descending := p.Choice("order", "asc", "desc") == "desc"
	if p.Text("index") == "" {
		if descending || p.Has("match") || p.Has("range") {
			p.Fault("index", "is required for match, range and descending order: name one of the projection's indexes")
		}
		if !strings.HasPrefix(q.After, rows.CursorPrefix) { // a plain row key has a lower limit than a cursor
			q.After = p.Bounded("after", request.MaxRowKey)
		}
		return q
	}
	if p.Has("at_position") || p.Has("at_time") {
		p.Fault("index", "covers only the current rows: filter past rows with where")
	}
	q.Index = projection.IndexQuery{Name: p.Bounded("index", request.MaxRowKey), Descending: descending}
	q.Index.Match = jsonObject(p, "match")
	q.Index.Range = jsonObject(p, "range")
	return q
}

// where compiles the "where" query parameter, a row filter. It returns nil if the parameter is absent.
func where(p *request.Params) *projection.Condition {
	params := jsonObject(p, "params")
	if !p.Has("where") {
		if params.Len() > 0 {
			p.Fault("params", "is used only by where: pass the values of an index as match")
		}
		return nil
	}
	condition, err := projection.CompileFilter(p.Text("where"), params)
	if compileErr, ok := errors.AsType[*projection.Error](err); ok {
		p.Fault("where", fmt.Sprintf("line %d, column %d: %s", compileErr.Line, compileErr.Column, compileErr.Message))
	}
	return condition
}

// jsonObject parses a parameter that holds a JSON object. The default is an empty object.
func jsonObject(p *request.Params, name string) expr.Value {
	if !p.Has(name) {
		return expr.MapOf(nil, nil)
	}
	v, err := expr.Parse([]byte(p.Bounded(name, maxQueryValue)))
	if err != nil || v.Kind() != expr.Map {
		p.Fault(name, `must be a JSON object with a member per field: {"FIELD": ...}`)
	}
	return v
}
