package work

import (
	"cmp"
	"errors"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/internal/idempotency"
	eventlog "cairn/log"
)

// Timer IDs are unique in the cluster, but teams choose their idempotency keys independently. The first timer with the
// key k has the ID k/0. A caller that may not append to that timer's streams gets k/1, and so on. The choice depends on
// permissions rather than identity, so retries survive token rotation, and one token can cancel another's timer by key.

// IsForeign reports whether t appends to a stream that mayAppend rejects. An erased timer is never foreign, because
// its streams are unknown and a retry must not store the erased data again.
func (t *Timer) IsForeign(mayAppend func(stream string) bool) bool {
	return t.Append != nil && slices.ContainsFunc(t.Append.Events, func(e event.Event) bool { return !mayAppend(e.Stream) })
}

// TimerID returns the ID of a caller's timer with an idempotency key or, if none exists, the next unused ID.
func TimerID(m fsm.Reader, key string, mayAppend func(stream string) bool) (id string, exists bool, err error) {
	erased := "" // ID of an erased timer, whose owner is unknown; returned only if no later timer belongs to the caller
	for n := 0; ; n++ {
		id = idempotency.ID(key, n)
		switch t, err := TimerByID(m, id); {
		case errors.Is(err, eventlog.ErrNotFound):
			return cmp.Or(erased, id), erased != "", nil
		case err != nil:
			return "", false, err
		case t.Append == nil:
			erased = cmp.Or(erased, id)
		case !t.IsForeign(mayAppend):
			return id, true, nil
		}
	}
}
