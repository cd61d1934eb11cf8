package app

import (
	"context"
	"encoding/json"
	"fmt"

	"cairn/client"
	"cairn/event"
)

func (in *instance) define(ctx context.Context, c Command) error {
	definition, err := json.Marshal(c.Definition)
	if err != nil {
		return err
	}
	defined, err := in.client.DefineProjection(ctx, c.Projection, definition)
	if err != nil {
		return err
	}
	return in.client.WaitLive(ctx, c.Projection, defined.Generation, nil)
}

func (in *instance) spend(ctx context.Context, c Command) (string, error) {
	type wallet struct{ Balance float64 }
	made, err := client.Decide(ctx, in.client, client.Decider[wallet]{
		Row: client.RowKey{Projection: c.Projection, Key: c.Stream},
		Decide: func(w *wallet) ([]event.Event, error) {
			if w.Balance < float64(c.Amount*c.RowScale) {
				return nil, nil
			}
			return in.encode(c)
		},
	})
	return fmt.Sprint(len(made.Events), " withdrawals from ", made.State.Balance/float64(c.RowScale)), err
}
