package removal

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/removed"
)

// CountingTime limits how long a request spends counting expired streams, and how long it searches for projections that
// prevent disk space from being reclaimed.
const CountingTime = 3 * time.Second

// ExpiryRule returns the API representation of rule, with the number of streams that are due for deletion. Counting
// stops after patience.
func (remover *Remover) ExpiryRule(ctx context.Context, rule removed.ExpiryRule, patience time.Duration) (api.ExpiryRule, error) {
	search := NewExpirySearch(remover.Reads, rule)
	now := cmp.Or(remover.Now(), remover.LogTime())
	if rule.Set > 0 {
		now = remover.Reads.Expiry().SteadyTimeNow(now) // use the same clock as the leader does when it expires streams
	}
	found, err := search.CountExpiring(ctx, now, patience)
	answer := api.ExpiryRule{
		Category: rule.Category, After: event.FormatExpiry(rule.After), By: remover.Reads.Access().Name(rule.ByNumber),
		Streams: found.Streams, More: found.More,
	}
	if rule.Set > 0 {
		answer.Set = time.Unix(0, rule.Set).UTC()
	} else {
		answer.Retained = retainedByExpiry(remover.Reads.Catalog(), rule.Category)
	}
	for _, reason := range slices.Sorted(maps.Keys(found.Waits)) {
		answer.Waiting = append(answer.Waiting, api.ExpiryWaiting{Group: reason, Streams: found.Waits[reason]})
	}
	return answer, err
}

// HeldSpace returns the projections that prevent payloads of deleted events from being reclaimed. It returns a partial
// result after CountingTime.
func (remover *Remover) HeldSpace(ctx context.Context) ([]api.ExpirySpace, error) {
	hurried, cancel := context.WithTimeout(ctx, CountingTime)
	defer cancel()
	_, applied := remover.Reads.Applied()
	found, err := FindPermitCandidates(hurried, remover.Reads, 0, applied, CountingTime)
	if err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
		return nil, err
	}
	all := []api.ExpirySpace{}
	for _, name := range slices.Sorted(maps.Keys(found.BlockedByProjection)) {
		all = append(all, api.ExpirySpace{Projection: name, Deletions: found.BlockedByProjection[name], Reason: found.Reasons[name]})
	}
	return all, nil
}
