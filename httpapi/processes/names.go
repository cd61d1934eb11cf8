package processes

import (
	"context"
	"errors"

	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

func (l *nodeLog) Named(ctx context.Context, position uint64, name string) (*event.Event, error) {
	var pins request.SchemaNumbers // any other pin would select another name of the type
	if r := l.form.Types.Registration(name, l.x.Schemas[name]); r != nil && r.Renamed == "" {
		pins = request.SchemaNumbers{name: r.Number}
	}
	form, err := l.Converter(ctx, request.ReadOptions{Schemas: pins})
	if err != nil {
		return nil, err
	}
	form.Know([]string{name})
	log := l.workflows.Open(l.Group, &form)
	e, err := log.At(position)
	switch {
	case errors.As(err, new(*schema.BeyondError)):
		return nil, nil
	case err != nil:
		return nil, err
	case e.UpcastError != "" || e.Erased:
		return nil, nil
	case e.ContentType != "": // binary data is the same under every name
		e.Type = name
	}
	return &e, l.Hold(e.JSONSize())
}

// keyNames returns, for each name that a rename introduced, the earlier name from which workers derive a step's idempotency key.
//
// It omits renames from before event.ClusterVersionSteps. Workers have already derived keys from those new names, so following them would
// change the keys of unfinished steps during an upgrade.
func keyNames(types *schema.Registry) map[string]string {
	keys := map[string]string{}
	for _, names := range types.Aliases() {
		source := names[0]
		for _, name := range names[1:] {
			if types.Renaming(name).Version < event.ClusterVersionSteps {
				source = name
			} else {
				keys[name] = source
			}
		}
	}
	return keys
}
