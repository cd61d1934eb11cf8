package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/event"
)

type (
	// Deletion describes the events that were deleted from a stream.
	Deletion = api.Deletion

	// DeletionPlan describes the effects that deleting a stream would have.
	DeletionPlan = api.DeletionPlan

	// PrefixDeletion describes the deletion of all streams with a prefix, or its dry run.
	PrefixDeletion = api.PrefixDeletion

	// NeedingProcesses lists the workflows (processes) that still depend on events that a deletion or erasure would
	// remove.
	NeedingProcesses = api.NeedingProcesses

	// NeedingProcess is one workflow instance in [NeedingProcesses].
	NeedingProcess = api.NeedingProcess
)

// DeleteOptions selects the part of a stream to delete. The zero value deletes the whole stream.
type DeleteOptions struct {
	// Before truncates the stream: only versions below Before are deleted. Zero deletes the whole stream, so prefer
	// [Client.Truncate] for a computed version.
	Before uint64
	// Version is the expected stream version, for example from a [DeletionPlan]. If the stream is at another version,
	// nothing is deleted and the error satisfies [IsConflict]. Zero accepts any version.
	Version uint64
	// Log is the ID of the log in which the versions were read. Empty means the newest log that this client knows.
	Log string
	// By identifies the requester and is stored permanently in the log. Servers that predate this field reject requests
	// that set it.
	By string
}

// removalLimit is the per-attempt timeout for a deletion, an erasure or a dry run of either. It is long because failing
// over early would make two nodes search for the same events.
const removalLimit = 105 * time.Second

// Delete permanently deletes a stream or truncates its oldest events. Once it returns, linearizable reads no longer
// return those events. A deleted stream can be written again as if it were new, but its version numbers continue and
// its event IDs remain in use. Delete requires the delete permission.
//
// If the stream never existed, the error satisfies [IsNotFound]. Delete is idempotent, so call it again if the outcome
// is unknown. If another client may have recreated the stream in the meantime, set o.Version to protect the new events.
func (c *Client) Delete(ctx context.Context, stream string, o DeleteOptions) (Deletion, error) {
	d, err := fetch[Deletion](ctx, c, deletion(streamPath(stream), url.Values{}, &o, false))
	return d, explainUnknown(err, "the stream was deleted; delete it again, unless it has been recreated since")
}

// Truncate permanently deletes the versions of a stream below before. Unlike [Client.Delete], it returns an error
// if before is zero, so a missing version cannot delete the whole stream.
func (c *Client) Truncate(ctx context.Context, stream string, before uint64) (Deletion, error) {
	if before == 0 {
		return Deletion{}, fmt.Errorf("truncate %s: before must be the first version to keep; use Delete to delete the whole stream", stream)
	}
	return c.Delete(ctx, stream, DeleteOptions{Before: before})
}

// PlanDeletion is a dry run of [Client.Delete]. It reports what would be deleted and how projections and consumer
// groups would be affected.
func (c *Client) PlanDeletion(ctx context.Context, stream string, o DeleteOptions) (DeletionPlan, error) {
	return fetch[DeletionPlan](ctx, c, deletion(streamPath(stream), url.Values{}, &o, true))
}

func deletion(path string, to url.Values, o *DeleteOptions, dry bool) *call {
	if o.Before > 0 {
		to.Set("before", strconv.FormatUint(o.Before, 10))
	}
	if o.By != "" {
		to.Set("by", o.By)
	}
	if dry {
		to.Set("dry_run", "true")
	}
	r := change(http.MethodDelete, withQuery(path, to), nil)
	r.write = !dry
	r.limit = removalLimit
	r.log = o.Log
	r.header = map[string]string{headerIdempotencyKey: event.NewID()} // a delayed attempt must not delete a recreated stream
	if o.Version > 0 {
		r.header["If-Match"] = fmt.Sprintf(`"%d"`, o.Version)
	}
	return r
}

// DeleteStreamsOptions configures [Client.DeleteStreams].
type DeleteStreamsOptions struct {
	By     string // identifies the requester, and is stored permanently in the log
	DryRun bool   // only report what would be deleted
}

// DeleteStreams permanently deletes every stream whose name begins with prefix, which must not be empty. Each is deleted
// as by [Client.Delete], but not all at once, so call it again after an error. A stream that is written during the call
// may remain. It requires nodes of release 0.8.
func (c *Client) DeleteStreams(ctx context.Context, prefix string, o DeleteStreamsOptions) (PrefixDeletion, error) {
	r := deletion("/v1/streams", url.Values{"prefix": {prefix}}, &DeleteOptions{By: o.By}, o.DryRun)
	d, err := fetch[PrefixDeletion](ctx, c, r)
	return d, explainUnknown(err, "the streams were deleted; delete them again")
}
