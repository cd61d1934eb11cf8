package appends

import (
	"context"
	"slices"

	"cairn/event"
	"cairn/event/cloudevent"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// restoreOriginals handles events that a client read as CloudEvents and sent back to the same stream. It replaces each
// with the stored original, so that it is recognized as a duplicate. If the client modified the event, only the ID is
// restored.
func restoreOriginals(x *request.Exchange, ctx context.Context, events []event.Event) error {
	var v *fsm.View
	for i := range events {
		e := &events[i]
		source, id, ok := cloudevent.Origin(e)
		if ok && e.Erased { // an erased event stores neither data nor CloudEvents attributes
			e.Meta = nil
		}
		if !ok || source != cloudevent.Source(e.Stream) {
			continue
		}
		if v == nil {
			if err := x.Node.AwaitCurrent(ctx); err != nil {
				return err
			}
			v = x.Node.Reads.View(0)
			defer v.Close()
		}
		stored, err := v.EventByID(e.Stream, id)
		if request.IsNotFound(err) {
			continue // the event originated in another event store
		}
		if err != nil {
			return err
		}
		if _, _, ok := cloudevent.Origin(&stored); ok { // the stored event is itself a CloudEvent, with a different source
			continue
		}
		roundTripped, err := cloudevent.Decode(cloudevent.Append(nil, &stored, false))
		if err != nil {
			return err
		}
		roundTripped.Stream = e.Stream
		if cloudevent.SpellAs(&roundTripped, e) && event.SameContent(&roundTripped, e) {
			*e = stored
		}
		e.ID = stored.ID
		e.IDChosen = true
	}
	return nil
}

// A retried CloudEvent may use a different content mode than the first attempt, which changes its encoding: binary mode
// headers are untyped and always include a time zone and a media type, which JSON may omit. If an append is rejected,
// its IDs already exist, and its CloudEvents are equivalent to the stored ones, the server proposes it again in the
// stored encoding. The state machine then recognizes it as a duplicate.

// useStoredForm rewrites the CloudEvents of the rejected append a to match the stored events with the same IDs, if they
// are equivalent. It reports whether a should be proposed again.
func useStoredForm(x *request.Exchange, ctx context.Context, a *event.Append, refusal *event.Outcome) (bool, error) {
	if _, _, ok := cloudevent.Origin(&a.Events[0]); !ok {
		return false, nil
	}
	if err := x.Node.Reads.WaitPosition(ctx, refusal.AsOf()); err != nil {
		return false, err
	}

	v := x.Node.Reads.View(0).WithDeleted()
	defer v.Close()
	events, _ := a.SplitTimers()
	found, err := v.Reused(a, x.Node.Reads.ClusterVersion())
	if err != nil {
		return false, err
	}
	if len(found) != len(events) || slices.ContainsFunc(found, func(id event.IDAt) bool { return id.Position == 0 }) {
		return false, nil
	}

	for i := range events {
		stored, err := v.Event(found[i].Position)
		if err != nil {
			return false, err
		}
		if !cloudevent.SpellAs(&stored, &events[i]) {
			return false, nil
		}
	}
	return true, nil
}
