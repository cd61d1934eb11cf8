package rows

import (
	"context"
	"errors"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
)

// Effect is what an event did to a row.
type Effect struct {
	Projection, Key string
	Before          []byte // JSON state before the event; nil if the row did not exist
	After           []byte // JSON state after the event; nil if the row does not exist
	Failed          string // why applying the event failed; Key is empty if no row key could be computed
}

// Effects is one page of what an event did to rows.
type Effects struct {
	List     []Effect
	Building []string // readable projections that are still being built for the first time
	Next     int      // EffectsQuery.From for the next page; 0 on the last page
}

// EffectsQuery selects the projections and the page for Reader.Effects.
type EffectsQuery struct {
	May   func(projection string) bool      // reports whether the caller may read rows of a projection
	Hides func(projection, key string) bool // reports whether a row must be omitted; may be nil
	From  int                               // Effects.Next of the previous page; 0 for the first page
	Bytes int                               // limit on the total size of the states; at least one effect is returned
}

// maxEffects is the maximum number of rows examined for one page.
const maxEffects = 1000

// Effects returns how the event at position changed the rows of the active projections, ordered by projection name.
func (rd *Reader) Effects(ctx context.Context, position uint64, q EffectsQuery) (Effects, error) {
	var found Effects
	search := effectSearch{EffectsQuery: q, position: position, due: fsm.PageEnd(ctx)}
	for _, name := range rd.m.Catalog().Names() {
		if !q.May(name) {
			continue
		}
		var attempt effectSearch // readRows may discard an attempt, which must then not advance the search
		list, err := readRows(ctx, rd, name, rowScope{}, Moment{}, position, func(r *generationReader) ([]Effect, error) {
			attempt = search
			return attempt.of(ctx, r)
		})
		if err == nil {
			search = attempt
		}

		var building *BuildingError
		switch {
		case errors.As(err, &building):
			_, next := rd.m.Catalog().Find(name)
			if next != nil {
				found.Building = append(found.Building, name)
			}
		case err != nil && !errors.Is(err, ErrNoProjection):
			return Effects{}, err
		}
		found.List = append(found.List, list...)
		if search.full {
			found.Next = search.seen
			break
		}
	}
	return found, nil
}

// effectSearch is a search for the effects of one event.
type effectSearch struct {
	EffectsQuery
	position uint64
	seen     int // rows visited, including skipped ones
	size     int
	due      func() bool // reports whether the page's time budget is spent (fsm.PageEnd)
	full     bool
}

// of returns the effects on the rows of one generation.
func (s *effectSearch) of(ctx context.Context, r *generationReader) (list []Effect, err error) {
	e, err := r.view.Event(s.position)
	if err != nil {
		return nil, err
	}
	removed := e.Erased || r.view.Deletions.Deleted(s.position)
	if removed || event.IsSystem(e.Stream) || !r.gen.Matches(&e) {
		return nil, nil
	}

	failure, err := r.unkeyedFailure(&e)
	if err != nil {
		return nil, err
	}
	if failure != "" { // an event can affect several rows, so report this failure and continue with the others
		s.seen++
		if s.seen > s.From {
			list = append(list, Effect{Projection: r.gen.Name, Failed: failure})
		}
	}

	for _, key := range r.catalog.KeysOf(r.gen, &e) {
		if s.Hides != nil && s.Hides(r.gen.Name, key) {
			continue
		}
		if s.seen < s.From {
			s.seen++
			continue
		}
		s.full = s.seen-s.From == maxEffects || s.seen > s.From && s.due()
		if s.full {
			return list, nil
		}

		effect, err := r.effect(ctx, key, &e)
		if err != nil {
			return nil, err
		}
		size := len(effect.Before) + len(effect.After)
		s.full = s.size > 0 && s.size+size > s.Bytes
		if s.full {
			return list, nil
		}
		s.seen++
		s.size += size
		if effect.After != nil || effect.Before != nil || effect.Failed != "" {
			list = append(list, effect)
		}
	}
	return list, nil
}

// unkeyedFailure returns the recorded error if e failed without being assigned to a row, or "".
func (r *generationReader) unkeyedFailure(e *event.Event) (reason string, err error) {
	f, err := r.stored.FailureAt(e.Position)
	if f == nil || f.Key != "" {
		return "", err
	}
	return f.Reason, err
}

// effect returns what an event did to a row. If it did nothing, Before and After are both nil.
func (r *generationReader) effect(ctx context.Context, key string, e *event.Event) (Effect, error) {
	effect := Effect{Projection: r.gen.Name, Key: key}
	current, err := r.find(key)
	if err != nil || newest(&current.Row) == 0 {
		return effect, err
	}
	row, _, err := r.rowAt(ctx, key, current.Row, e.Position-1)
	if err != nil || row.Failed != nil {
		return effect, err
	}

	before := slices.Clone(row.State)
	open := fold.Open(key, row)
	changed, err := r.fold(&open, e)
	row = open.Row()
	if err != nil || !changed && row.Failed == nil {
		return effect, err
	}
	effect.Before = before
	effect.After = row.State
	if row.Failed != nil {
		effect.Failed = row.Failed.Reason
	}
	return effect, nil
}
