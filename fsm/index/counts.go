package index

import (
	"fmt"
	"slices"
	"strings"

	"cairn/event"
)

// MaxPrefixed is the maximum number of streams or categories that a stream prefix may match in Counts.
const MaxPrefixed = 10_000

// ErrManyNames means that a prefix matches more than MaxPrefixed streams or categories.
var ErrManyNames = fmt.Errorf("more than %d streams have this prefix: give a longer one, or a category", MaxPrefixed)

// Counts returns, for each of the ascending positions, the number of events up to that position that match f. It
// ignores the filter's time range. It reads no events, and for a filter on a single index term reads at most one
// posting block per position.
func (v *View) Counts(f *event.Filter, positions []uint64) ([]uint64, error) {
	counts := make([]uint64, len(positions))
	f = withQueryPrefix(f)
	if v.err != nil || contradicts(f) {
		return counts, v.err
	}

	p := &plan{v: v}
	defer p.close()
	sets, err := p.exact(f)
	if err != nil {
		return nil, err
	}
	if len(sets) == 0 {
		for i, at := range positions {
			counts[i] = min(at, v.at) - v.hidden.Through(min(at, v.at))
		}
		return counts, nil
	}

	single, ok := sets[0].source.(countable)
	if ok && len(sets) == 1 {
		for i, at := range positions {
			counts[i] = single.countLE(min(at, v.at))
		}
		if v.hidden != nil {
			hidden := v.newHiddenCounter(single)
			for i, at := range positions {
				counts[i] -= hidden.countThrough(min(at, v.at))
			}
		}
		return counts, p.err
	}

	// The other sets have no stored counts, so their members are counted one by one.
	it := p.iter(intersection(sets).source, 0)
	var n uint64
	next, ok := it.Next()
	for i, at := range positions {
		for ; ok && next <= at; next, ok = it.Next() {
			n++
		}
		counts[i] = n
	}
	return counts, it.Err()
}

// countable is a set of positions that can count its members ≤ p without iterating.
type countable interface {
	source
	countLE(p uint64) uint64
}

// exact returns position sets whose intersection is exactly the events that match f. An empty result means that f
// matches all events.
func (p *plan) exact(f *event.Filter) (sets []part, err error) {
	items := f.Query.Items
	onlyTypes := len(items) == 1 && len(items[0].Types) > 0 && len(items[0].Tags) == 0 && !f.Query.NamesStreams()
	switch {
	case onlyTypes: // an event has one type, so the sets of distinct types are disjoint
		types := slices.Sorted(slices.Values(items[0].Types))
		sets = append(sets, p.apart(kindType, slices.Compact(types)))
	case !f.Query.IsZero():
		matches, _ := p.query(f.Query)
		sets = append(sets, matches)
	}

	switch {
	case f.Stream != "":
		sets = append(sets, p.term(kindStream, f.Stream))
	case f.StreamPrefix != "":
		prefixed, err := p.prefixed(f.StreamPrefix)
		if err != nil {
			return nil, err
		}
		sets = append(sets, prefixed)
	}
	if f.Category != "" && f.Stream == "" {
		sets = append(sets, p.term(kindCategory, f.Category))
	}

	for i, text := range f.Attributes() {
		if *text != "" {
			sets = append(sets, p.term(kind(event.Attributes[i].Term), *text))
		}
	}
	return sets, nil
}

// prefixed returns the events of the streams whose names have a prefix.
func (p *plan) prefixed(prefix string) (part, error) {
	category, rest, hasDash := strings.Cut(prefix, "-")
	if hasDash && rest == "" {
		return p.dashed(category), nil
	}
	termKind := kindStream
	if !hasDash {
		termKind = kindCategory // matching categories selects the same streams with fewer lookups
	}
	var names []string
	err := p.v.eachName(termKind, prefix, "", MaxPrefixed+1, func(name string, _ *head) (bool, error) {
		names = append(names, name)
		return true, nil
	})
	if err == nil && len(names) > MaxPrefixed {
		err = ErrManyNames
	}
	return p.apart(termKind, names), err
}

// apart returns the union of index terms whose postings are disjoint, so their counts can be summed.
func (p *plan) apart(k kind, texts []string) part {
	var sets []countable
	var parts []part
	for _, text := range texts {
		term := p.term(k, text)
		if term.count > 0 {
			parts = append(parts, term)
			sets = append(sets, term.source.(countable))
		}
	}
	all := union(parts)
	return part{sum{all.source, sets}, all.count}
}

// sum is a union of disjoint position sets.
type sum struct {
	source
	sets []countable
}

func (s sum) countLE(p uint64) (n uint64) {
	for _, set := range s.sets {
		n += set.countLE(p)
	}
	return n
}

// without is the set difference of all and others. others must be a subset of all.
type without struct{ all, others countable }

func (s without) seek(k uint64) (uint64, bool) {
	for {
		key, ok := s.all.seek(k)
		if !ok {
			return 0, false
		}
		if other, found := s.others.seek(key); !found || other != key {
			return key, true
		}
		k = key + 1
	}
}

func (s without) countLE(p uint64) uint64 { return s.all.countLE(p) - s.others.countLE(p) }

func (nothing) countLE(uint64) uint64 { return 0 }

func (s userEvents) countLE(p uint64) uint64 { return p - s.system.(countable).countLE(p) }
