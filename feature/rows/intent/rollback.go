package intent

import (
	"encoding/json/jsontext"
	"errors"
	"maps"
	"slices"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Earlier rules ignore an event type that was introduced after them, and do not know the values that a later schema has added
// to an enum. This file finds the types for which a rollback to such rules would change what their guards see.

// Rollback describes a generation that restores earlier rules. It lists only types that change a part of the row on which one
// of the restored guards depends.
type Rollback struct {
	ReplacedPosition uint64   // where the successor of the earlier rules was last submitted
	Forgotten        []string // types that only the live rules apply
	Reverted         []string // types for which other rules, written for an earlier schema version, replace the live ones

	catalog     *projection.Catalog
	next        *projection.Generation
	guardedData map[string][]string // for the earlier name of each reverted type, the data fields on which the guards depend
}

// RollbackTo returns the zero value unless next restores earlier rules.
func RollbackTo(c *projection.Catalog, next *projection.Generation) (r Rollback) {
	live, _ := c.Find(next.Name)
	retired := c.Retired(next.Definition(), false /* withNewest */)
	if live == nil || len(retired) == 0 {
		return r
	}
	r.ReplacedPosition = retired[0].ReplacedPosition
	r.catalog, r.next = c, next
	r.guardedData = map[string][]string{}
	var guarded projection.StateFields
	guarded.AddGuarded(next.Projection)
	for _, typ := range live.RuleTypes() {
		if !live.MayMatchType(typ) || !isChangedBy(&guarded, live.ExpressionsOf(typ), live.Definition().When[typ]) {
			continue
		}
		isEdited := !isSameExpression(live.Definition().When[typ], next.Definition().When[next.Listed(typ)])
		folds, _ := next.Concerns(typ)
		switch {
		case !next.MayMatchType(typ) || !folds:
			r.Forgotten = append(r.Forgotten, typ)
		case isEdited && c.Coming().Precedes(next.Receives(typ), live.Receives(typ)):
			r.Reverted = append(r.Reverted, typ)
			r.guardedData[next.Receives(typ).Type] = dataInputs(&guarded, next.ExpressionsOf(typ))
		}
	}
	return r
}

// UnknownText returns a field of the stored event e on which a guard depends, and that holds a text which the restored schema
// version forbids, or "". Numbers do not count, because rules compute with them instead of listing them.
func (r *Rollback) UnknownText(e *event.Event) (field string) {
	types := r.catalog.Coming()
	pin := r.next.Receives(e.Type)
	isLater := types.Precedes(pin, schema.Version{Type: e.Type, Number: e.Schema})
	if !isLater || pin.Number == 0 || e.Erased || e.ContentType != "" {
		return ""
	}
	received, err := r.catalog.Upcast(r.next, e)
	if err != nil {
		return "" // the event stops its row, which other checks report
	}
	violation, ok := errors.AsType[*schema.Violation](types.Validate(pin.Type, pin.Number, received.Data))
	data, err := expr.Parse(received.Data)
	if !ok || err != nil {
		return ""
	}
	for _, v := range violation.Errors {
		path := slices.Collect(jsontext.Pointer(v.Path).Tokens())
		if len(path) > 0 && slices.Contains(r.guardedData[pin.Type], path[0]) && isText(data, path) {
			return path[0]
		}
	}
	return ""
}

// isText reports whether a path of member names leads to a string.
func isText(value expr.Value, path []string) bool {
	for _, name := range path {
		member, isPresent := value.Member(name)
		if !isPresent {
			return false
		}
		value = member
	}
	return value.Kind() == expr.String
}

// isChangedBy reports whether rules may change one of the fields. patch is the source of r.When.
func isChangedBy(f *projection.StateFields, r projection.Expressions, patch string) bool {
	switch {
	case f.IsEmpty():
		return false
	case r.Ends != nil:
		return true
	case r.When == nil || isSameExpression(patch, "{}"):
		return false
	}
	for _, entry := range r.When.Fields() {
		if f.Has(entry.Name) {
			return true
		}
	}
	return r.When.Fields() == nil
}

// dataInputs returns the fields of event data that rules name in order to change one of f.
func dataInputs(f *projection.StateFields, r projection.Expressions) []string {
	names := map[string]bool{}
	if r.Ends != nil {
		r.Ends.AddReads(names, "event", "data")
	}
	if r.When != nil && r.When.Fields() == nil {
		r.When.AddReads(names, "event", "data")
	} else if r.When != nil {
		for _, entry := range r.When.Fields() {
			if f.Has(entry.Name) {
				entry.AddReads(names, "event", "data")
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}
