package work

import (
	"context"
	"iter"
	"slices"
	"strings"

	"cairn/client"
	"cairn/feature/process"
)

// withoutGroup yields the workflow instances whose consumer group was deleted or no longer drives workflows. Only their
// projection still records them. name selects one definition, or all if it is empty.
func (l *processLister) withoutGroup(ctx context.Context, name string) iter.Seq2[*processForm, error] {
	return func(yield func(*processForm, error) bool) {
		names, err := listsWithoutGroup(ctx, l.client, name)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, name := range names {
			for row, err := range l.client.Rows(ctx, name, client.RowsOptions{}) {
				if err != nil {
					yield(nil, err)
					return
				}
				f, err := orphan(ctx, l.client, name, &row)
				if !yield(f, err) || err != nil {
					return
				}
			}
		}
	}
}

// listsWithoutGroup returns the names of the workflow projections that have no matching consumer group.
func listsWithoutGroup(ctx context.Context, c *client.Client, only string) (names []string, err error) {
	all, err := c.Projections(ctx)
	if err != nil {
		return nil, unlessForbidden(err)
	}
	for _, p := range all {
		isSelected := only == "" || p.Name == only
		if !isSelected || !process.IsList(p.Name, p.Definition) {
			continue
		}
		g, err := c.Group(ctx, p.Name)
		switch {
		case client.IsNotFound(err), err == nil && !isOfProcesses(&g):
			names = append(names, p.Name)
		case unlessForbidden(err) != nil:
			return nil, err
		}
	}
	return names, nil
}

// orphan builds the output for an instance that has no consumer group. The tag prefix was stored in the group, so
// orphan infers it from the instance's last event.
func orphan(ctx context.Context, c *client.Client, name string, row *client.Row) (*processForm, error) {
	p := &processes{name: name}
	id := strings.TrimPrefix(row.Key, name+"-")
	last, err := lastOfStream(ctx, c, row.Key)
	if unlessForbidden(err) != nil {
		return nil, err
	}
	if last != nil {
		at := slices.IndexFunc(last.Tags, func(tag string) bool { return strings.HasSuffix(tag, ":"+id) })
		if at >= 0 {
			p.key = strings.TrimSuffix(last.Tags[at], id)
		}
	}
	f, err := p.form(p.key+id, row)
	if err != nil {
		return f, err
	}
	f.NoGroup = true
	return f, nil
}
