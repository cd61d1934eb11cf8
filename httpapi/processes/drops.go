package processes

import (
	"bytes"
	"context"
	"fmt"

	"github.com/go-json-experiment/json"

	"cairn/event"
	"cairn/fsm"
	"cairn/internal/flow"
)

// dropsBack is how many positions a node looks back for drops when it starts.
const dropsBack = 100_000

// dropWatch wakes processes whose parked events a person has dropped. Nothing else would run them again. If the cause is still there, they are parked anew.
// Each node does that, because the same event is appended only once.
type dropWatch struct {
	*Service
	log     string
	through uint64 // up to where the log was searched
}

func (w *dropWatch) look(ctx context.Context) error {
	wakes, through, err := w.find(ctx)
	for i := 0; i < len(wakes) && err == nil; i++ {
		a := event.Append{Events: wakes[i : i+1]}
		if w.RequiresTokens() {
			a.ByNumber = event.ByOperator
		}
		err = w.appendOnce(ctx, &a)
	}
	if err == nil {
		w.through = through
	}
	return err
}

// find returns the events that wake processes after the drops that are new, and up to where it has searched.
func (w *dropWatch) find(ctx context.Context) (wakes []event.Event, through uint64, err error) {
	v := w.Reads.View(0)
	defer v.Close()
	if through = v.Position(); v.LogID() != w.log {
		w.log, w.through = v.LogID(), through-min(through, dropsBack)
	}
	for _, group := range w.Machine.Groups().All() {
		g := w.processesOf(group)
		if g == nil || through == w.through {
			continue
		}
		err := v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: event.StreamGroupPrefix + g.Name}, After: w.through}, func(e *event.Event) (bool, error) {
			for i, tag := range droppedKeys(e) {
				lives, err := isAlive(ctx, v, g, tag)
				if err != nil {
					return false, err
				}
				if lives {
					wakes = append(wakes, g.Woken(tag, fmt.Sprintf("dropped/%d/%d", e.Position, i)))
				}
			}
			return true, nil
		})
		if err != nil {
			return nil, 0, err
		}
	}
	return wakes, through, nil
}

// droppedKeys returns the keys of the events that an event of a group's stream drops.
func droppedKeys(e *event.Event) (keys []string) {
	var settled event.Settled
	if e.Type != event.TypeSettled || !bytes.Contains(e.Data, []byte(event.ResultDrop)) || json.Unmarshal(e.Data, &settled) != nil {
		return nil
	}
	for _, result := range settled.Results {
		if result.Result == event.ResultDrop && result.Key != "" {
			keys = append(keys, result.Key)
		}
	}
	return keys
}

// isAlive reports whether a tag has a process that has begun and not ended.
func isAlive(ctx context.Context, v *fsm.View, g *flow.Group, tag string) (lives bool, err error) {
	err = v.Each(ctx, fsm.Selection{Filter: event.Filter{Stream: g.Stream(tag)}, Backward: true}, func(e *event.Event) (bool, error) {
		lives = e.Type != g.Own(flow.TypeEnded)
		return false, nil
	})
	return lives, err
}
