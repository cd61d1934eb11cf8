package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"sync"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// A timer is stored as two consecutive events. The first sets it, and its position identifies the timer. The second holds the
// scheduled append with all its payloads, so an erasure must cover that event too.

// addTimers adds the scheduled appends that contain selected events, and the stored reasons for any that were rejected.
func (p *planning) addTimers(ctx context.Context, v *fsm.View, planner *Planner) error {
	if !planner.m.Groups().Timers() {
		return nil
	}
	if err := planner.eachTimer(ctx, v, &p.target, func(timer *event.Event, _ *event.Append) { p.add(timer) }); err != nil {
		return err
	}

	for _, position := range slices.Concat(p.Positions, p.removed) {
		e, err := v.Event(position)
		if err != nil {
			return err
		}
		if !event.IsSystem(e.Stream) {
			err = p.addTimer(v, &e)
		} else if e.Type == event.TypeTimerAppend {
			err = p.addRefusal(v, position-1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachTimer calls visit for each scheduled append that contains an event selected by target. It skips timers that are
// erased or outside the target's bounds. visit receives the event that stores the append, and the decoded append.
func (planner *Planner) eachTimer(ctx context.Context, v *fsm.View, target *EraseTarget, visit func(*event.Event, *event.Append)) error {
	if !planner.m.Groups().Timers() {
		return nil
	}
	candidates, err := planner.timerNames.find(ctx, v, target)
	if err != nil {
		return err
	}

	for _, position := range candidates {
		if position <= target.After || target.Before > 0 && position >= target.Before {
			continue
		}
		e, err := v.Event(position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if e.Erased {
			continue
		}
		c, err := appendOfTimer(&e)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(c.Append.Events, func(e event.Event) bool { return target.selects(&e) }) {
			visit(&e, &c.Append)
		}
	}
	return nil
}

func appendOfTimer(e *event.Event) (event.Command, error) {
	c, err := event.DecodeCommand(e.Data)
	if err != nil {
		err = fmt.Errorf("the append of a timer at position %d: %w", e.Position, err)
	}
	return c, err
}

// addTimer adds the scheduled append that produced e, if any, because it holds a copy of the payload.
func (p *planning) addTimer(v *fsm.View, e *event.Event) error {
	first := *e
	if e.AppendPlace > 0 {
		var err error
		if first, err = v.Event(e.Position - uint64(e.AppendPlace)); err != nil {
			return err
		}
	}

	for _, s := range first.Settles {
		appendPosition := s.Position + 1
		if s.Group == event.StreamTimers && !p.isSelected(appendPosition) {
			scheduled, err := v.Event(appendPosition)
			if err != nil {
				return err
			}
			p.add(&scheduled)
		}
	}
	return nil
}

// addRefusal adds the event that records why a timer's append was rejected, if there is one. It directly follows the
// event that ended the timer.
func (p *planning) addRefusal(v *fsm.View, timer uint64) error {
	_, ended, err := group.TimerState(v.State(), timer)
	if err != nil || ended == 0 || ended >= v.Position() {
		return err
	}

	e, err := v.Event(ended + 1)
	if err != nil {
		return err
	}
	isReason := e.Stream == event.StreamTimers && e.Type == event.TypeFailed
	if !isReason || e.Erased {
		return nil
	}

	var body event.Failed
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return err
	}
	if body.Position == timer {
		p.add(&e)
	}
	return nil
}

// timerNames keeps a small Bloom filter of the streams and tags in each scheduled append, so that an erasure decodes
// only likely matches. The first erasure after startup decodes all timers, and later ones index only new timers.
type timerNames struct {
	mu      sync.Mutex
	through uint64       // timers up to this position are indexed; guarded by mu
	known   []timerNamed // in position order; guarded by mu
}

type timerNamed struct {
	position uint64 // position of the event that stores the append
	names    uint64 // Bloom filter of the append's streams and tags; see nameBits
}

// nameBits hashes a name to up to three bits of a word, as in a Bloom filter. Other names may have the same bits.
func nameBits(name string) uint64 {
	h := fnv.New32a()
	_, _ = io.WriteString(h, name) // never fails
	sum := h.Sum32()

	// Each group of six hash bits selects one of the word's 64 bits.
	const indexBits = 6
	const indexMask = 1<<indexBits - 1
	first := sum & indexMask
	second := (sum >> indexBits) & indexMask
	third := (sum >> (2 * indexBits)) & indexMask
	return 1<<first | 1<<second | 1<<third
}

// find returns the positions of the scheduled appends that may contain an event selected by target.
func (t *timerNames) find(ctx context.Context, v *fsm.View, target *EraseTarget) (candidates []uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	unread := fsm.Selection{Filter: event.Filter{Stream: event.StreamTimers}, After: t.through}
	err = v.Each(ctx, unread, func(e *event.Event) (bool, error) {
		if e.Type == event.TypeTimerAppend && !e.Erased {
			c, err := appendOfTimer(e)
			if err != nil {
				return false, err
			}
			named := timerNamed{position: e.Position}
			for i := range c.Append.Events {
				named.names |= nameBits(c.Append.Events[i].Stream)
				for _, tag := range c.Append.Events[i].Tags {
					named.names |= nameBits(tag)
				}
			}
			t.known = append(t.known, named)
		}
		t.through = e.Position // an interrupted scan resumes here
		return true, nil
	})
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}

	var wanted []uint64
	for _, name := range slices.Concat(target.Streams, target.Tags) {
		wanted = append(wanted, nameBits(name))
	}
	if target.StreamPrefix != "" {
		wanted = []uint64{0} // matches every timer, because the filters hold only whole names
	}
	for _, named := range t.known {
		if named.position <= v.Position() && slices.ContainsFunc(wanted, func(bits uint64) bool { return named.names&bits == bits }) {
			candidates = append(candidates, named.position)
		}
	}
	return candidates, nil
}
