package timers

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// retryAdvice ends a rejection that may hit a redelivered request, which another key would schedule twice.
const retryAdvice = "If this repeats a request, there is nothing to do; another timer needs another key"

// checkRetry returns an error unless r repeats the request that set t, whose key it has. set is the event that created t.
func (s *Service) checkRetry(caller *access.Caller, r *Scheduled, t *work.Timer, set *event.Event) error {
	// Nodes, and workers of earlier releases, recompute a workflow's timeout on replay and rely on getting the first one back.
	isReplay := work.WakesWorkflow(&r.Append)
	isErased := t.Append == nil

	// A new token may have the name of a revoked one. Only a workflow's replay is then known to be a retry.
	isNewToken := t.ByNumber != caller.Number && !isReplay && s.hasTimeouts()
	isOthers := t.ByNumber != 0 && (t.By != caller.Name || isNewToken)
	if isErased && isOthers {
		return request.Problemf(api.CodeIDReused, "another token used this Idempotency-Key for a timer that was erased: nothing was written. %s", retryAdvice)
	}
	if !isErased && !s.sameEvents(t, r.Append.Events) {
		return request.Problemf(api.CodeIDReused, "the same Idempotency-Key has set a timer with other events, %s: nothing was written", t.ID)
	}

	moves := r.When.moves(t, set, s.Now()) && !isReplay
	isRetry := !moves && r.When.meant(t, set, s.Now())
	isRemoved := isErased && s.hasTimeouts() || t.IsWiped()
	if isRetry && isRemoved && !isReplay {
		var err error
		isRetry, err = s.matchesRemoved(t, r.Append.Events)
		if err != nil {
			return err
		}
	}

	switch {
	case isRetry:
		return nil
	case isErased && s.hasTimeouts():
		return request.Problemf(api.CodeAlreadySettled, "the timer of this Idempotency-Key was erased: nothing was written. %s", retryAdvice)
	case moves:
		return request.Problemf(api.CodeIDReused, "this Idempotency-Key belongs to timer %s, which is due at %s: nothing was written. "+
			"To reschedule, send its ID in replaces", t.ID, time.Unix(0, t.Due).UTC().Format(time.RFC3339Nano))
	}
	return request.Problemf(api.CodeAlreadySettled, "the timer of this Idempotency-Key has ended already: it was %s. %s", t.Result, retryAdvice)
}

// sameEvents reports whether sent could be a retry of the events of t, which must have an Append.
func (s *Service) sameEvents(t *work.Timer, sent []event.Event) bool {
	if !t.Outlined {
		return slices.EqualFunc(t.Append.Events, sent, s.sameWaiting)
	}
	types := s.Reads.Catalog().Types()
	return slices.EqualFunc(t.Append.Events, sent, func(a, b event.Event) bool {
		return a.Stream == b.Stream && types.Identity(a.Type) == types.Identity(b.Type)
	})
}

// matchesRemoved reports whether sent agrees with all that the log still records about the erased or wiped events of t.
func (s *Service) matchesRemoved(t *work.Timer, sent []event.Event) (bool, error) {
	if s.Reads.ClusterVersion() < event.ClusterVersionRemovedRetries {
		return false, nil
	}
	if t.Append != nil {
		return slices.EqualFunc(t.Append.Events, sent, s.sameFired), nil
	}

	v := s.Reads.View(0)
	defer v.Close()
	if t.First == 0 {
		return erasureSelects(v, t.Position+1, sent)
	}
	for i := range sent {
		fired, err := v.Stored(t.First + uint64(i))
		if err != nil {
			return false, err
		}
		if int(fired.AppendSize) != len(sent) || !s.sameFired(fired, sent[i]) {
			return false, nil
		}
	}
	return true, nil
}

// sameFired is like sameWaiting for an event that a timer has appended. If the schema versions differ, it skips only the payloads.
func (s *Service) sameFired(fired, sent event.Event) bool {
	sentSchema := cmp.Or(sent.Schema, event.BeforeSchemas)
	if cmp.Or(fired.Schema, event.BeforeSchemas) != sentSchema {
		fired.Erased = true
	}
	fired.Schema = sentSchema
	return s.sameWaiting(fired, sent)
}

// erasureSelects reports whether the erasure of the scheduled append at a position could have selected it, had it held events.
// Only an erasure of streams rules any out. The log records neither a row, nor whether a tag was extended to whole streams.
func erasureSelects(v *fsm.View, position uint64, events []event.Event) (bool, error) {
	erasedAt, _ := v.Erasures.FirstErasure(position)
	if erasedAt == 0 { // a restored log may never have had the payload
		return true, nil
	}
	record, err := v.Stored(erasedAt)
	if err != nil {
		return false, err
	}
	erasure, err := event.DecodeErasure(&record)
	if err != nil {
		return false, err
	}

	streams := removal.MergeNames(erasure.Stream, erasure.Streams)
	byStream := len(streams) > 0 || erasure.StreamPrefix != ""
	byTag := erasure.Tag != "" || len(erasure.Tags) > 0
	if byTag || !byStream {
		return true, nil
	}
	return slices.ContainsFunc(events, func(e event.Event) bool {
		hasPrefix := erasure.StreamPrefix != "" && strings.HasPrefix(e.Stream, erasure.StreamPrefix)
		return hasPrefix || slices.Contains(streams, e.Stream)
	}), nil
}
