package fsm

import (
	"context"
	"strings"

	"cairn/event"
	"cairn/fsm/group"
)

// A process is a function that survives crashes. internal/flow/DESIGN.md describes its events: they are all that it knows. So a
// rule spares what a process needs that has not ended: its own stream, and the events that it began with or could hear.

// neededEvents finds the processes that need a stream.
type neededEvents struct {
	view   *View
	groups []*group.Group  // those of processes
	lives  map[string]bool // by the stream of a process
}

func newNeededEvents(v *View, all *group.Registry) *neededEvents {
	n := &neededEvents{view: v, lives: map[string]bool{}}
	for _, g := range all.All() {
		if processKey(g) != "" {
			n.groups = append(n.groups, g)
		}
	}
	return n
}

// processKey returns what the tags of the processes of a group begin with, "" = it hands out no processes.
func processKey(g *group.Group) string {
	key, isTag := strings.CutPrefix(g.Key, "tag:")
	for _, typ := range g.Match.Types {
		if isTag && typ == g.Name+".Woken" {
			return key + ":"
		}
	}
	return ""
}

// by returns the group of a process that needs events of a stream, "" = there is none.
func (n *neededEvents) by(ctx context.Context, stream string) (string, error) {
	for _, g := range n.groups {
		if strings.HasPrefix(stream, g.Name+"-") {
			if lives, err := n.living(ctx, g, stream); err != nil || lives {
				return g.Name, err
			}
		}
		needed := false
		heard := event.Filter{Stream: stream, Query: event.Query{Items: []event.QueryItem{{Types: g.Match.Types}}}}
		err := n.view.Each(ctx, Selection{Filter: heard}, func(e *event.Event) (goOn bool, err error) {
			for _, tag := range e.Tags {
				if id, ok := strings.CutPrefix(tag, processKey(g)); ok && !needed && e.Type != g.Name+".Woken" {
					needed, err = n.living(ctx, g, g.Name+"-"+id)
				}
			}
			return !needed, err
		})
		if err != nil || needed {
			return g.Name, err
		}
	}
	return "", nil
}

// living reports whether a stream is that of a process which has not ended.
func (n *neededEvents) living(ctx context.Context, g *group.Group, stream string) (bool, error) {
	lives, known := n.lives[stream]
	if known {
		return lives, nil
	}
	ends := event.Filter{Stream: stream, Query: event.Query{Items: []event.QueryItem{{Types: []string{g.Name + ".Begun", g.Name + ".Ended"}}}}}
	err := n.view.Each(ctx, Selection{Filter: ends, Backward: true}, func(e *event.Event) (bool, error) {
		lives = e.Type == g.Name+".Begun"
		return false, nil
	})
	n.lives[stream] = lives
	return lives, err
}
