package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"time"

	"cairn/client/api"
)

// DefineGroup creates or updates a consumer group, which distributes events among workers (see [Client.Work]). It is
// idempotent. From cluster version 5, a changed Match applies to the events that the group has not yet delivered. Key
// cannot be changed; define a new group with a Start instead.
//
// If the error satisfies [IsBadDefinition], its *[Problem] explains what is wrong with the definition.
func (c *Client) DefineGroup(ctx context.Context, name string, d GroupDefinition) (Group, error) {
	g, err := fetch[Group](ctx, c, change(http.MethodPut, groupPath(name), d))
	return g, explainUnknown(err, "the group was defined; it is safe to retry")
}

// Groups iterates over all consumer groups, sorted by name.
func (c *Client) Groups(ctx context.Context) iter.Seq2[Group, error] {
	return func(yield func(Group, error) bool) {
		r := c.read("/v1/groups", &ReadOptions{}, nil)
		eachLinked(ctx, c, r, 0, yield, func(page *api.Groups) ([]Group, string) { return page.Groups, page.Next })
	}
}

// Group returns the status of a consumer group. If the group does not exist, the error satisfies [IsNotFound].
func (c *Client) Group(ctx context.Context, name string) (Group, error) {
	return fetch[Group](ctx, c, c.read(groupPath(name), &ReadOptions{}, nil))
}

// DeleteGroup deletes a consumer group. Its workers stop with an error that satisfies [IsNotFound]. DeleteGroup returns
// the same error if the group does not exist. Before cluster version 13, that can also mean that an earlier attempt deleted it.
func (c *Client) DeleteGroup(ctx context.Context, name string) error {
	_, err := c.do(ctx, change(http.MethodDelete, groupPath(name), nil))
	return explainUnknown(err, "the group was deleted; it is safe to retry")
}

// PauseGroup stops a consumer group from delivering events. Workers can still acknowledge, retry or park the events
// that they have leased.
func (c *Client) PauseGroup(ctx context.Context, name string) error {
	_, err := c.do(ctx, change(http.MethodPost, groupPath(name)+"/pause", struct{}{}))
	return explainUnknown(err, "the group was paused; it is safe to retry")
}

// ResumeGroup resumes delivery for a paused consumer group.
func (c *Client) ResumeGroup(ctx context.Context, name string) error {
	_, err := c.do(ctx, change(http.MethodPost, groupPath(name)+"/resume", struct{}{}))
	return explainUnknown(err, "the group was resumed; it is safe to retry")
}

// SeekGroup repositions a consumer group so that it delivers the events after the given checkpoint, and clears its list
// of parked events. It first waits for outstanding leases to end, and allows at least 30 seconds for that.
func (c *Client) SeekGroup(ctx context.Context, name string, after Checkpoint) error {
	r := change(http.MethodPost, groupPath(name)+"/seek", api.GroupSeek{Position: &after.Position})
	r.log, r.position = after.Log, after.Position
	return c.seek(ctx, r)
}

// SeekGroupTime is like [Client.SeekGroup], but starts with the first event appended at or after from.
func (c *Client) SeekGroupTime(ctx context.Context, name string, from time.Time) error {
	return c.seek(ctx, change(http.MethodPost, groupPath(name)+"/seek", api.GroupSeek{Time: from}))
}

// seekTime is how long a node waits for a group's outstanding leases before a seek fails.
const seekTime = 30 * time.Second

func (c *Client) seek(ctx context.Context, r *call) error {
	r.once = true
	r.limit = seekTime + c.cfg.AttemptTimeout
	_, err := c.do(ctx, r)
	return explainUnknown(err, "the group was repositioned; check its status before you try again")
}

// Parked iterates over the parked (dead-lettered) events of a consumer group, in log order.
func (c *Client) Parked(ctx context.Context, group string) iter.Seq2[ParkedEvent, error] {
	return func(yield func(ParkedEvent, error) bool) {
		r := c.read(groupPath(group)+"/parked", &ReadOptions{}, nil)
		eachLinked(ctx, c, r, 0, yield, func(page *api.ParkedEvents) ([]ParkedEvent, string) { return page.Parked, page.Next })
	}
}

// Delayed iterates over the events of a consumer group that are waiting for a delayed retry, earliest due time first.
func (c *Client) Delayed(ctx context.Context, group string) iter.Seq2[DelayedEvent, error] {
	return func(yield func(DelayedEvent, error) bool) {
		r := c.read(groupPath(group)+"/delayed", &ReadOptions{Limit: pageSize}, nil)
		eachLinked(ctx, c, r, 0, yield, func(page *api.DelayedEvents) ([]DelayedEvent, string) { return page.Delayed, page.Next })
	}
}

// RetryParked queues the parked events at the given positions for redelivery, or all parked events if no position is
// given. It returns the number of events affected.
func (c *Client) RetryParked(ctx context.Context, group string, positions ...uint64) (int, error) {
	return c.decideParked(ctx, group, "/parked/retry", positions)
}

// DropParked acknowledges the parked events at the given positions without handling them, or all parked events if no
// position is given. It returns the number of events affected.
func (c *Client) DropParked(ctx context.Context, group string, positions ...uint64) (int, error) {
	return c.decideParked(ctx, group, "/parked/drop", positions)
}

func (c *Client) decideParked(ctx context.Context, group, route string, positions []uint64) (int, error) {
	r := change(http.MethodPost, groupPath(group)+route, api.ParkedRequest{Positions: positions})
	for _, position := range positions {
		r.position = max(r.position, position)
	}
	decided, err := fetch[api.ParkedDecided](ctx, c, r)
	return decided.Events, explainUnknown(err, "the parked events were retried or dropped; it is safe to repeat the request")
}

func groupPath(name string) string { return "/v1/groups/" + url.PathEscape(name) }

// ResumeWork restarts consumer groups and timers after a restore or recovery. They are suspended until then, because
// the cluster might be a copy that was created only to test a backup.
func (c *Client) ResumeWork(ctx context.Context) error {
	_, err := c.do(ctx, change(http.MethodPost, "/v1/cluster/resume", struct{}{}))
	return explainUnknown(err, "the work was resumed; it is safe to retry")
}
