package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// measureErasure erases a customer from the middle of the log, and waits until no file has the payloads.
func (b *bench) measureErasure(ctx context.Context) ([]line, error) {
	var earlier struct{ Erasures []struct{} }
	if err := getJSON(ctx, b.c.leader, "/v1/erasures", &earlier); err != nil {
		return nil, err
	}
	customer := b.s.steps[b.step]/streamEvents/perCustomer/2 + len(earlier.Erasures) // a repeated run takes another one
	begun := time.Now()
	r, err := request(ctx, b.c.leader, "POST", "/v1/erasures", fmt.Appendf(nil, `{"tag":"customer:%d","reason":"benchmark"}`, customer), 202)
	if err != nil {
		return nil, err
	}
	var erasure struct {
		ID     string
		Events int
		Gone   bool
		Nodes  []struct{ Phase string }
	}
	if err := json.Unmarshal(r.Body, &erasure); err != nil {
		return nil, err
	}
	events := erasure.Events
	phases := phaseTimes{since: begun}
	phases.add("request")
	err = local.Await(ctx, settleLimit, b.c.nodes, func(ctx context.Context) error {
		phase := erasure.Nodes[0].Phase // of the node that has responded
		err := errors.Join(measure.Sleep(ctx, buildPoll), getJSON(ctx, b.c.leader, "/v1/erasures/"+erasure.ID, &erasure))
		phases.add(phase)
		if err == nil && !erasure.Gone {
			err = errors.New("the payloads are still on disk")
		}
		return err
	})
	return []line{
		{"erasing one customer until the bytes are gone", fmt.Sprintf("%s for %d events", measure.Short(time.Since(begun)), events)},
		{"its phases on the leader", phases.String()},
	}, err
}

// phaseTimes adds up the time that an erasure spends in each phase.
type phaseTimes struct {
	since time.Time
	names []string // in the order of their first occurrence
	took  []time.Duration
}

// add charges the time since the previous call to a phase.
func (p *phaseTimes) add(name string) {
	if !slices.Contains(p.names, name) {
		p.names = append(p.names, name)
		p.took = append(p.took, 0)
	}
	p.took[slices.Index(p.names, name)] += time.Since(p.since)
	p.since = time.Now()
}

func (p *phaseTimes) String() string {
	var parts []string
	for i, name := range p.names {
		parts = append(parts, name+" "+measure.Short(p.took[i]))
	}
	return strings.Join(parts, ", ")
}
