package apps

import (
	"context"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// holdDecider returns a decider whose state is the number of a hold's events. An open hold has one.
func holdDecider(stream string) client.Decider[int] {
	return client.Decider[int]{Streams: []string{stream}, Fold: func(n *int, _ *event.Event) error {
		*n++
		return nil
	}}
}

// command places or pays a hold.
func (a *goApp) command(ctx context.Context, c *history.HoldCommand) history.Return {
	d := holdDecider(c.Stream)
	d.DecideWithTimers = func(n *int) (client.Writes, error) {
		if *n != c.After {
			return client.Writes{}, errRejected
		}
		w := client.Writes{Events: []event.Event{{Type: c.Type, Tags: []string{c.Tag}}}}
		if c.Timer != "" {
			delay, err := time.ParseDuration(c.Timer)
			if err != nil {
				return client.Writes{}, err
			}
			w.Timers = []client.NewTimer{{In: delay, Events: []event.Event{{Type: history.HoldExpired}}, Key: c.Stream, NoLaterEvents: !a.naive}}
		}
		if c.CancelsTimer {
			w.CancelTimers = []string{c.Stream + "/0"}
		}
		return w, nil
	}
	made, err := client.Decide(ctx, a.client, d)
	if err != nil {
		return failure(ctx, err)
	}
	return history.Return{Result: history.Committed, Position: made.MinPosition()}
}

// timeouts returns the workflow that expires unpaid holds.
func (a *goApp) timeouts() process.Definition {
	const paid = history.HoldPaid + ".go"
	return process.Definition{
		Name: history.HoldWorkflow + "go", Key: history.HoldCategory, Begins: history.HoldPlaced + ".go", Hears: []string{paid},
		Run: func(p *process.Process) error {
			if p.WaitFor(history.HoldTime, paid) != nil {
				return nil
			}
			return a.expire(p)
		},
	}
}

func (a *goApp) expire(p *process.Process) error {
	expired := []event.Event{{Stream: p.Begun.Stream, Type: history.HoldExpired}}
	if a.naive {
		_, err := process.Do(p, history.HoldChecked, func(_ context.Context, s *process.Step) (any, error) {
			time.Sleep(StepTime)
			s.Also = expired
			return nil, nil
		})
		return err
	}
	d := holdDecider(p.Begun.Stream)
	d.Decide = func(n *int) ([]event.Event, error) {
		if *n != 1 {
			return nil, nil
		}
		time.Sleep(StepTime)
		return expired, nil
	}
	_, err := process.Decide(p, history.HoldChecked, d)
	return err
}
