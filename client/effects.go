package client

import (
	"context"
	"encoding/json/jsontext"
	"fmt"

	"cairn/client/api"
)

// Effects lists the read model rows that one event changed.
type Effects struct {
	Changes  []Effect `json:"changes"`
	Building []string `json:"building,omitzero"` // projections that are omitted because they are still being built
}

// Effect is the change that an event made to one row.
type Effect struct {
	Projection string         `json:"projection"`
	Key        string         `json:"key,omitzero"`
	Before     jsontext.Value `json:"before,omitzero"` // nil if the row did not exist
	After      jsontext.Value `json:"after,omitzero"`  // nil if the row does not exist afterwards
	Failed     string         `json:"failed,omitzero"` // why the event could not be applied
}

// EventChanges returns all row changes that the event at a position caused.
func (c *Client) EventChanges(ctx context.Context, position uint64) (Effects, error) {
	var changes []Effect
	for query := ""; ; {
		page, err := fetch[struct {
			Effects
			Next uint `json:"next"`
		}](ctx, c, &call{target: fmt.Sprintf("/v1/events/%d/changes%s", position, query), position: position})
		if err != nil {
			return Effects{}, err
		}
		changes = append(changes, page.Changes...)
		if page.Next == 0 {
			return Effects{Changes: changes, Building: page.Building}, nil
		}
		query = fmt.Sprintf("?after=%d", page.Next)
	}
}

// EventGroups returns the delivery status of the event at a position in each consumer group.
func (c *Client) EventGroups(ctx context.Context, position uint64) (api.Handlings, error) {
	return fetch[api.Handlings](ctx, c, &call{target: fmt.Sprintf("/v1/events/%d/groups", position), position: position})
}
