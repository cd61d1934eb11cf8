package client

import (
	"context"
	"net/url"
	"time"
)

// RowChanges lists the rows of a projection that have changed since a checkpoint. Use it to keep an external copy of a
// read model up to date.
type RowChanges struct {
	// Compare is non-empty if the caller must fully resynchronize its copy, and gives the reason: "beginning" (there is
	// no checkpoint yet), "definition" (the projection was redefined), "erasure", "history" (the log was restored) or
	// "absence" (so much has changed that a full read is faster). Rows and Ended are then empty. Read all rows as of
	// Checkpoint with [Client.Rows], delete any others from the copy, and continue from Checkpoint.
	Compare string
	Rows    []Row    // current state of each changed row
	Ended   []string // keys of deleted rows; may include rows that never existed
	// More indicates that further changes remain. Call again immediately with AsOf, and apply all results together: the
	// rows are consistent as of one position only after the last response.
	More bool
	AsOf uint64 // log position at which the rows were read
	// Checkpoint is where to continue. Store it in the same transaction as the rows.
	Checkpoint Checkpoint
	Generation uint64 // generation (build) of the projection
}

// RowChangesOptions configures [Client.RowChanges].
type RowChangesOptions struct {
	After Checkpoint    // checkpoint from the previous response; zero for the first call
	AsOf  uint64        // AsOf of the previous response if it had More set, so that paging terminates; zero means the latest position
	Wait  time.Duration // how long to wait for a change, up to a minute; zero returns immediately
	Limit int           // approximate number of rows per response, up to 10,000; zero means 1,000
	// Prefix selects only the rows whose keys begin with it. Nodes up to release 0.7 reject it.
	Prefix string
}

// RowChanges returns the rows of a projection that changed after a checkpoint. The result has no rows if nothing
// changes within o.Wait.
func (c *Client) RowChanges(ctx context.Context, projection string, o RowChangesOptions) (RowChanges, error) {
	v := url.Values{}
	if o.After != (Checkpoint{}) {
		v.Set("after", o.After.String())
	}
	if o.Prefix != "" {
		v.Set("prefix", o.Prefix)
	}
	if o.Wait > 0 {
		v.Set("wait", o.Wait.String())
	}
	if o.AsOf > 0 {
		v.Set("at_position", Checkpoint{Log: o.After.Log, Position: o.AsOf}.String())
	}
	// Do not bind the call to the checkpoint's log, because the server also accepts checkpoints from a log that has
	// been replaced.
	r := c.read(projectionPath(projection)+"/changes", &ReadOptions{Limit: o.Limit}, v)
	r.limit = o.Wait + c.cfg.AttemptTimeout
	form, err := fetch[struct {
		Rows       []rowForm `json:"rows"`
		Ended      []string  `json:"ended"`
		Compare    string    `json:"compare"`
		More       bool      `json:"more"`
		Checkpoint string    `json:"checkpoint"`
		AsOf       uint64    `json:"as_of"`
		Generation uint64    `json:"generation"`
	}](ctx, c, r)
	if err != nil {
		return RowChanges{}, err
	}
	changes := RowChanges{
		Compare:    form.Compare,
		Rows:       make([]Row, len(form.Rows)),
		Ended:      form.Ended,
		More:       form.More,
		AsOf:       form.AsOf,
		Generation: form.Generation,
	}
	for i := range form.Rows {
		row := form.Rows[i].row()
		row.AsOf, row.Generation = form.AsOf, form.Generation
		changes.Rows[i] = row
	}
	changes.Checkpoint, err = ParseCheckpoint(form.Checkpoint)
	return changes, err
}
