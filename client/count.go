package client

import (
	"context"
	"net/url"

	"cairn/event"
)

// Count returns the number of events that match filter, without fetching them. It uses only the Local, MinPosition,
// AtPosition and Log fields of o.
func (c *Client) Count(ctx context.Context, filter event.Filter, o ReadOptions) (uint64, error) {
	if err := c.pinned.checkQuery(&filter.Query); err != nil {
		return 0, err
	}
	v := url.Values{"parts": {"1"}}
	if err := filterParameters(&filter, v); err != nil {
		return 0, err
	}
	counted, err := fetch[struct {
		Events uint64 `json:"events"`
	}](ctx, c, c.read("/v1/counts", &ReadOptions{Local: o.Local, MinPosition: o.MinPosition, AtPosition: o.AtPosition, Log: o.Log}, v))
	return counted.Events, err
}
