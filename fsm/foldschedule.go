package fsm

import "cairn/fsm/projection"

// urgency is the scheduling priority of a projection generation.
type urgency int

const (
	upToDate urgency = iota
	building
	live
	awaited // a reader is waiting for the generation to catch up
)

// schedule decides which generation is folded next. It takes the most urgent one, and among equals
// the one that was not folded for the longest time. Every shareOf-th time it ignores urgency, so
// that all generations make progress.
type schedule struct {
	order []*projection.Generation // least recently folded first
	taken int
}

const shareOf = 8

// set replaces the generations.
func (t *schedule) set(all []*projection.Generation) { t.order = all }

// next returns the generation to fold next, or nil if all are up to date.
func (t *schedule) next(urgencyOf func(*projection.Generation) urgency) *projection.Generation {
	at, most := -1, upToDate
	for i, g := range t.order {
		if u := urgencyOf(g); u > most {
			at, most = i, u
			if (t.taken+1)%shareOf == 0 {
				break
			}
		}
	}
	if at < 0 {
		return nil
	}
	t.taken++
	g := t.order[at]
	copy(t.order[at:], t.order[at+1:])
	t.order[len(t.order)-1] = g
	return g
}
