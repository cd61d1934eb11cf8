package app

import (
	"context"
	"encoding/json"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/jepsen-lite/releases/refund"
)

func (in *instance) review(ctx context.Context, v refund.Version) error {
	refunds := process.Definition{
		Name:   in.Prefix + "refunds",
		Key:    "refund",
		Begins: in.Prefix + "Requested",
		Hears:  []string{in.Prefix + refund.Approved, in.Prefix + refund.Rejected, in.Prefix + refund.Settled, in.Prefix + refund.Bounced},
		Run:    func(p *process.Process) error { return in.payOut(p, v) },
		Strict: v.Strict,
	}
	if v.Removes {
		refunds.Removed = []string{"Authorised", "Voided"}
	}
	if err := refunds.Define(ctx, in.client); err != nil {
		return err
	}
	in.workers.Go(func() { in.stop(refunds.Work(in.working, in.client, client.WorkOptions{})) })
	return nil
}

// payOut is the workflow that package refund describes.
func (in *instance) payOut(p *process.Process, v refund.Version) error {
	// A side effect is an append of its own, so it remains even if the node then rejects the step's result.
	effect := func(name string) func(context.Context, *process.Step) (bool, error) {
		return func(ctx context.Context, step *process.Step) (bool, error) {
			_, err := in.client.Append(ctx, p.Begun.Stream, []event.Event{{Type: name, Data: []byte("{}")}}, client.IdempotencyKey(step.Key))
			return true, err
		}
	}
	var request struct{ Amount int }
	if err := json.Unmarshal(p.Begun.Data, &request); err != nil {
		return err
	}
	if _, err := process.Do(p, "Reserved", effect("Reserved")); err != nil {
		return err
	}
	if v.Releases {
		process.OnFailure(p, "Released", effect("Released"))
	}
	if v.Authorises && (!v.Marked || p.FromNowOn("authorise")) {
		if _, err := process.Do(p, "Authorised", effect("Authorised")); err != nil {
			return err
		}
		process.OnFailure(p, "Voided", effect("Voided"))
	}
	threshold := v.Threshold
	if v.FormerThreshold != 0 && !p.FromNowOn("threshold") {
		threshold = v.FormerThreshold
	}
	if request.Amount > threshold {
		answer := p.Named("approval").WaitFor(time.Hour, in.Prefix+refund.Approved, in.Prefix+refund.Rejected)
		if answer == nil || answer.Type == in.Prefix+refund.Rejected {
			return process.Failure("not approved")
		}
	}
	if _, err := process.Do(p, "Paid", effect("Paid")); err != nil {
		return err
	}
	if v.Notifies {
		if _, err := process.Do(p, "Notified", effect("Notified")); err != nil {
			return err
		}
	}
	settlement := p.Named("settlement").Wait(in.Prefix+refund.Settled, in.Prefix+refund.Bounced)
	if settlement.Type == in.Prefix+refund.Bounced {
		return process.Failure("bounced")
	}
	return nil
}
