package client

import (
	"context"
	"errors"
	"iter"
	"time"
)

// RowBatch contains changes to apply to a copy of a projection.
type RowBatch struct {
	// Reset means that the application must delete all rows of its copy, and its checkpoint, before applying the batch.
	Reset bool
	Rows  []Row    // rows to insert or replace
	Ended []string // keys of rows to delete; the copy may not contain all of them
	// Checkpoint is set if the copy is consistent as of one position after this batch. Store it in the same transaction as
	// the rows. If it is zero, more batches follow immediately.
	Checkpoint Checkpoint
}

// FollowRowsOptions configures [Client.FollowRows].
type FollowRowsOptions struct {
	// After is the checkpoint of the last batch that was applied. The zero value starts with all rows.
	After Checkpoint
	// BatchSize is the approximate maximum number of rows in a batch, up to 10,000. Zero means 500.
	BatchSize int
	// Interrupted is called before a retry, if the cluster is unavailable or the projection is being built. If it is nil,
	// outages are logged to Config.Logger.
	Interrupted func(err error)
	// Prefix selects only the rows whose keys begin with it. A checkpoint is valid only for the same prefix.
	Prefix string
}

const (
	rowsLongPoll   = 10 * time.Second
	rowsRetryPause = 250 * time.Millisecond
)

// FollowRows subscribes to a projection: it yields all rows first, then the rows that change. After an erasure, a new
// definition or a restore, it starts over with a batch that has Reset set.
//
// It retries through outages. It yields an error and stops when ctx is done or the cluster rejects a request.
func (c *Client) FollowRows(ctx context.Context, projection string, o FollowRowsOptions) iter.Seq2[RowBatch, error] {
	return func(yield func(RowBatch, error) bool) {
		f := &rowFeed{c: c, projection: projection, prefix: o.Prefix, size: o.BatchSize, after: o.After, yield: yield}
		if f.size <= 0 {
			f.size = rowsPage
		}
		outage := c.newOutage("projection "+projection, o.Interrupted)
		if err := f.run(ctx, outage); !errors.Is(err, errLoopExited) {
			yield(RowBatch{}, err)
		}
	}
}

var errLoopExited = errors.New("the caller left the loop")

// rowFeed tracks how much of a projection the application has received. It is owned by the goroutine of the loop.
type rowFeed struct {
	c          *Client
	projection string
	prefix     string
	size       int
	yield      func(RowBatch, error) bool
	after      Checkpoint // zero if the application needs a full copy
	// target is the position that an incomplete series of batches leads to, or zero. It is fixed, so that a growing log
	// cannot outrun the reader.
	target uint64
}

// run yields batches until an error occurs that a retry cannot fix.
func (f *rowFeed) run(ctx context.Context, outage outage) error {
	for {
		err := f.poll(ctx)
		switch {
		case err == nil:
			outage.recovered()
		case errors.Is(err, errLoopExited):
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, errRedefined), IsLogChanged(err) && f.target > 0:
			f.after = Checkpoint{}
		case IsUnavailable(err), IsBuilding(err):
			outage.failed(err)
			if sleep(ctx, rowsRetryPause) != nil {
				return context.Cause(ctx)
			}
		default:
			return err
		}
	}
}

// poll requests changes once, and yields the resulting batches.
func (f *rowFeed) poll(ctx context.Context) error {
	if f.after == (Checkpoint{}) {
		f.target = 0 // an interrupted full copy starts over
	}
	o := RowChangesOptions{After: f.after, AsOf: f.target, Limit: f.size, Prefix: f.prefix}
	if f.target == 0 {
		o.Wait = rowsLongPoll
	}
	changes, err := f.c.RowChanges(ctx, f.projection, o)
	if err != nil {
		return err
	}
	if changes.Compare != "" {
		return f.copyAll(ctx, changes.Checkpoint, changes.Generation)
	}

	batch := RowBatch{Rows: changes.Rows, Ended: changes.Ended}
	completesSeries := f.target > 0 && !changes.More
	f.after = changes.Checkpoint
	f.target = changes.AsOf
	if !changes.More {
		batch.Checkpoint = changes.Checkpoint
		f.target = 0
	}
	if len(batch.Rows)+len(batch.Ended) == 0 && !completesSeries {
		return nil
	}
	return f.deliver(batch)
}

// copyAll yields all rows of a generation as of a checkpoint.
func (f *rowFeed) copyAll(ctx context.Context, at Checkpoint, generation uint64) error {
	f.after = Checkpoint{}
	f.target = at.Position

	// One extra row shows whether another batch follows.
	o := RowsOptions{Prefix: f.prefix, Limit: f.size + 1, StateOptions: StateOptions{AtPosition: at.Position, Log: at.Log}}
	for reset := true; ; reset = false {
		batch := RowBatch{Reset: reset}
		for row, err := range f.c.Rows(ctx, f.projection, o) {
			if err != nil {
				return err
			}
			if row.Generation != generation {
				return errRedefined
			}
			batch.Rows = append(batch.Rows, row)
		}
		if len(batch.Rows) == 0 && !reset {
			return errRedefined // the extra row has disappeared, and an empty page does not reveal its generation
		}
		if len(batch.Rows) <= f.size {
			batch.Checkpoint = at
			f.after = at
			f.target = 0
			return f.deliver(batch)
		}
		batch.Rows = batch.Rows[:f.size]
		o.After = batch.Rows[f.size-1].Key
		if err := f.deliver(batch); err != nil {
			return err
		}
	}
}

func (f *rowFeed) deliver(batch RowBatch) error {
	if !f.yield(batch, nil) {
		return errLoopExited
	}
	return nil
}
