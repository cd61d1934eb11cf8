package work

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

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

// backlog describes what delays the workflows although it requires no intervention yet, or returns "".
func (p *processes) backlog() string {
	var parts []string
	if len(p.delays) > 0 {
		parts = append(parts, "retrying "+words.Counted(len(p.delays), "workflow"))
	}
	if g := p.group; g.Waiting > 0 && !g.Oldest.IsZero() {
		parts = append(parts, "events have awaited a worker since "+g.Oldest.UTC().Format(time.RFC3339))
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("%s: %s; see 'cairn workflow list %[1]s'", words.Printable(p.name), strings.Join(parts, ", and "))
}
