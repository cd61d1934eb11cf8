package work

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"cairn/client"
	"cairn/feature/process"
)

// withRecorded yields those of all whose histories have a step, wait, marker or compensation with the name part. It reads the stream of
// each instance, because a projection row has only the latest steps.
func withRecorded(ctx context.Context, c *client.Client, all iter.Seq2[*processForm, error], part string) iter.Seq2[*processForm, error] {
	return func(yield func(*processForm, error) bool) {
		names, err := namesOfType(ctx, c, part)
		if err != nil {
			yield(nil, err)
			return
		}
		for instance, err := range all {
			found := false
			if err == nil && instance.Stream != "" {
				found, err = instance.hasRecorded(ctx, c, names)
			}
			if (found || err != nil) && !yield(instance, err) {
				return
			}
		}
	}
}

// namesOfType returns all names of a renamed event type, or else only the given one.
func namesOfType(ctx context.Context, c *client.Client, name string) ([]string, error) {
	types, err := c.Types(ctx)
	for _, t := range types {
		if slices.Contains(t.Names, name) {
			return t.Names, nil
		}
	}
	return []string{name}, unlessForbidden(err)
}

// hasRecorded reports whether the instance's history has a part with one of the names.
func (f *processForm) hasRecorded(ctx context.Context, c *client.Client, names []string) (bool, error) {
	search := process.NameSearch{Group: &process.Group{Name: f.Name}, Missing: slices.Clone(names)}
	for e, err := range c.AllOfStream(ctx, f.Stream, client.ReadOptions{Descending: true, Raw: true}) {
		if err != nil && !client.IsNotFound(err) {
			return false, err
		}
		if err != nil || !search.Visit(&e) {
			break
		}
	}
	return len(search.Missing) < len(names), nil
}

// recordingProcesses returns the tags of the unfinished instances that have recorded part.
func recordingProcesses(ctx context.Context, c *client.Client, name, part string) (tags []string, err error) {
	l, err := newProcessLister(ctx, c)
	if err != nil {
		return nil, err
	}
	all, err := l.named(ctx, name)
	if err != nil {
		return nil, err
	}
	for instance, err := range withRecorded(ctx, c, all, part) {
		if err != nil {
			return nil, err
		}
		tags = append(tags, instance.Process)
	}
	if len(tags) == 0 {
		return nil, fmt.Errorf("no unfinished workflow of %s has recorded %q: name a step or compensation by its type, or a wait or marker by its name", name, part)
	}
	return tags, nil
}
