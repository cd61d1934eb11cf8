package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"cairn/event"
)

// Erase erases event payloads, for example to fulfil a GDPR request. Once it returns, nodes that have applied the
// erasure no longer serve the payloads. Use [Client.AwaitErasure] to wait until they have also been removed from all
// files.
//
// If the cluster's log has been replaced, so that a position in r may refer to a different event, nothing is erased and
// the error satisfies [IsLogChanged].
//
// Erase is idempotent, so call it again if the outcome is unknown. Set r.Key to resume under the same erasure ID. If
// the key was used for another selection, the error satisfies [IsIDReused].
func (c *Client) Erase(ctx context.Context, r ErasureRequest) (Erasure, error) {
	e, err := fetch[Erasure](ctx, c, erasure("/v1/erasures", &r))
	return e, explainUnknown(explainEndProcesses(err), "the payloads were erased; it is safe to retry")
}

// PlanErasure is a dry run of [Client.Erase]. It reports what would be erased and which projections would be affected.
func (c *Client) PlanErasure(ctx context.Context, r ErasureRequest) (ErasurePlan, error) {
	plan := erasure("/v1/erasures?dry_run=true", &r)
	plan.write = false
	p, err := fetch[ErasurePlan](ctx, c, plan)
	return p, explainEndProcesses(err)
}

// explainEndProcesses adds the next step to an older node's rejection of the end_processes field.
func explainEndProcesses(err error) error {
	if p, ok := errors.AsType[*Problem](err); ok && p.Code == CodeInvalidRequest && strings.Contains(p.Detail, "end_processes") {
		p.Detail += "; nodes up to release 0.5 cannot end workflows in an erasure, so upgrade all nodes, or end the workflows first"
	}
	return err
}

// erasure builds the call for an erasure request, bound to the log that the request's positions refer to.
func erasure(target string, r *ErasureRequest) *call {
	body := *r // prefer the singular fields, because older nodes do not support Streams and Tags
	if body.Stream == "" && len(body.Streams) == 1 {
		body.Stream, body.Streams = body.Streams[0], nil
	}
	if body.Tag == "" && len(body.Tags) == 1 {
		body.Tag, body.Tags = body.Tags[0], nil
	}

	call := change(http.MethodPost, target, &body)
	call.log = r.Log
	call.limit = removalLimit
	// A retry needs the key: it could not find a selected row again, because the first attempt removes it.
	call.header = map[string]string{headerIdempotencyKey: cmp.Or(r.Key, event.NewID())}
	for _, position := range r.Positions {
		call.position = max(call.position, position)
	}
	return call
}

// Erasure returns an erasure and each node's progress. If there is no erasure with this ID, the error satisfies
// [IsNotFound].
func (c *Client) Erasure(ctx context.Context, id string) (Erasure, error) {
	return fetch[Erasure](ctx, c, &call{target: "/v1/erasures/" + url.PathEscape(id)})
}

// Erasures returns all erasures, oldest first, without per-node progress.
func (c *Client) Erasures(ctx context.Context) ([]Erasure, error) {
	type page struct {
		Erasures []Erasure `json:"erasures"`
		Next     string    `json:"next"`
	}
	return wholeList(ctx, c, "/v1/erasures", func(p *page) ([]Erasure, string) { return p.Erasures, p.Next })
}
