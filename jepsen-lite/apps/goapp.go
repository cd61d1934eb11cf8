package apps

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

type state struct {
	Notes []string `json:"notes"`
}

func fold(s *state, e *event.Event) error {
	if e.Erased {
		s.Notes = append(s.Notes, history.ErasedMark+e.Tags[0][len(history.NoteTag):])
		return nil
	}
	var data struct{ Note string }
	err := json.Unmarshal(e.Data, &data)
	s.Notes = append(s.Notes, data.Note)
	return err
}

var errRejected = errors.New("the command is rejected")

type goApp struct {
	client    *client.Client
	naive     bool
	aggregate *client.Aggregate[state]
	waiting   chan func(*client.Delivery) // calls that wait for a delivery
	working   context.Context             // done, with the reason, when a worker has ended
	stop      context.CancelCauseFunc
	worker    sync.WaitGroup
}

func startGo(config Config) (App, error) {
	c, err := client.New(client.Config{
		Nodes: config.Nodes, Token: config.Token, AttemptTimeout: history.DecisionAttemptTimeout, RetryFor: history.DecisionRetryFor,
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	a := &goApp{client: c, naive: config.Naive, waiting: make(chan func(*client.Delivery))}
	a.aggregate = client.NewAggregate(client.AggregateConfig[state]{Fold: fold, Clone: func(s state) state { return state{slices.Clone(s.Notes)} }})
	a.working, a.stop = context.WithCancelCause(context.Background())
	a.worker.Go(func() { a.stop(c.Work(a.working, config.Group, a.handle, client.WorkOptions{Parallel: handlers})) })
	a.worker.Go(func() { a.stop(a.timeouts().Work(a.working, c, client.WorkOptions{Parallel: handlers})) })
	return a, nil
}

func (a *goApp) Close() {
	a.stop(nil)
	a.worker.Wait()
	a.client.Close()
}

func (a *goApp) handle(_ context.Context, d *client.Delivery) error {
	select {
	case run := <-a.waiting:
		run(d)
	default:
	}
	return nil
}

func (a *goApp) Call(ctx context.Context, call history.Call, decide Callback) history.Return {
	if call.Hold != nil {
		return a.command(ctx, call.Hold)
	}
	d := a.decider(call, decide)
	if !call.Settles {
		return a.run(ctx, d, &call)
	}
	returned := make(chan history.Return)
	select {
	case a.waiting <- func(delivery *client.Delivery) {
		d.Settles = delivery
		returned <- a.run(ctx, d, &call)
	}:
		return <-returned
	case <-ctx.Done():
		return crashed(context.Cause(ctx))
	case <-a.working.Done():
		return crashed(context.Cause(a.working))
	}
}

func (a *goApp) decider(call history.Call, decide Callback) client.Decider[state] {
	d := client.Decider[state]{Streams: call.Streams, Linearizable: call.Linearizable, FailOnErased: call.FailOnErased}
	if call.Tag != "" {
		d.Query.Items = []event.QueryItem{{Tags: []string{call.Tag}, Types: call.Types}}
	}
	switch {
	case call.Row != "":
		d.Streams, d.Row = nil, client.RowKey{Projection: call.Row, Key: call.Streams[0]}
	case call.Cached:
		d.Aggregate = a.aggregate
	default:
		d.Fold = fold
	}
	d.Decide = func(s *state) (events []event.Event, err error) {
		choice := decide(slices.Clone(s.Notes))
		if choice.Reject {
			return nil, errRejected
		}
		for _, e := range choice.Events {
			events = append(events, event.Event{Stream: e.Stream, Type: e.Type, ID: e.ID, Tags: e.Tags, Data: e.Data})
		}
		return events, nil
	}
	return d
}

func (a *goApp) run(ctx context.Context, d client.Decider[state], call *history.Call) history.Return {
	if call.Thinks {
		return a.think(ctx, d)
	}
	if call.Load {
		s, position, err := client.Load(ctx, a.client, d)
		if err != nil {
			return failure(ctx, err)
		}
		return history.Return{Result: history.Loaded, State: s.Notes, Position: position}
	}
	made, err := client.Decide(ctx, a.client, d)
	switch {
	case err != nil:
		return failure(ctx, err)
	case len(made.Events) == 0:
		return history.Return{Result: history.Empty, State: made.State.Notes}
	}
	return history.Return{Result: history.Committed, State: made.State.Notes, Position: made.Result.Last}
}

// thinkerTries limits the conflicts of a call that appends on its read. The other applications use the same number.
const thinkerTries = 30

// think follows the manual's recipe for agents.
func (a *goApp) think(ctx context.Context, d client.Decider[state]) history.Return {
	var options []client.AppendOption
	if d.Settles != nil {
		options = append(options, client.Settles(d.Settles))
	}
	isConflict := func(err error) bool {
		p, ok := errors.AsType[*client.Problem](err)
		return ok && p.Code == client.CodeConditionFailed && !client.IsUnknown(err)
	}
	s, read, err := client.LoadRead(ctx, a.client, d)
	for tries := 1; err == nil; tries++ {
		var w client.Writes
		if w, err = d.Writes(&s); err != nil {
			break
		}
		if len(w.Events) == 0 {
			return history.Return{Result: history.Empty, State: s.Notes}
		}
		var result client.Result
		if result, err = a.client.AppendOn(ctx, read, w, options...); err == nil {
			return history.Return{Result: history.Committed, State: s.Notes, Position: result.Last}
		}
		if !isConflict(err) || tries == thinkerTries {
			break
		}

		var missed []event.Event
		if missed, read, err = a.client.Missed(ctx, read); isConflict(err) {
			s, read, err = client.LoadRead(ctx, a.client, d)
		}
		for i := 0; i < len(missed) && err == nil; i++ {
			err = fold(&s, &missed[i])
		}
	}
	return failure(ctx, err)
}

func failure(ctx context.Context, err error) history.Return {
	var erased *client.ErasedError
	switch {
	case ctx.Err() != nil:
		return crashed(errors.Join(context.Cause(ctx), err))
	case errors.Is(err, errRejected):
		return history.Return{Result: history.Rejected}
	case errors.As(err, &erased):
		return history.Return{Result: history.SawErased, Position: erased.Position}
	case client.IsUnknown(err):
		return history.Return{Result: history.Unresolved, Error: err.Error()}
	case client.IsUnavailable(err), errors.As(err, new(*client.Problem)), errors.As(err, new(*client.RowStoppedError)):
		return history.Return{Result: history.NotWritten, Error: err.Error()}
	}
	return crashed(err)
}

func crashed(err error) history.Return {
	return history.Return{Result: history.Crashed, Error: err.Error()}
}
