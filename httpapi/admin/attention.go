package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/feature/work/dispatch"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/httpapi/request"
)

const (
	// attentionAge is how long the result of GET /v1/attention is cached. Every open web UI tab polls that route.
	attentionAge = 2 * time.Second
	// attentionShare extends the cache lifetime to this multiple of the last scan's duration, so that a node spends at
	// most about 5% of its time refreshing GET /v1/attention.
	attentionShare = 20
)

// attention caches the latest scan for consumer groups and projections that need manual intervention.
type attention struct {
	mu    sync.Mutex // guards the fields below; held during a scan, so concurrent requests wait for its result
	until time.Time  // when the cached result expires
	seen  uint64     // value of the change counter Node.Decisions when the cached scan began
	log   string
	found findings
}

// findings is a scan result together with the projection and group definitions from before and after the scan.
// Permissions are checked against both, because a definition may have covered more streams during the scan than it does
// now.
type findings struct {
	api.Attention
	catalogs [2]*projection.Catalog
	groups   [2]*group.Registry
}

// readAttention handles GET /v1/attention. It returns only entries for the groups and projections that the caller may
// see.
func (s *Service) readAttention(x *request.Exchange) error {
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(x.Request.Context(), request.MaxTimeout)
	defer cancel()
	all, err := s.needsAttention(ctx)
	if err != nil {
		return err
	}
	all.Entries = slices.DeleteFunc(slices.Clone(all.Entries), func(e api.AttentionEntry) bool {
		if e.Projection != "" {
			return !rows.MayRead(all.catalogs[0], x.Caller, e.Projection) || !rows.MayRead(all.catalogs[1], x.Caller, e.Projection)
		}
		isOwn := request.OwnsGroup(x.Caller, all.groups[0].Find(e.Group)) && request.OwnsGroup(x.Caller, all.groups[1].Find(e.Group))
		// The reason for parking an event may quote event data, so only callers who may list parked events see it.
		return !isOwn && !x.Caller.MayWork(e.Group) && (e.Kind == api.AttentionParked || !x.Caller.MayReadAll())
	})
	return x.AnswerJSON(http.StatusOK, &all.Attention)
}

// worst lists the entry kinds in display order, most severe first. Paused groups come last because pausing is
// deliberate.
var worst = []string{api.AttentionNoWorker, api.AttentionParked, api.AttentionStopped, api.AttentionPaused}

func (s *Service) needsAttention(ctx context.Context) (findings, error) {
	a := &s.attention
	wanted := s.Decisions.Load() // read before locking: the response need not reflect changes made while waiting for the lock
	a.mu.Lock()
	defer a.mu.Unlock()
	begun, seen := time.Now(), s.Decisions.Load()
	if begun.Before(a.until) && a.seen >= wanted && a.log == s.Reads.LogID() {
		return a.found, nil
	}
	found := findings{Attention: api.Attention{Entries: []api.AttentionEntry{}, Held: s.Reads.Groups().StoppedByRestore()}}
	found.catalogs[0], found.groups[0] = s.Reads.Catalog(), s.Reads.Groups()
	log := s.Reads.LogID()
	err := s.addGroups(ctx, &found.Attention)
	if err == nil {
		err = s.addStoppedRows(&found.Attention)
	}
	found.catalogs[1], found.groups[1] = s.Reads.Catalog(), s.Reads.Groups()
	slices.SortStableFunc(found.Entries, func(a, b api.AttentionEntry) int {
		return cmp.Compare(slices.Index(worst, a.Kind), slices.Index(worst, b.Kind))
	})
	if err == nil {
		a.until = time.Now().Add(max(attentionAge, attentionShare*time.Since(begun)))
		a.seen, a.log, a.found = seen, log, found
	}
	return found, err
}

// addGroups adds an entry for each paused or unattended consumer group with pending events, and one for each cause of
// parked events.
func (s *Service) addGroups(ctx context.Context, a *api.Attention) error {
	for after, more := "", true; more; {
		var groups []dispatch.Counted
		err := s.Turns.Run(ctx, func() (err error) {
			groups, more, err = dispatch.States(ctx, s.Reads, after, request.MaxRows, s.LogTime(), nil)
			return err
		}, func() error { return nil })
		if err != nil {
			return err
		}
		for i := range groups {
			g, err := s.groups.Describe(ctx, &groups[i])
			if err != nil {
				return err
			}
			after = g.Name
			if kind := waitingFor(&g); kind != "" {
				a.Entries = append(a.Entries, api.AttentionEntry{
					Kind: kind, Group: g.Name, Events: g.Waiting, First: g.Oldest, LastWorker: g.LastWorker,
				})
			}
			if g.Parked == 0 {
				continue
			}
			causes, err := dispatch.Causes(ctx, s.Reads, groups[i].Group)
			if err != nil {
				return err
			}
			for _, c := range causes {
				a.Entries = append(a.Entries, api.AttentionEntry{
					Kind: api.AttentionParked, Group: g.Name, Cause: c.Name, Reason: c.Reason, Events: c.Events,
					First: time.Unix(0, c.First).UTC(), Last: time.Unix(0, c.Last).UTC(), Streams: c.Streams, Holding: c.Holding,
				})
			}
		}
	}
	return nil
}

// waitingFor returns why g's pending events are not being delivered (it is paused or has no worker), or "" if neither
// applies.
func waitingFor(g *api.Group) string {
	switch {
	case g.Paused && !g.Oldest.IsZero():
		return api.AttentionPaused
	case g.Unattended:
		return api.AttentionNoWorker
	}
	return ""
}

// addStoppedRows adds an entry for each projection that has rows which stopped because an event could not be applied.
func (s *Service) addStoppedRows(a *api.Attention) error {
	catalog := s.Reads.Catalog()
	for _, name := range catalog.Names() {
		status, err := s.projections.StatusOf(catalog, name, 1)
		if err != nil {
			return err
		}
		if status.Rows == nil || status.Rows.Failed == 0 {
			continue
		}
		e := api.AttentionEntry{Kind: api.AttentionStopped, Projection: name, Rows: status.Rows}
		if len(status.Failures) > 0 {
			e.Failure = &status.Failures[0]
		}
		a.Entries = append(a.Entries, e)
	}
	return nil
}
