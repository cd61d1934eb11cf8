package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"cairn/client/api"
)

// releaseCheckTime bounds the dry runs of all definitions in a release.
const releaseCheckTime = 10 * time.Minute

// TryRelease predicts the result of storing several definitions in order, and stores nothing. The node starts no further
// step after a minute. It requires release 0.7.
func (c *Client) TryRelease(ctx context.Context, release api.Release) (api.ReleaseTrial, error) {
	r := change(http.MethodPost, "/v1/releases/try", release)
	r.write = false
	// With Go's default, a node would assume the CLI of release 0.7, which asks for consent to drop deleted events itself.
	r.header = map[string]string{"User-Agent": "cairn-go"}
	r.limit = releaseCheckTime + c.cfg.AttemptTimeout
	return fetch[api.ReleaseTrial](ctx, c, r)
}

// CompareRelease reports how a release of schemas and projections would change the live rows, and stores nothing. The node
// replays the whole log, so the call can take longer than a build. It requires release 0.10.
func (c *Client) CompareRelease(ctx context.Context, release api.Release) (api.ReleaseComparison, error) {
	r := change(http.MethodPost, "/v1/releases/compare", release)
	r.write = false
	r.limit = 24 * time.Hour
	return fetch[api.ReleaseComparison](ctx, c, r)
}

// StageRelease submits schemas and projections that take effect together, at one position. The call is idempotent, and
// returns once the release is committed. Pass the result to [Client.WaitRelease], because nodes abandon a release whose
// build finds a fault. It requires cluster version 10.
//
// Besides the errors of the individual definitions, the *[Problem] may have [CodeDropsDeleted] or [CodeReleasePending].
func (c *Client) StageRelease(ctx context.Context, release api.Release) (api.ReleaseStatus, error) {
	r := change(http.MethodPost, "/v1/releases", release)
	r.limit = releaseCheckTime + c.cfg.AttemptTimeout
	status, err := fetch[api.ReleaseStatus](ctx, c, r)
	return status, explainUnknown(err, "the release was staged; it is safe to retry")
}

// ErrReleaseAbandoned reports that a release was discarded before it changed anything.
var ErrReleaseAbandoned = errors.New("the release was abandoned")

// WaitRelease polls until a release is active, and returns its final status. The error may be [ErrReleaseAbandoned].
func (c *Client) WaitRelease(ctx context.Context, status api.ReleaseStatus) (api.ReleaseStatus, error) {
	start := time.Now()
	for status.State == api.StateBuilding {
		if sleep(ctx, buildPause(time.Since(start))) != nil {
			return status, fmt.Errorf("release %d is still being built: %w", status.ID, ctx.Err())
		}
		now, err := fetch[api.ReleaseStatus](ctx, c, c.read(releasePath(status.ID), &ReadOptions{}, nil))
		if err != nil {
			return status, fmt.Errorf("wait for release %d: %w", status.ID, err)
		}
		status = now
	}
	if status.State == api.StateAbandoned {
		return status, fmt.Errorf("nothing was changed, because %w: %s", ErrReleaseAbandoned, status.Reason)
	}
	return status, nil
}

// PendingRelease returns the release that is being built. If there is none, the error satisfies [IsNotFound].
func (c *Client) PendingRelease(ctx context.Context) (api.ReleaseStatus, error) {
	return fetch[api.ReleaseStatus](ctx, c, c.read("/v1/releases/pending", &ReadOptions{}, nil))
}

// AbandonRelease discards a release. It fails if the release is already active.
func (c *Client) AbandonRelease(ctx context.Context, id uint64) error {
	_, err := c.do(ctx, change(http.MethodDelete, releasePath(id), nil))
	return explainUnknown(err, "the release was abandoned; it is safe to retry")
}

func releasePath(id uint64) string { return "/v1/releases/" + strconv.FormatUint(id, 10) }
