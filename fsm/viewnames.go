package fsm

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/fsm/index"
)

// Name is an event type, tag or category that occurs in the log.
type Name = index.Name

// NameKind looks up one kind of name: event types, tags or categories. Types and tags of system events are excluded.
type NameKind struct {
	list func(v *index.View, prefix, after string, limit int) ([]Name, error)
	find func(v *index.View, text string) (Name, error)
	of   func(e *event.Event) []string
	// isType means that several names may belong to one renamed type, which is listed once.
	isType bool
}

// Names maps the API's word for each kind of name to its NameKind.
var Names = map[string]*NameKind{
	"type":     {list: (*index.View).Types, find: (*index.View).Type, of: indexedTypes, isType: true},
	"tag":      {list: (*index.View).Tags, find: (*index.View).Tag, of: indexedTags},
	"category": {list: (*index.View).Categories, find: (*index.View).Category, of: indexedCategories},
}

func indexedTypes(e *event.Event) []string {
	if event.IsSystem(e.Stream) {
		return nil
	}
	return []string{e.Type}
}

func indexedTags(e *event.Event) []string {
	if event.IsSystem(e.Stream) {
		return nil
	}
	return e.Tags
}

func indexedCategories(e *event.Event) []string { return []string{event.Category(e.Stream)} }

// NamesQuery selects names of one kind.
type NamesQuery struct {
	Among         []access.Names         // name ranges to search
	May           func(name string) bool // reports whether the caller is permitted to see a name
	Prefix, After string
	Limit         int
}

// NamesPage is a page of names in byte order. A page can be short or empty and still have a successor.
type NamesPage struct {
	Names []Name
	Next  string // NamesQuery.After for the next page; "" on the last page
}

// maxLooked limits the names examined for one page. Names whose events all follow the view's position are examined but
// not returned.
const maxLooked = 10_000

// List returns a page of names. Next never reveals a name that the caller is not permitted to see.
func (k *NameKind) List(ctx context.Context, v *View, q *NamesQuery) (page NamesPage, err error) {
	timeIsUp := PageEnd(ctx)
	visited := 0
	last := "" // last is the latest name that the caller is permitted to see
	err = k.each(ctx, v, q, func(n *Name) (more bool) {
		visited++
		if !q.May(n.Text) {
			return true
		}
		switch {
		case n.Events > 0 && len(page.Names) == q.Limit:
			page.Next = page.Names[q.Limit-1].Text
			return false
		case last != "" && (visited > maxLooked || timeIsUp()):
			page.Next = last
			return false
		case n.Events > 0:
			page.Names = append(page.Names, *n)
		}
		last = n.Text
		return true
	})
	return page, err
}

// each calls visit for the names of a query, until it returns false.
func (k *NameKind) each(ctx context.Context, v *View, q *NamesQuery, visit func(*Name) bool) error {
	renamed, err := k.renamedTypes(v, q)
	if err != nil {
		return err
	}
	more := true
	visitRenamed := func() {
		more = visit(&renamed[0])
		renamed = renamed[1:]
	}

	// Merge the two sorted lists. The entry of a renamed type replaces those of all its stored names.
	err = k.eachStored(ctx, v, q, func(n *Name) bool {
		for more && len(renamed) > 0 && renamed[0].Text < n.Text {
			visitRenamed()
		}
		if more && !k.isRenamed(v, n.Text) {
			more = visit(n)
		}
		return more
	})
	if err != nil {
		return err
	}

	for more && len(renamed) > 0 {
		visitRenamed()
	}
	return nil
}

func (k *NameKind) isRenamed(v *View, name string) bool {
	return k.isType && len(v.catalog.Types().Names(name)) > 1
}

// renamedTypes returns one entry for each renamed type that q selects, sorted by name. It counts the events of all the
// type's names, and has the name that clients read by default, unless only another one has q.Prefix.
func (k *NameKind) renamedTypes(v *View, q *NamesQuery) (all []Name, err error) {
	if !k.isType {
		return nil, nil
	}
	types := v.catalog.Types()
	for _, id := range types.RenamedTypes() {
		var total Name
		for _, name := range types.Names(id.Original()) {
			stored, err := k.find(v.index, name)
			if err != nil {
				return nil, err
			}
			total.Events += stored.Events
			total.Last = max(total.Last, stored.Last)
			if strings.HasPrefix(name, q.Prefix) && total.Text != types.DefaultName(name) {
				total.Text = name
			}
		}
		if total.Text > q.After {
			all = append(all, total)
		}
	}
	slices.SortFunc(all, func(a, b Name) int { return cmp.Compare(a.Text, b.Text) })
	return all, nil
}

// eachStored is like each, but visits the names as they are stored.
func (k *NameKind) eachStored(ctx context.Context, v *View, q *NamesQuery, visit func(*Name) bool) error {
	for _, among := range q.Among {
		prefix, overlaps := among.Under(q.Prefix)
		if !overlaps {
			continue
		}
		if among.Alone {
			n, err := k.find(v.index, prefix)
			if err != nil {
				return err
			}
			afterCursor := q.After == "" || prefix > q.After
			if afterCursor && !visit(&n) {
				return nil
			}
			continue
		}
		after := q.After
		for size := q.Limit + 1; ; size = maxRanked {
			batch, err := k.list(v.index, prefix, after, size)
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			for i := range batch {
				after = batch[i].Text
				if !visit(&batch[i]) {
					return nil
				}
			}
			if len(batch) != size {
				break
			}
		}
	}
	return nil
}

const (
	// maxRanked is how many names Largest counts one by one.
	maxRanked = 1000
	// samples is how many events Largest samples if there are more than maxRanked names. A name used by 1% of the
	// events is then missed with probability 1/7, and one used by 5% with probability 1/30,000.
	samples = 200
)

// Largest returns up to q.Limit of the most frequent names, most frequent first. If there are more than maxRanked
// names, it ranks only the first maxRanked and those found by sampling the log. q.Prefix and q.After must be empty.
func (k *NameKind) Largest(ctx context.Context, v *View, q NamesQuery) ([]Name, error) {
	limit := q.Limit
	q.Limit = maxRanked
	page, err := k.List(ctx, v, &q)
	if err != nil {
		return nil, err
	}

	found := page.Names
	if page.Next != "" {
		q.After = page.Next
		renamed, err := k.renamedTypes(v, &q)
		if err != nil {
			return nil, err
		}
		found = append(found, slices.DeleteFunc(renamed, func(n Name) bool { return n.Events == 0 || !q.May(n.Text) })...)
		found, err = k.appendSampled(ctx, v, &q, found)
		if err != nil {
			return nil, err
		}
	}

	slices.SortFunc(found, func(a, b Name) int {
		return cmp.Or(cmp.Compare(b.Events, a.Events), cmp.Compare(a.Text, b.Text))
	})
	return found[:min(limit, len(found))], nil
}

// appendSampled samples the log at even intervals, and appends the permitted names that found lacks.
func (k *NameKind) appendSampled(ctx context.Context, v *View, q *NamesQuery, found []Name) ([]Name, error) {
	known := make(map[string]bool, maxRanked+samples)
	for i := range found {
		known[found[i].Text] = true
	}

	for i := range uint64(samples) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		e, err := v.Event(v.position - v.position*i/samples)
		if errors.Is(err, ErrDeleted) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, text := range k.of(&e) {
			if known[text] || !q.May(text) || k.isRenamed(v, text) {
				continue
			}
			known[text] = true
			n, err := k.find(v.index, text)
			if err != nil {
				return nil, err
			}
			found = append(found, n)
		}
	}
	return found, nil
}
