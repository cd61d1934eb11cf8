package work

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// A workflow's row changes only when a worker records something. This file adds to a listing what workers have not handled yet.

// maxArrivals is the number of newest events that readArrivals examines.
const maxArrivals = 10_000

// arrival identifies the events of one type that have one instance's tag.
type arrival struct{ tag, typ string }

// readArrivals loads the events that the consumer group may not have acknowledged. It loads none if the token may not read them.
func (p *processes) readArrivals(ctx context.Context) error {
	if p.group.Waiting+p.group.UnderWay == 0 {
		return nil
	}
	var match struct {
		Types []string `json:"types"`
	}
	if err := json.Unmarshal(p.group.Match, &match); err != nil {
		return fmt.Errorf("definition of group %s: %w", p.name, err)
	}

	p.arrivals = map[arrival]uint64{}
	q := event.Query{Items: []event.QueryItem{{Types: match.Types}}}
	for e, err := range p.AllOfQuery(ctx, q, client.ReadOptions{Descending: true, Limit: maxArrivals, Preview: 1, Raw: true}) {
		if err != nil || e.Position < p.group.First {
			return unlessForbidden(err)
		}
		for _, tag := range e.Tags {
			key := arrival{tag, e.Type}
			if strings.HasPrefix(tag, p.key) && p.arrivals[key] == 0 {
				p.arrivals[key] = e.Position
			}
		}
	}
	return nil
}

// received returns the type of an event that the instance awaits, and that follows the given position of its row, or "".
func (p *processes) received(f *processForm, position uint64) string {
	for _, typ := range f.Waiting.For {
		if p.arrivals[arrival{f.Process, typ}] > position {
			return typ
		}
	}
	return ""
}

// shortReason fits the reason of a failure into a summary.
func shortReason(reason string) string {
	const maxColumns = 200
	return words.Truncate(words.OneLine(reason), maxColumns)
}

// backlog describes what delays the workflows although none is parked, or returns "".
func (p *processes) backlog() string {
	var parts []string
	if len(p.delays) > 0 {
		next := slices.MinFunc(slices.Collect(maps.Values(p.delays)), func(a, b client.DelayedEvent) int {
			return cmp.Or(a.Until.Compare(b.Until), cmp.Compare(a.Position, b.Position))
		})
		parts = append(parts, fmt.Sprintf("retrying %s, next %s (%s)", words.Counted(len(p.delays), "workflow"),
			words.Printable(cmp.Or(next.Key, next.Stream)), shortReason(cmp.Or(next.Reason, "no reason was given"))))
	}
	if reason := p.whyUndelivered(); reason != "" {
		parts = append(parts, reason)
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("%s: %s; see 'cairn workflow list %[1]s'", words.Printable(p.name), strings.Join(parts, ", and "))
}

// whyUndelivered returns why waiting events reach no worker, or "". Like GET /v1/attention, it relies on the node to decide whether
// a worker is missing, because the count of waiting events includes those that await a retry.
func (p *processes) whyUndelivered() string {
	switch g := p.group; {
	case g.Unattended:
		return "no worker is running, and the oldest event is from " + g.Oldest.UTC().Format(time.RFC3339)
	case (g.Paused || g.Held) && g.Waiting > 0:
		return "its group is " + stateOfGroup(g)
	}
	return ""
}
