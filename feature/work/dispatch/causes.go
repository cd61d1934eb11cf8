package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"

	"cairn/fsm"
	"cairn/fsm/group"
)

// Cause summarizes the parked (dead-lettered) events of a consumer group that share a reason, ignoring numbers and IDs.
type Cause struct {
	Name        string // stable identifier returned by CauseOf
	Reason      string // reason of the most recently parked event; empty if missing or erased
	Events      int
	First, Last int64    // earliest and latest time at which an event was parked
	Streams     []string // up to three example streams
	Holding     bool     // some of these events block later events with the same key
}

// identifying matches numbers, and ids such as 7f3a or customer1011.
var identifying = regexp.MustCompile(`[\pL\pN]*\pN[\pL\pN]*`)

// CauseOf returns a hash of a park reason that ignores numbers and IDs. It is stable while events are parked and
// retried.
func CauseOf(reason string) string {
	sum := sha256.Sum256([]byte(identifying.ReplaceAllString(reason, "#")))
	return hex.EncodeToString(sum[:8])
}

// maxCauses is the maximum number of parked events that Causes examines.
const maxCauses = 100_000

// Causes groups the parked events of g by reason, most frequent first.
func Causes(ctx context.Context, m fsm.Reader, g *group.Group) ([]Cause, error) {
	v := m.View(0)
	defer v.Close()
	var all []*Cause
	known := map[string]*Cause{} // cache by exact reason, which many events share
	named := map[string]*Cause{}
	seen := 0
	err := eachParked(ctx, v, g, 0, func(p group.Parked, reason string) (bool, error) {
		c := known[reason]
		if c == nil {
			name := CauseOf(reason)
			if c = named[name]; c == nil {
				c = &Cause{Name: name, First: p.At}
				named[name], all = c, append(all, c)
			}
			if len(known) < maxReasons {
				known[reason] = c
			}
		}
		if c.Events++; p.At >= c.Last {
			c.Reason, c.Last = reason, p.At
		}
		c.First = min(c.First, p.At)
		c.Holding = c.Holding || p.Blocks && p.ID.Key != ""
		if len(c.Streams) < 3 && c.Events <= lookedAt {
			e, err := v.Event(p.Position)
			if err != nil {
				return false, err
			}
			if !slices.Contains(c.Streams, e.Stream) {
				c.Streams = append(c.Streams, e.Stream)
			}
		}
		seen++
		return seen < maxCauses, nil
	})
	slices.SortStableFunc(all, func(a, b *Cause) int { return cmp.Compare(b.Events, a.Events) })
	causes := make([]Cause, len(all))
	for i, c := range all {
		causes[i] = *c
	}
	return causes, err
}
