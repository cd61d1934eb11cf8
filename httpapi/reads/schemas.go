package reads

import (
	"cmp"

	"cairn/event"
	"cairn/fsm/access"
)

// A schema registered during a subscription may rename an event type. Subscribers to the old name must then also
// receive events with the new name. The hub therefore wakes all subscribers on a schema event, and each continues after
// that event with an updated filter.

// refreshSchemas loads the current schemas for event conversion. If they have changed, it updates the filter to cover
// renamed types.
func (f *subscriber) refreshSchemas() (err error) {
	f.s.Readers.Add(access.Of(f.ctx), f.query, f.options)
	if f.form, err = f.s.Converter(f.ctx, f.options); err != nil || f.form.Types == f.names {
		return err
	}
	f.names = f.form.Types
	f.span.filter.Query = f.form.Widen(f.query)
	if f.sub != nil {
		after := f.s.hub.Position(f.sub)
		f.s.hub.Unsubscribe(f.sub)
		f.sub = f.s.hub.Subscribe(f.span.filter, f.from, after)
	}
	return nil
}

// checkNext returns an error if the subscription's first event cannot be converted to the client's schema version.
// Checking before the response starts lets clients that ignore in-stream problems see the error as an HTTP status when
// they reconnect.
func (f *subscriber) checkNext() error {
	if err := f.refreshSchemas(); err != nil || !f.form.Stops {
		return err
	}
	next := f.span
	next.at = f.s.Applied()
	var beyond error
	_, err := next.step(f.s.Reads, func(e *event.Event) stepAction {
		if e.Version < f.from {
			return goOn
		}
		_, beyond = f.form.Convert(e)
		return stopAfter
	})
	return cmp.Or(err, beyond)
}
