package projection

import (
	"slices"

	"cairn/event"
)

// WidenAsOf extends a query to the names that its types had at a position. Unlike schema.Registry.Widen, it ignores
// later renames, so the result selects the events that q selected then.
func (c *Catalog) WidenAsOf(q event.Query, position uint64) event.Query {
	changedLater := map[string]bool{} // a rename is the last schema of the old name
	for a := c.changed; a != nil && a.position > position; a = a.older {
		changedLater[a.typ] = true
	}
	nameThen := func(typ string) string {
		for {
			next, _ := c.types.Renamed(typ)
			if next == "" || changedLater[typ] {
				return typ
			}
			typ = next
		}
	}
	q.Items = slices.Clone(q.Items)
	for i, item := range q.Items {
		var names []string
		for _, typ := range item.Types {
			for _, name := range c.types.Names(typ) {
				if nameThen(name) == nameThen(typ) {
					names = append(names, name)
				}
			}
		}
		q.Items[i].Types = names
	}
	return q
}
