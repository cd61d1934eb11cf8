package schema

import (
	"errors"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// upcast is a compiled expression that converts old data to new data.
type upcast struct {
	program         *expr.Program
	ofEvent, ofMeta bool     // whether the expression may read any event field, and event.meta in particular
	fields          []string // the fields of the data that it reads, sorted
	ofAllData       bool     // it may read any other field too
	memory          int      // approximate, in bytes
}

func (u *upcast) size() int { return u.memory }

// CompileExpression compiles the expression of a member at path. "event" must be one of the
// variables. The error is an *Error.
func CompileExpression(engine int, path, source string, variables ...string) (*expr.Program, error) {
	p, err := expr.Compile(engine, source, variables...)
	return checkExpression(path, p, err)
}

// checkExpression completes the compilation that returned p and err.
func checkExpression(path string, p *expr.Program, err error) (*expr.Program, error) {
	if err == nil {
		err = p.CheckMembers("event", expr.EventNames)
	}
	if at, ok := errors.AsType[*expr.Error](err); ok {
		return nil, &Error{path, at.Line, at.Column, at.Message}
	}
	return p, err
}

// compileUpcast compiles the expression of a member at path. The error is an *Error.
func (r *Registration) compileUpcast(path, source string) (*upcast, error) {
	compile := expr.Compile
	if r.Version >= event.ClusterVersionUpcastChanges {
		compile = expr.CompileWithEdits
	}
	p, err := compile(r.Engine, source, "data", "event")
	p, err = checkExpression(path, p, err)
	if err != nil {
		return nil, err
	}
	if p.ReadsHistory() {
		return nil, &Error{Path: path, Message: "only projections can read event.history: convert all events of a version alike"}
	}
	reads := func(member string) bool { return p.Reads("event", member) }
	fields, whole := p.MembersRead("data")
	slices.Sort(fields)
	return &upcast{
		program:   p,
		ofEvent:   slices.ContainsFunc(expr.EventNames, reads),
		ofMeta:    reads("meta"),
		fields:    fields,
		ofAllData: whole || reads("data"),
		memory:    len(source) * textMemory,
	}, nil
}

// suits returns an error if no result of the upcast at path can be valid under a schema.
func (u *upcast) suits(path string, to *document) error {
	if kinds := kindsOf(to.schema); kinds != nil && !u.program.Yields(kinds...) {
		return refusef(path, "its result never has a type that the schema allows: %v", to.schema.Types)
	}
	return nil
}

// kindsOf returns the kinds of an expression's results that the "type" of a schema allows; nil =
// the schema has no "type".
func kindsOf(s *jsonschema.Schema) []expr.Kind {
	if s.Types == nil {
		return nil
	}
	var kinds []expr.Kind
	for _, name := range s.Types.ToStrings() {
		kinds = append(kinds, map[string][]expr.Kind{
			"null": {expr.Null}, "boolean": {expr.Bool}, "number": {expr.Number}, "integer": {expr.Number},
			"string": {expr.String, expr.Timestamp, expr.Duration}, // times and durations are written as strings
			"array":  {expr.List}, "object": {expr.Map},
		}[name]...)
	}
	return kinds
}

func (u *upcast) parse(data []byte) (expr.Value, error) {
	if u.ofAllData {
		return expr.Parse(data)
	}
	return expr.ParseMembers(data, u.fields)
}

// run returns the converted data of e, and how many steps it took. These are the steps of the
// evaluation, and one for each 16 bytes that are read or written. steps is the limit.
func (u *upcast) run(e *event.Event, steps int) (converted []byte, took int, err error) {
	return u.runParsed(e, expr.Value{}, steps)
}

// maxReserved limits the memory that run allocates for its result in advance, because a large event may have a small one.
const maxReserved = 4 << 10

// runParsed is run for a caller that may have parsed the data of e. Otherwise data is null.
func (u *upcast) runParsed(e *event.Event, data expr.Value, steps int) (converted []byte, took int, err error) {
	took = 1 + len(e.Data)>>4
	if data.Kind() == expr.Null {
		if data, err = u.parse(e.Data); err != nil {
			return nil, took, err
		}
	}
	var eventValue expr.Value
	if u.ofEvent {
		members := expr.EventMembers(e)
		members[expr.EventData] = data
		if u.ofMeta {
			took += 1 + len(e.Meta)>>4
			if members[expr.EventMeta], err = expr.ParseMeta(e.Meta); err != nil {
				return nil, took, err
			}
		}
		eventValue = expr.MapOf(expr.EventNames, members[:])
	}
	v, evaluated, err := u.program.EvalWithin(steps-took, data, eventValue)
	took += evaluated
	if err != nil {
		return nil, took, err
	}
	expectedSize := min(len(e.Data)+len(e.Data)/8, maxReserved)
	converted, err = v.AppendJSON(make([]byte, 0, expectedSize), event.MaxData)
	return converted, took + 1 + len(converted)>>4, err
}
