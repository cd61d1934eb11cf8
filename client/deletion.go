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
	// Deletion says what was deleted of a stream.
	Deletion = api.Deletion

	// DeletionPlan says what the deletion of a stream would do.
	DeletionPlan = api.DeletionPlan

	// NeedingProcesses are the processes that need what a deletion or an erasure would remove.
	NeedingProcesses = api.NeedingProcesses

	// NeedingProcess is one of NeedingProcesses.
	NeedingProcess = api.NeedingProcess
)

// DeleteOptions say what to delete of a stream. The zero value deletes all of it.
type DeleteOptions struct {
	// Before is a version that stays, with all after it. 0 = the whole stream is deleted.
	Before uint64
	// Version is the version that the stream must have, such as that of a DeletionPlan. If it has another one, nothing is
	// deleted, and IsConflict holds for the error. 0 = any version.
	Version uint64
	// Log is the id of the log in which the versions were read. "" = the one that this client knows.
	Log string
	// By says who wants the deletion. It stands in the log for good. Nodes of older programs refuse a request that has it.
	By string
}

// removalLimit is how long a node may take for a deletion or an erasure, or to say what it would do. If the client asked another
// node earlier, both would search for the same events.
const removalLimit = 105 * time.Second

// Delete deletes a stream, or its first versions, for good. When it returns, no node returns the events any more. The stream
// is as if it were new, but its versions go on, and the ids of its events stay used. It needs the right to delete.
//
// If the stream never existed, IsNotFound holds for the error. Deleting what is deleted already changes nothing. So if the
// error says that the outcome is not known, call Delete again. If another program may have begun the stream anew since, set
// Version: then its events stay.
func (c *Client) Delete(ctx context.Context, stream string, o DeleteOptions) (Deletion, error) {
	d, err := fetch[Deletion](ctx, c, c.deletion(stream, &o, false))
	return d, explainUnknown(err, "the stream was deleted; delete it again, unless it has begun anew")
}

// PlanDeletion returns what Delete would delete, and what becomes of projections and groups. It changes nothing.
func (c *Client) PlanDeletion(ctx context.Context, stream string, o DeleteOptions) (DeletionPlan, error) {
	return fetch[DeletionPlan](ctx, c, c.deletion(stream, &o, true))
}

func (c *Client) deletion(stream string, o *DeleteOptions, dry bool) *call {
	to := url.Values{}
	if o.Before > 0 {
		to.Set("before", strconv.FormatUint(o.Before, 10))
	}
	if o.By != "" {
		to.Set("by", o.By)
	}
	if dry {
		to.Set("dry_run", "true")
	}
	r := change(http.MethodDelete, withQuery(streamPath(stream), to), nil)
	r.write, r.limit, r.log = !dry, removalLimit, o.Log
	r.header = map[string]string{headerIdempotencyKey: event.NewID()} // an attempt may arrive after the stream has begun anew
	if o.Version > 0 {
		r.header["If-Match"] = fmt.Sprintf(`"%d"`, o.Version)
	}
	return r
}
