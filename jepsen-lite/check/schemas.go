package check

import (
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/jepsen-lite/history"
)

var schemas = checker{
	"schemas",
	"Every event is valid under its schema. Reads and subscriptions upcast it to the latest schema, and raw reads return it as sent. An append was rejected for a schema only if it violates that schema.",
	checkSchemas,
}

const codeSchemaViolation = "schema-violation"

func checkSchemas(v *evidence, _ Options, verdict *Verdict) {
	stamped := v.checkStamps(verdict)
	readWithSchema := 0
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		switch {
		case op.Define != nil && op.Define.Type != "" && op.Outcome == history.OK:
			fault := v.misregistered(op)
			if fault != "" {
				verdict.problem("%s registered schema %d of type %s, but %s", opName(op), op.Define.Number, op.Define.Type, fault)
			}
		case appendOf(op) != nil && op.Outcome == history.Refused && op.Code == codeSchemaViolation:
			verdict.Counts["refused"]++
			fault := v.wronglyRefused(op)
			if fault != "" {
				verdict.problem("%s was refused (%s), but %s", opName(op), op.Code, fault)
			}
		case op.Read != nil && op.Append == nil && op.Outcome == history.OK && !op.Read.Raw:
			registries := v.formsWithin(v.span(op))
			for j := range op.Read.Events {
				e := &op.Read.Events[j]
				if e.Schema > 0 {
					readWithSchema++
				}
				fault := v.misbrought(e, registries)
				if fault != "" {
					verdict.problem("%s got %s %s", opName(op), eventName(e), fault)
					break
				}
			}
		}
	}

	for i := range v.h.Deliveries {
		d := &v.h.Deliveries[i]
		if d.Event.Schema > 0 {
			readWithSchema++
		}
		registries := v.formsWithin(d.Event.Position, v.most(d.At))
		fault := v.misbrought(&d.Event, registries)
		if fault != "" {
			verdict.problem("follower %d got %s from %s at %.3fs %s", d.Follower, eventName(&d.Event), d.Node, d.At.Seconds(), fault)
		}
	}

	verdict.Detail = fmt.Sprintf("%s with a schema; %s of such types were read; %s refused", count(stamped, "event"), comma(readWithSchema), comma(int(verdict.Counts["refused"])))
}

// checkStamps checks the schemas of the events in the final log.
func (v *evidence) checkStamps(verdict *Verdict) (stamped int) {
	finalRegistry := v.defined().last().Types()
	for i := range v.log {
		e := &v.log[i]
		newest := v.defined().at(uint64(i)).Types().Newest(e.Type)
		requested := uint32(0)
		sent := v.attempts[keyOf(e)]
		if len(sent) > 0 {
			requested = sent[len(sent)-1].Schema
		}
		if e.Schema > 0 {
			stamped++
		}
		switch {
		case e.Schema == 0 && newest > 0:
			verdict.problem("%s at position %d has no schema, though its type already had schema %d", eventName(e), i+1, newest)
		case e.Schema > newest:
			verdict.problem("%s at position %d has schema %d, but the latest active schema there is %d", eventName(e), i+1, e.Schema, newest)
		case requested > 0 && e.Schema != requested:
			verdict.problem("%s at position %d has schema %d, but was sent with %d", eventName(e), i+1, e.Schema, requested)
		case e.Schema > 0:
			if err := finalRegistry.Validate(e.Type, e.Schema, e.Data); err != nil {
				verdict.problem("%s at position %d is not valid under schema %d: %v", eventName(e), i+1, e.Schema, err)
			}
		}
	}
	return stamped
}

// formsWithin returns the schema registries that were active at any position in [from, to].
func (v *evidence) formsWithin(from, to uint64) []*schema.Registry {
	d := v.defined()
	registries := []*schema.Registry{d.at(from).Types()}
	for _, c := range d.catalogs[d.upTo(from):d.upTo(max(from, to))] {
		if c.Types() != registries[len(registries)-1] {
			registries = append(registries, c.Types())
		}
	}
	return registries
}

// misbrought returns "" if got equals the stored event upcast by one of the registries, and otherwise describes the
// difference.
func (v *evidence) misbrought(got *history.Event, registries []*schema.Registry) string {
	place, ok := v.at[keyOf(got)]
	if !ok {
		return "" // other checkers report it
	}
	var newest event.Event
	for _, types := range registries {
		newest = stored(&v.log[place])
		_ = types.Upcast(&newest, 0) // an event that cannot be upcast is returned as it is
		if newest.Type == got.Type && newest.Schema == got.Schema && (got.Erased || string(newest.Data) == string(got.Data)) {
			return ""
		}
	}
	return fmt.Sprintf("as %s %d %s, though the stored event upcasts to %s %d %s", got.Type, got.Schema, got.Data, newest.Type, newest.Schema, newest.Data)
}

// wronglyRefused returns why a schema rejection was wrong, or "". The leader may validate against any schemas that were
// active between request and response.
func (v *evidence) wronglyRefused(op *history.Op) string {
	refusal := op.Refusal
	if refusal == nil || refusal.Event < 0 || refusal.Event >= len(op.Append.Events) {
		return "the response does not identify the event"
	}
	e := &op.Append.Events[refusal.Event]
	d := v.defined()
	least := v.least(op)
	most := v.most(op.End)
	newestAtStart := d.at(least).Types().Newest(e.Type)
	newestAtEnd := d.at(max(least, most)).Types().Newest(e.Type)
	if e.Schema > 0 && refusal.Schema != e.Schema {
		return fmt.Sprintf("for schema %d instead of %d, which it specifies", refusal.Schema, e.Schema)
	}
	if e.Schema == 0 && (refusal.Schema < newestAtStart || refusal.Schema > newestAtEnd) {
		return fmt.Sprintf("for schema %d, though the newest then was %d to %d", refusal.Schema, newestAtStart, newestAtEnd)
	}
	if refusal.Schema > newestAtStart && e.Schema > 0 {
		return "" // the requested schema may not have been active yet
	}

	var violation *schema.Violation
	err := d.last().Types().Validate(e.Type, refusal.Schema, e.Data)
	switch {
	case errors.As(err, &violation):
		return ""
	case err != nil:
		return err.Error()
	}
	return fmt.Sprintf("%s is valid under schema %d", e.Data, refusal.Schema)
}

// misregistered returns how the final log differs from an acknowledged schema registration, or "".
func (v *evidence) misregistered(op *history.Op) string {
	want, err := schema.Parse(op.Define.Type, op.Define.Number, op.Define.Body)
	if err != nil {
		return "the schema is invalid: " + err.Error()
	}
	for _, body := range v.defined().registered[want.Type] {
		if body.Number != want.Number {
			continue
		}
		got, err := schema.Parse(body.Type, body.Number, body.Body)
		if err != nil || string(got.Canonical()) != string(want.Canonical()) {
			return fmt.Sprintf("a different schema is stored at position %d", body.position)
		}
		return ""
	}
	return "the final log has no schema with that number"
}
