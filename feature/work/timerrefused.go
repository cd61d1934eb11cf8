package work

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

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
		if ended.Result != event.TimerRefused {
			return true, nil
		}
		if page.OnlyUnexpected && !ended.Unexpected { // most refusals can be ruled out without loading their appends
			var end Timer
			err := end.readEnd(v, e.Position)
			if err != nil || !isOtherThanCondition(end.Reason) {
				return true, err
			}
		}
		t, err := TimerAt(v, ended.Position)
		if t.Unexpected || !page.OnlyUnexpected {
			all = append(all, t)
		}
		size += t.size + len(t.Reason)
		return true, err
	})
	return all, next, err
}

// conditionReason matches the stored texts of event.Conflict.
var conditionReason = regexp.MustCompile(`^(stream ".*" (is at version|does not exist|already exists|received an event)|` +
	`events .* after the read|the (log was restored|projection was redefined|query matches))`)

// isOtherThanCondition reports whether the reason for a refusal is known and is not a failed condition.
func isOtherThanCondition(reason string) bool {
	return reason != "" && !conditionReason.MatchString(reason)
}

// hasUnexpectedReason classifies a refusal by its text, because releases before 0.8 stored nothing else. It agrees with
// DueTimer.After, and returns false if an erasure has removed the evidence.
func (t *Timer) hasUnexpectedReason() bool {
	if strings.HasSuffix(t.Reason, idReusedText) {
		return t.Append != nil && !WakesWorkflow(t.Append)
	}
	return t.Result == event.TimerRefused && isOtherThanCondition(t.Reason)
}
