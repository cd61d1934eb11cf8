package appends

import (
	"context"
	"maps"

	"cairn/event"
	"cairn/httpapi/request"
)

// checkRowUnits rejects a decision from a row whose values have another unit than the client's schema versions. Current
// clients already learn that when they read the row, but earlier ones send their pins only with the append.
func checkRowUnits(ctx context.Context, x *request.Exchange, a *event.Append) error {
	for i := range a.Conditions {
		c := &a.Conditions[i]
		if c.Projection == "" {
			continue
		}
		if x.Node.Applied() < c.After { // the row comes from a node that may know a newer definition
			if err := x.Node.AwaitCurrent(ctx); err != nil {
				return err
			}
		}
		mismatch := x.Node.CheckRowUnits(c.Projection, versionsUsed(x, a))
		if mismatch == nil || x.Node.Reads.Catalog().RedefinedAfter(c.Projection, c.After) {
			continue // after a redefinition, the condition itself fails
		}
		// An earlier attempt may have committed before the unit changed. An append with a stored ID writes nothing.
		if known, err := hasStoredID(x, a); known || err != nil {
			return err
		}
		return mismatch
	}
	return nil
}

// versionsUsed returns the client's pins, and the versions in which it appends the types that it does not pin.
func versionsUsed(x *request.Exchange, a *event.Append) request.SchemaNumbers {
	types := x.Node.Reads.Catalog().Types()
	if !types.Any() {
		return nil
	}
	versions := request.SchemaNumbers{}
	maps.Copy(versions, x.Schemas)
	for i := range a.Events {
		e := &a.Events[i]
		if _, isPinned := types.PinOf(versions, e.Type); isPinned {
			continue
		}
		if types.Registration(e.Type, e.Schema) != nil {
			versions[e.Type] = e.Schema
		} else if version := types.Default(e.Type); version.Type == e.Type && !types.IsNew(e.Type) {
			versions[e.Type] = version.Number
		}
	}
	return versions
}
