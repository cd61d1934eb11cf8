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
	normalized := identifying.ReplaceAllString(reason, "#")
	sum := sha256.Sum256([]byte(normalized))
	return hex.EncodeToString(sum[:8])
}

const (
	maxCauses    = 100_000 // maximum number of parked events that Causes examines
	listedCauses = 200     // further causes of a group share one entry
	otherCauses  = "other" // identifies the entry that combines the causes beyond listedCauses
	causeStreams = 3       // streams that an entry lists as examples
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
		entry := byReason[reason]
		parkedAt := utc(p.At)
		if entry == nil {
			name := CauseOf(reason)
			if byCause[name] == nil && len(all) >= listedCauses {
				name = otherCauses
			}
			entry = byCause[name]
			if entry == nil {
				entry = &api.AttentionEntry{Kind: api.AttentionParked, Group: g.Name, Cause: name, First: parkedAt}
				byCause[name] = entry
				all = append(all, entry)
			}
			if len(byReason) < maxReasons {
				byReason[reason] = entry
			}
		}

		entry.Events++
		if !parkedAt.Before(entry.Last) {
			entry.Reason = reason
			entry.Last = parkedAt
		}
		if parkedAt.Before(entry.First) {
			entry.First = parkedAt
		}
		entry.Holding = entry.Holding || p.Blocks && p.ID.Key != ""

		if len(entry.Streams) < causeStreams && entry.Events <= lookedAt {
			e, err := v.Event(p.Position)
			if err != nil {
				return false, err
			}
			if !slices.Contains(entry.Streams, e.Stream) {
				entry.Streams = append(entry.Streams, e.Stream)
			}
		}
		seen++
		return seen < maxCauses, nil
	})
	others := byCause[otherCauses]
	if others != nil {
		others.Reason = "various other reasons, most recently: " + others.Reason
	}

	slices.SortStableFunc(all, func(a, b *api.AttentionEntry) int { return cmp.Compare(b.Events, a.Events) })
	causes := make([]api.AttentionEntry, len(all))
	for i, c := range all {
		causes[i] = *c
	}
	return causes, err
}
