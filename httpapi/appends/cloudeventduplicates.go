package appends

import (
	"context"
	"slices"

	"cairn/event"
	"cairn/event/cloudevent"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// A client may read events as CloudEvents and send them back to the same stream. restoreOriginals changes
// such CloudEvents into the original events again, so that they are recognised as duplicates. If
// one was changed since it was read, only its id is restored.
func restoreOriginals(x *request.Exchange, ctx context.Context, events []event.Event) error {
	var v *fsm.View
	for i := range events {
		e := &events[i]
		source, id, ok := cloudevent.Origin(e)
		if ok && e.Erased { // like the data, its attributes are not kept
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
			continue // it comes from another store
		}
		if err != nil {
			return err
		}
		if _, _, came := cloudevent.Origin(&stored); came { // its source is another one
			continue
		}
		read, err := cloudevent.Decode(cloudevent.Append(nil, &stored, false))
		if err != nil {
			return err
		}
		read.Stream = e.Stream
		if cloudevent.SpellAs(&read, e) && event.SameContent(&read, e) {
			*e = stored
		}
		e.ID, e.IDChosen = stored.ID, true
	}
	return nil
}

// A retry of a CloudEvent may use another mode than the first attempt, and then it looks different:
// headers have no types, and always have a time zone and a media type, which JSON may leave out. So if
// an append is refused and its ids exist already, and its CloudEvents mean the same as the stored
// ones, it is proposed again exactly as they are stored. Then it is recognised as a duplicate.

// useStoredForm makes the events of a, which was refused for its ids or conditions, equal to the stored
// events with these ids, if they mean the same. It reports whether a should be proposed again.
func useStoredForm(x *request.Exchange, ctx context.Context, a *event.Append, refusal *event.Outcome) (bool, error) {
	if _, _, ok := cloudevent.Origin(&a.Events[0]); !ok {
		return false, nil
	}
	if err := x.Node.Reads.WaitPosition(ctx, refusal.AsOf()); err != nil {
		return false, err
	}
	v := x.Node.Reads.View(0).WithDeleted()
	defer v.Close()
	found, err := v.Reused(a, x.Node.Machine.ClusterVersion())
	if err != nil || len(found) != len(a.Events) || slices.ContainsFunc(found, func(id event.IDAt) bool { return id.Position == 0 }) {
		return false, err
	}
	for i := range a.Events {
		stored, err := v.Event(found[i].Position)
		if err != nil || !cloudevent.SpellAs(&stored, &a.Events[i]) {
			return false, err
		}
	}
	return true, nil
}
