package main

import (
	"cmp"
	"context"
	"encoding/json"
	"path/filepath"

	"cairn/client"
)

// projection holds the arguments of the call define_projection in a conformance case.
type projection struct {
	Name       string
	Definition json.RawMessage
}

// rowArguments holds the arguments of the calls rows and follow_rows in a conformance case.
type rowArguments struct {
	Projection, Prefix, After, Where, Checkpoint string
	Limit, Take                                  int
	BatchSize                                    int `json:"batch_size"`
}

func (p *program) defineProjection(ctx context.Context, a *projection) (any, error) {
	defined, err := p.client.DefineProjection(ctx, a.Name, a.Definition)
	if err == nil {
		err = p.client.WaitLive(ctx, a.Name, defined.Generation, func(status *client.Projection) { defined.State = status.State })
	}
	return defined, err
}

func (p *program) rows(ctx context.Context, a *rowArguments) (rows []any, err error) {
	for row, err := range p.client.Rows(ctx, a.Projection, client.RowsOptions{Prefix: a.Prefix, After: a.After, Where: a.Where, Limit: a.Limit}) {
		if err != nil {
			return nil, err
		}
		rows = append(rows, rowForm(&row))
	}
	return rows, nil
}

func (p *program) followRows(ctx context.Context, a *rowArguments, meanwhile []step) (batches []any, err error) {
	store := client.CheckpointFile(filepath.Join(p.folder, cmp.Or(a.Checkpoint, "never saved")))
	after, err := store.Load(ctx)
	if err != nil {
		return nil, err
	}
	for batch, err := range p.client.FollowRows(ctx, a.Projection, client.FollowRowsOptions{After: after, BatchSize: a.BatchSize}) {
		if err != nil {
			return nil, err
		}
		var rows []any
		for i := range batch.Rows {
			rows = append(rows, rowForm(&batch.Rows[i]))
		}
		consistent := batch.Checkpoint != client.Checkpoint{}
		batches = append(batches, map[string]any{"reset": batch.Reset, "rows": rows, "ended": batch.Ended, "checkpoint": consistent})
		if len(batches) == 1 {
			p.steps(meanwhile)
		}
		if len(batches) == a.Take {
			break
		}
		if consistent && a.Checkpoint != "" {
			if err := store.Save(ctx, batch.Checkpoint); err != nil {
				return nil, err
			}
		}
	}
	return batches, nil
}

func rowForm(r *client.Row) map[string]any {
	return map[string]any{"key": r.Key, "state": json.RawMessage(cmp.Or(string(r.State), "null")), "events": r.Events, "position": r.Position}
}
