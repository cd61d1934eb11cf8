package workload

import (
	"context"
	"errors"
	"fmt"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

const (
	schemaCategory = "schema"
	schemaType     = "Measured"
	schemaRenamed  = "Gauged" // the later name of the type
	schemaStreams  = 10
)

// schemaDefinition folds events of every schema version, and stores the version of the last one.
const schemaDefinition = `{
	"match": {"category": "schema"},
	"init": {"sum": 0, "n": 0},
	"when": {"*": "{'sum': state.sum + ` + schemaAmount + `, 'n': state.n + 1, 'form': has(event.data.form) ? event.data.form : 0}"},
	"guards": {"*": [{"rule": "state.sum + ` + schemaAmount + ` >= 0", "message": "below zero"}]}
}`

const schemaAmount = `(!has(event.data.form) || event.data.form == 1 ? event.data.amount : event.data.form >= 4 && event.data.form <= 5 ? event.data.amount.ct : event.data.value.amount)`

// schemaChange is a schema of the workload's events and the step at which it is registered.
type schemaChange struct {
	step         int
	typ          string
	number       uint32
	registration string
}

// schemaChanges returns the schemas for the forms 1, 2, 3, … of the data, each with an upcast from
// the form before. The fifth renames the type, and the sixth is the first of the new name.
func schemaChanges() []schemaChange {
	return []schemaChange{
		{40, schemaType, 1, `{"schema": {"type": "object", "required": ["amount", "form"], "properties": {"amount": {"type": "number"}, "form": {"const": 1}}},
			"upcast": "{'n': data.n, 'amount': data.amount, 'form': 1}",
			"examples": [{"old": {"n": 1, "amount": 2, "ballast": "x"}, "new": {"n": 1, "amount": 2, "form": 1}}]}`},
		{90, schemaType, 2, `{"schema": {"type": "object", "required": ["value", "form"], "properties": {"value": {"type": "object", "required": ["amount"]}, "form": {"const": 2}}},
			"upcast": "{'n': data.n, 'value': {'amount': data.amount}, 'form': 2}",
			"examples": [{"old": {"n": 1, "amount": 2, "form": 1}, "new": {"n": 1, "value": {"amount": 2}, "form": 2}}]}`},
		{150, schemaType, 3, `{"schema": {"type": "object", "required": ["value", "form"], "properties": {"value": {"type": "object", "required": ["amount", "unit"]}, "form": {"const": 3}}},
			"upcast": "{'n': data.n, 'value': {'amount': data.value.amount, 'unit': 'ct'}, 'form': 3}",
			"examples": [{"old": {"n": 1, "value": {"amount": 2}, "form": 2}, "new": {"n": 1, "value": {"amount": 2, "unit": "ct"}, "form": 3}}]}`},
		{200, schemaType, 4, `{"schema": {"type": "object", "required": ["amount", "form"], "properties": {"amount": {"type": "object", "required": ["ct"]}, "form": {"const": 4}}},
			"upcast": "{'n': data.n, 'amount': {data.value.unit: data.value.amount}, 'form': 4}",
			"examples": [{"old": {"n": 1, "value": {"amount": 2, "unit": "ct"}, "form": 3}, "new": {"n": 1, "amount": {"ct": 2}, "form": 4}}]}`},
		{250, schemaType, 5, `{"schema": {"type": "object", "required": ["amount", "form"], "properties": {"form": {"const": 5}}}, "renamed": "` + schemaRenamed + `",
			"upcast": "{'n': data.n, 'amount': data.amount, 'form': 5}",
			"examples": [{"old": {"n": 1, "amount": {"ct": 2}, "form": 4}, "new": {"n": 1, "amount": {"ct": 2}, "form": 5}}]}`},
		{300, schemaRenamed, 1, `{"schema": {"type": "object", "required": ["value", "form"], "properties": {"form": {"const": 6}}},
			"upcast": "{'n': data.n, 'value': {'amount': data.amount.ct}, 'form': 6}",
			"examples": [{"old": {"n": 1, "amount": {"ct": 2}, "form": 5}, "new": {"n": 1, "value": {"amount": 2}, "form": 6}}]}`},
	}
}

// formed returns the data of an event in a form, with its type and schema number. Form 0 has no
// schema.
func formed(form, n int, amount int64) (data []byte, typ string, number uint32) {
	const renamedForm = 5 // schema numbers start again with the new name
	typ, number = schemaType, uint32(form)
	if form >= renamedForm {
		typ, number = schemaRenamed, uint32(form-renamedForm)
	}
	switch form {
	case 0:
		data = fmt.Appendf(nil, `{"n":%d,"amount":%d,"ballast":"%0*d"}`, n, amount, ballast, 0)
	case 1:
		data = fmt.Appendf(nil, `{"n":%d,"amount":%d,"form":1}`, n, amount)
	case 2, 6:
		data = fmt.Appendf(nil, `{"n":%d,"value":{"amount":%d},"form":%d}`, n, amount, form)
	case 3:
		data = fmt.Appendf(nil, `{"n":%d,"value":{"amount":%d,"unit":"ct"},"form":3}`, n, amount)
	default:
		data = fmt.Appendf(nil, `{"n":%d,"amount":{"ct":%d},"form":%d}`, n, amount, form)
	}
	return data, typ, number
}

var schemaProjections = projections{{"schema-sum", schemaDefinition}}

// stepSchemas registers the next schema when it is due, or appends events in the newest known form
// or the one before, or reads.
func (a *Actor) stepSchemas(ctx context.Context) {
	step := a.group.next()
	newestForm := int(a.group.form.Load())
	changes := schemaChanges()
	isDue := newestForm < len(changes) && step >= changes[newestForm].step
	if isDue && a.rng.IntN(4) == 0 {
		next := &changes[newestForm]
		err := a.Register(ctx, a.AnyNode(), next.typ, next.number, next.registration)
		var problem *client.Problem
		if err == nil || errors.As(err, &problem) && problem.Newest >= next.number { // or another client was first
			a.group.form.CompareAndSwap(int64(newestForm), int64(newestForm+1))
		}
		return
	}

	stream := fmt.Sprintf("%s-%d", schemaCategory, a.rng.IntN(schemaStreams))
	switch a.rng.IntN(10) {
	case 0:
		a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000, Raw: true})
		return
	case 1:
		a.Read(ctx, a.AnyNode(), history.Read{Stream: stream, Limit: 1000})
		return
	case 2:
		a.readState(ctx, a.AnyNode(), history.StateRead{Projection: "schema-sum", Key: stream})
		return
	}

	form := newestForm
	if form > 0 && a.rng.IntN(4) == 0 {
		form--
	}
	var events []event.Event
	for range 1 + a.rng.IntN(2) {
		e := a.Event(stream, "", 0, 0)
		var number uint32
		e.Data, e.Type, number = formed(form, a.made, a.rng.Int64N(100)-40)
		if a.rng.IntN(2) == 0 { // otherwise the node uses the newest
			e.Schema = number
		}
		events = append(events, e)
	}
	a.Append(ctx, a.AnyNode(), event.Append{Events: events})
}
