package work

import (
	"context"
	"encoding/json"
	"fmt"

	"cairn/event"
	"cairn/fsm"
)

// refusalsSearched is the number of '$timers' events that one page of refused timers searches at most.
const refusalsSearched = 50_000

// RefusalPage selects one page of refused timers.
type RefusalPage struct {
	Before         uint64 // the next value of the previous page, or 0
	OnlyUnexpected bool
	Limit, Bytes   int // the page ends once it has that many timers, or their appends exceed that size
}

// RefusedTimers returns refused timers, latest refusal first. next is 0 after the last page. Other pages may be empty too.
func RefusedTimers(ctx context.Context, m fsm.Reader, page RefusalPage) (all []Timer, next uint64, err error) {
	v := m.View(0)
	defer v.Close()
	searched, size := 0, 0
	events := fsm.Selection{Filter: event.Filter{Stream: event.StreamTimers}, Before: page.Before, Backward: true}
	err = v.Each(ctx, events, func(e *event.Event) (bool, error) {
		if len(all) == page.Limit || size > page.Bytes || searched == refusalsSearched {
			next = e.Position + 1
			return false, nil
		}
		searched++
		if e.Type != event.TypeTimerEnded {
			return true, nil
		}
		var ended event.TimerEnded
		if err := json.Unmarshal(e.Data, &ended); err != nil {
			return false, fmt.Errorf("end of a timer at position %d: %w", e.Position, err)
		}
		isSelected := ended.Result == event.TimerRefused && (ended.Unexpected || !page.OnlyUnexpected)
		if !isSelected {
			return true, nil
		}
		set, err := v.Stored(ended.Position)
		if err != nil {
			return false, err
		}
		t, err := timerOf(v, &set)
		all = append(all, t)
		size += t.size + len(t.Reason)
		return true, err
	})
	return all, next, err
}
