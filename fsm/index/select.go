package index

import (
	"cmp"
	"slices"
	"strings"

	"cairn/event"
)

// plan compiles queries and filters into position sets (sources), and owns the posting lists that they read.
//
// For example, a query item with types A and B and tag t becomes intersection(t, union(A, B)). A backward plan works on
// the complements (^) of positions, so that its sources also ascend.
type plan struct {
	v        *View
	low      uint64 // the caller does not need positions ≤ low
	backward bool
	lists    []*list
	err      error
}

// part is a set of positions with its estimated size.
type part struct {
	source
	count uint64
}

func (p *plan) term(k kind, text string) part {
	l := p.v.list(k, text, p.low, &p.err)
	n := l.total()
	if n == 0 {
		return part{source: nothing{}}
	}
	p.lists = append(p.lists, l)
	if p.backward {
		return part{backward{l}, n}
	}
	return part{forward{l}, n}
}

// query returns the events that a query matches, ignoring its stream prefix; all is true if these are all events except
// those of '$' streams.
func (p *plan) query(q event.Query) (matches part, all bool) {
	sets := p.named(q)
	all = len(q.Items) == 0
	for _, it := range q.Items {
		all = all || len(it.Types) == 0 && len(it.Tags) == 0
	}
	if all && len(sets) == 0 {
		return p.userEvents(), true
	}
	if !all {
		var items []part
		for _, it := range q.Items {
			items = append(items, p.item(it))
		}
		sets = append(sets, union(items))
	}
	return intersection(sets), false
}

// named returns the position sets for the query's category and streams. They never include system events.
func (p *plan) named(q event.Query) (sets []part) {
	if q.Category != "" {
		sets = append(sets, p.term(kindCategory, q.Category))
	}
	if len(q.Streams) > 0 {
		sets = append(sets, p.anyOf(kindStream, q.Streams))
	}
	return sets
}

// item returns the events that match a query item, which must specify at least one type or tag.
func (p *plan) item(it event.QueryItem) part {
	var parts []part
	for _, tag := range it.Tags {
		tagged := p.term(kindTag, tag)
		if tagged.count == 0 {
			return tagged
		}
		parts = append(parts, tagged)
	}
	if len(it.Types) > 0 {
		parts = append(parts, p.anyOf(kindType, it.Types))
	}
	return intersection(parts)
}

// userEvents returns every event except those of '$' streams.
func (p *plan) userEvents() part {
	s := userEvents{system: p.term(kindSystem, "").source, first: 1, last: p.v.at}
	if p.backward {
		s.first, s.last = ^p.v.at, ^(p.low + 1)
	}
	return part{s, p.v.at}
}

func union(parts []part) part {
	var sources []source
	var count uint64
	for _, m := range parts {
		if m.count > 0 {
			sources = append(sources, m.source)
			count += m.count
		}
	}
	if count == 0 {
		return part{source: nothing{}}
	}
	return part{newEither(sources), count}
}

// intersection intersects the parts, smallest first, so that the larger ones are only probed at its positions.
func intersection(parts []part) part {
	slices.SortStableFunc(parts, compareCounts)
	if len(parts) == 1 || parts[0].count == 0 {
		return parts[0]
	}
	var s both
	for _, m := range parts {
		s = append(s, m.source)
	}
	return part{s, parts[0].count}
}

func compareCounts(a, b part) int { return cmp.Compare(a.count, b.count) }

// filter returns a superset of the positions that match f, ignoring its time range. exact reports that there are no
// false positives. ok is false if no index term narrows the filter.
func (p *plan) filter(f *event.Filter) (candidates part, exact, ok bool) {
	f = withQueryPrefix(f)
	if contradicts(f) {
		return part{source: nothing{}}, true, true
	}
	exact = true
	var parts []part
	var users []part // sets that only exclude system events and so are not selective
	if !f.Query.IsZero() {
		if matches, all := p.query(f.Query); all {
			users = append(users, matches)
		} else {
			parts = append(parts, matches)
		}
	}

	category := f.Category
	prefixHasCategory := strings.Contains(f.StreamPrefix, "-")
	switch {
	case f.Stream != "":
		parts = append(parts, p.term(kindStream, f.Stream))
		category = "" // contradicts already checked the category and prefix against the stream
	case prefixHasCategory:
		category = event.Category(f.StreamPrefix)
		exact = false
	case category == "" && f.StreamPrefix != "":
		categories := p.namesUnder(kindCategory, f.StreamPrefix, "")
		exact = len(categories) < namesTogether
		if exact {
			parts = append(parts, p.anyOf(kindCategory, categories))
		}
	}
	if category != "" {
		parts = append(parts, p.term(kindCategory, category))
	}
	for i, text := range f.Attributes() {
		if *text != "" {
			parts = append(parts, p.term(kind(event.Attributes[i].Term), *text))
		}
	}

	if len(parts) == 0 {
		return part{source: nothing{}}, false, false
	}
	parts, dropped := p.worthwhile(parts)
	return intersection(append(parts, users...)), exact && !dropped, true
}

// worthwhile drops the parts of an intersection that are much larger than the smallest. Probing them would read one
// posting block per candidate. Reading the event costs no more, and matching events are read anyway.
func (p *plan) worthwhile(parts []part) (kept []part, dropped bool) {
	least := slices.MinFunc(parts, compareCounts).count
	for _, m := range parts {
		if m.count/p.v.index.limits.block <= least {
			kept = append(kept, m)
		}
	}
	return kept, len(kept) < len(parts)
}

// contradicts reports whether no stream name can satisfy a result of withQueryPrefix.
func contradicts(f *event.Filter) bool {
	if !strings.HasPrefix(f.StreamPrefix, f.Query.StreamPrefix) {
		return true
	}
	if f.Stream != "" {
		return !strings.HasPrefix(f.Stream, f.StreamPrefix) ||
			f.Category != "" && event.Category(f.Stream) != f.Category
	}
	if f.Category == "" || f.StreamPrefix == "" {
		return false
	}
	if strings.Contains(f.StreamPrefix, "-") {
		return event.Category(f.StreamPrefix) != f.Category
	}
	return !strings.HasPrefix(f.Category, f.StreamPrefix)
}

// iter returns an iterator over s that starts just past position bound in the plan's direction. If bound is 0, it
// starts at the first position, or at the last when reading backward.
func (p *plan) iter(s source, bound uint64) Iter {
	c := &cursor{src: s, backward: p.backward, err: &p.err, lists: p.lists, hidden: p.v.hidden}
	switch {
	case !p.backward:
		c.next = min(bound, p.v.at) + 1
	case bound > 0:
		c.next = ^(bound - 1)
	}
	return c
}

func (p *plan) close() {
	for _, l := range p.lists {
		l.close()
	}
}
