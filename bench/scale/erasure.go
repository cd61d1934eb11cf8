package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	}
	if err := json.Unmarshal(r.Body, &erasure); err != nil {
		return nil, err
	}
	events := erasure.Events
	err = local.Await(ctx, settleLimit, b.c.nodes, func(ctx context.Context) error {
		err := errors.Join(measure.Sleep(ctx, buildPoll), getJSON(ctx, b.c.leader, "/v1/erasures/"+erasure.ID, &erasure))
		if err == nil && !erasure.Gone {
			err = errors.New("the payloads are still on disk")
		}
		return err
	})
	return []line{{"erasing one customer until the bytes are gone", fmt.Sprintf("%s for %d events", measure.Short(time.Since(begun)), events)}}, err
}
