package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"

	"cairn/client/api"
	"cairn/fsm"
	"cairn/fsm/group"
)

// identifying matches numbers, and ids such as 7f3a or customer1011.
var identifying = regexp.MustCompile(`[\pL\pN]*\pN[\pL\pN]*`)

// CauseOf returns a hash of a park reason that ignores numbers and IDs. It is stable while events are parked and
// retried.
func CauseOf(reason string) string {
	sum := sha256.Sum256([]byte(identifying.ReplaceAllString(reason, "#")))
	return hex.EncodeToString(sum[:8])
}

const (
	maxCauses    = 100_000 // maximum number of parked events that Causes examines
	listedCauses = 200     // further causes of a group share one entry
	otherCauses  = "other" // identifies the entry that combines the causes beyond listedCauses
)

// Causes groups the parked events of g by reason, ignoring numbers and IDs, most frequent first.
func Causes(ctx context.Context, m fsm.Reader, g *group.Group) ([]api.AttentionEntry, error) {
	v := m.View(0)
	defer v.Close()
	var all []*api.AttentionEntry
	byReason := map[string]*api.AttentionEntry{} // cache by exact reason, which many events share
	byCause := map[string]*api.AttentionEntry{}
	seen := 0
	err := eachParked(ctx, v, g, 0, func(p group.Parked, reason string) (bool, error) {
		c := byReason[reason]
		at := utc(p.At)
		if c == nil {
			name := CauseOf(reason)
			if byCause[name] == nil && len(all) >= listedCauses {
				name = otherCauses
			}
			c = byCause[name]
			if c == nil {
				c = &api.AttentionEntry{Kind: api.AttentionParked, Group: g.Name, Cause: name, First: at}
				byCause[name] = c
				all = append(all, c)
			}
			if len(byReason) < maxReasons {
				byReason[reason] = c
			}
		}
		c.Events++
		if !at.Before(c.Last) {
			c.Reason = reason
			c.Last = at
		}
		if at.Before(c.First) {
			c.First = at
		}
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
	if c := byCause[otherCauses]; c != nil {
		c.Reason = "various other reasons, most recently: " + c.Reason
	}

	slices.SortStableFunc(all, func(a, b *api.AttentionEntry) int { return cmp.Compare(b.Events, a.Events) })
	causes := make([]api.AttentionEntry, len(all))
	for i, c := range all {
		causes[i] = *c
	}
	return causes, err
}
