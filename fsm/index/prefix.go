package index

import (
	"strings"

	"cairn/event"
)

// The index has no term for a stream prefix. A prefix without a '-' selects whole categories, so its events are the
// union of their posting lists. That takes a few lookups for a tenant's prefix, however many streams the tenant has.
// Any other prefix is the union of its streams.

// namesTogether limits how many posting lists of one prefix are open at a time.
const namesTogether = 256

// namesUnder returns the first namesTogether names that have a prefix and are greater than after. It may omit those
// without events after p.low.
func (p *plan) namesUnder(k kind, prefix, after string) (names []string) {
	v := p.v
	var err error
	if p.low >= v.committed.base {
		names = v.addedNames(k, prefix, firstName(prefix, after), namesTogether)
		names = names[:min(len(names), namesTogether)]
		err = v.step(blockSteps * len(names))
	} else {
		err = v.eachName(k, prefix, after, namesTogether, func(name string, stored *head) (bool, error) {
			needed := stored == nil || stored.last > p.low
			if needed {
				names = append(names, name)
			}
			return needed, v.step(blockSteps)
		})
	}
	if p.err == nil {
		p.err = err
	}
	return names
}

// anyOf returns the union of the index terms of one kind.
func (p *plan) anyOf(k kind, names []string) part {
	var parts []part
	for _, name := range names {
		parts = append(parts, p.term(k, name))
	}
	return union(parts)
}

// subset returns some of the events that q matches, for a forward read. If next is not empty, another plan returns more
// of them with after set to next. Only a stream prefix divides a query into several subsets, which bounds its memory.
func (p *plan) subset(q event.Query, after string) (matches part, next string) {
	matches, _ = p.query(q)
	if q.StreamPrefix == "" || matches.count == 0 {
		return matches, ""
	}
	category, rest, hasDash := strings.Cut(q.StreamPrefix, "-")
	if hasDash && rest == "" {
		return intersection([]part{matches, p.dashed(category)}), ""
	}
	termKind := kindCategory
	if hasDash {
		termKind = kindStream
	}
	names := p.namesUnder(termKind, q.StreamPrefix, after)
	if len(names) == namesTogether {
		next = names[len(names)-1]
	}
	return intersection([]part{matches, p.anyOf(termKind, names)}), next
}

// dashed returns the events with the stream prefix "category-": the whole category, except the stream called "category".
func (p *plan) dashed(category string) part {
	all := p.term(kindCategory, category)
	undashed := p.term(kindStream, category)
	return part{without{all.source.(countable), undashed.source.(countable)}, all.count}
}

// withQueryPrefix returns a filter like f whose StreamPrefix also implies that of its query, unless the two contradict
// each other.
func withQueryPrefix(f *event.Filter) *event.Filter {
	if f.Query.StreamPrefix == "" || !strings.HasPrefix(f.Query.StreamPrefix, f.StreamPrefix) {
		return f
	}
	narrowed := *f
	narrowed.StreamPrefix = f.Query.StreamPrefix
	return &narrowed
}
