package client

import (
	"context"
	"time"
)

// Diagnostics fetches a diagnostic endpoint such as /metrics or /debug/pprof/heap, and returns the body and the ID of
// the responding node. It makes one attempt, with limit as its timeout.
func (f *Files) Diagnostics(ctx context.Context, path string, limit time.Duration) (body []byte, node string, err error) {
	a, err := f.c.attempt(ctx, f.node, &call{target: path, limit: limit})
	if err != nil {
		return nil, "", err
	}
	return a.body, a.header.Get("Cairn-Node"), nil
}
