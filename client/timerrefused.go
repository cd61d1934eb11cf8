package client

import (
	"context"
	"iter"

	"cairn/client/api"
)

// RefusedTimers iterates over the timers whose appends were rejected, latest refusal first. If onlyUnexpected is true, it
// omits those that ended because one of their conditions failed. It requires nodes of release 0.8 or later.
func (c *Client) RefusedTimers(ctx context.Context, onlyUnexpected bool) iter.Seq2[Timer, error] {
	target := "/v1/timers?state=refused"
	if onlyUnexpected {
		target += "&unexpected=true"
	}
	return func(yield func(Timer, error) bool) {
		eachLinked(ctx, c, &call{target: target}, 0, yield, func(page *api.Timers) ([]Timer, string) { return page.Timers, page.Next })
	}
}
