package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/jepsen-lite/releases/bank"
)

// Connect returns a client that is patient enough for an overloaded machine.
func Connect(nodes []string, pins map[string]uint32) (*client.Client, error) {
	return client.New(client.Config{
		Nodes:          nodes,
		Schemas:        pins,
		AttemptTimeout: 15 * time.Second,
		RetryFor:       time.Minute,
		Logger:         slog.New(slog.DiscardHandler),
	})
}

type goApp struct {
	mu        sync.Mutex
	instances map[string]*instance // by deployment ID; guarded by mu
}

// instance is a running deployment. It receives one command at a time.
type instance struct {
	bank.Code
	client    *client.Client
	aggregate *client.Aggregate[[]string]
	working   context.Context // done, with the reason, when a worker has ended
	stop      context.CancelCauseFunc
	workers   sync.WaitGroup
}

func (a *goApp) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, in := range a.instances {
		_ = in.retire() // only an aborted run leaves instances, and it has no verdict
	}
}

func (a *goApp) Do(ctx context.Context, d *Deployment, c Command) string {
	in, err := a.instance(d, c.Op == Retire)
	if err != nil {
		return Failure(err)
	}
	result, err := in.do(ctx, c)
	if client.IsUnknown(err) {
		return Unknown
	}
	problem, isProblem := errors.AsType[*client.Problem](err)
	switch {
	case isProblem && client.IsGuardFailed(err):
		return "rejected: " + problem.Message
	case isProblem:
		return Failure(fmt.Errorf("%s: %w", problem.Code, err))
	case err != nil:
		return Failure(err)
	}
	return result
}

func (a *goApp) instance(d *Deployment, remove bool) (*instance, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	in := a.instances[d.ID]
	if in == nil {
		c, err := Connect(d.Nodes, d.Pins)
		if err != nil {
			return nil, err
		}
		in = &instance{Code: d.Code, client: c}
		in.aggregate = client.NewAggregate(client.AggregateConfig[[]string]{Fold: in.fold, Clone: slices.Clone[[]string]})
		in.working, in.stop = context.WithCancelCause(context.Background())
		a.instances[d.ID] = in
	}
	if remove {
		delete(a.instances, d.ID)
	}
	return in, nil
}

func (in *instance) do(ctx context.Context, c Command) (string, error) {
	switch c.Op {
	case Append, Schedule:
		return OK, in.append(ctx, c)
	case Refund:
		return in.refund(ctx, c)
	case Read:
		return in.read(ctx, c.Stream)
	case List:
		return in.list(ctx)
	case Define:
		return OK, in.define(ctx, c)
	case Spend:
		return in.spend(ctx, c)
	case Review:
		return OK, in.review(ctx, *c.Workflow)
	case Work:
		return OK, in.work(ctx)
	}
	return OK, in.retire()
}

func (in *instance) encode(c Command) (events []event.Event, err error) {
	form := in.Forms[c.Kind]
	e := event.Event{Stream: c.Stream, Type: form.Type, Tags: []string{"of:" + c.Stream}}
	if c.Kind == bank.Scanned {
		e.ContentType = "application/octet-stream"
		e.Data = []byte{0xff, byte(c.Amount)}
		return []event.Event{e}, nil
	}
	data := form.Data(c.Amount, strings.Repeat("n", c.Note))
	delete(data, c.Omit)
	for field, value := range c.Fields {
		data[field] = value
	}
	e.Data, err = json.Marshal(data)
	return []event.Event{e}, err
}

// amount returns the euros in a payload, or zero if they are not where the code expects them.
func (in *instance) amount(kind bank.Kind, data []byte) float64 {
	var value any
	if err := json.Unmarshal(data, &value); err != nil {
		return 0
	}
	for _, field := range in.Forms[kind].Path {
		object, _ := value.(map[string]any)
		value = object[field]
	}
	number, _ := value.(float64)
	return number / float64(in.Forms[kind].Scale)
}

// describe returns what an event means to this code.
func (in *instance) describe(e *event.Event) string {
	for kind, form := range in.Forms {
		switch {
		case form.Type != e.Type:
		case e.Erased:
			return fmt.Sprint(kind, " erased")
		case kind == bank.Scanned:
			return fmt.Sprintf("%s %x", kind, e.Data)
		default:
			return fmt.Sprint(kind, " ", in.amount(kind, e.Data))
		}
	}
	return "unknown " + e.Type
}

func (in *instance) fold(state *[]string, e *event.Event) error {
	*state = append(*state, in.describe(e))
	return nil
}

func (in *instance) append(ctx context.Context, c Command) error {
	events, err := in.encode(c)
	if err != nil {
		return err
	}
	if c.Op == Schedule {
		_, err = in.client.AppendIn(ctx, time.Duration(c.Delay)*time.Millisecond, event.Append{Events: events, Key: c.Key})
	} else {
		_, err = in.client.Append(ctx, c.Stream, events, client.IdempotencyKey(c.Key))
	}
	return err
}

func (in *instance) refund(ctx context.Context, c Command) (string, error) {
	d := client.Decider[[]string]{Decide: func(state *[]string) ([]event.Event, error) {
		if slices.Contains(*state, fmt.Sprint("Refunded ", c.Amount)) {
			return nil, nil
		}
		return in.encode(c)
	}}
	if c.Query {
		d.Query.Items = []event.QueryItem{{Types: []string{in.Forms[bank.Deposited].Type, in.Forms[bank.Refunded].Type}, Tags: []string{"of:" + c.Stream}}}
	} else {
		d.Streams = []string{c.Stream}
	}
	if c.Cached {
		d.Aggregate = in.aggregate
	} else {
		d.Fold = in.fold
	}
	made, err := client.Decide(ctx, in.client, d)
	return fmt.Sprintf("%d refunds after %s", len(made.Events), strings.Join(made.State, ", ")), err
}

func (in *instance) read(ctx context.Context, stream string) (string, error) {
	var lines []string
	for e, err := range in.client.AllOfStream(ctx, stream, client.ReadOptions{}) {
		if err != nil {
			return "", err
		}
		lines = append(lines, in.describe(&e))
	}
	return strings.Join(lines, ", "), nil
}

func (in *instance) list(ctx context.Context) (string, error) {
	var lines []string
	options := client.RowsOptions{Index: in.Index, Limit: 4}
	for {
		page, err := in.client.RowsPage(ctx, in.Prefix+"accounts", options)
		if err != nil {
			return "", err
		}
		for _, row := range page.Rows {
			var state struct{ Balance float64 }
			if err := json.Unmarshal(row.State, &state); err != nil {
				return "", err
			}
			lines = append(lines, fmt.Sprint(row.Key, " ", state.Balance))
		}
		if page.Next == "" {
			return strings.Join(lines, ", "), nil
		}
		options.After = page.Next
	}
}

func (in *instance) work(ctx context.Context) error {
	orders := process.Definition{Name: in.Prefix + "fulfil", Key: "of", Begins: in.Forms[bank.Placed].Type, Hears: in.Hears, Run: in.fulfil}
	if err := orders.Define(ctx, in.client); err != nil {
		return err
	}
	in.workers.Go(func() { in.stop(orders.Work(in.working, in.client, client.WorkOptions{})) })
	in.workers.Go(func() { in.stop(in.client.Work(in.working, in.Prefix+"rewards", in.reward, client.WorkOptions{})) })
	return nil
}

func (in *instance) retire() error {
	early := context.Cause(in.working)
	in.stop(nil)
	in.workers.Wait()
	in.client.Close()
	return early
}

func (in *instance) reward(ctx context.Context, d *client.Delivery) error {
	reward := event.Event{Type: "Rewarded", Data: fmt.Appendf(nil, `{"text":%q}`, in.describe(&d.Event))}
	_, err := in.client.Append(ctx, in.Prefix+"rewards", []event.Event{reward}, client.Settles(d))
	return err
}

func (in *instance) fulfil(p *process.Process) error {
	order := p.Begun.Stream
	charged, err := process.Do(p, in.Forms[bank.Charged].Type, func(ctx context.Context, step *process.Step) (json.RawMessage, error) {
		if err := in.charge(ctx, order, step.Key); err != nil {
			return nil, err
		}
		return json.Marshal(in.Forms[bank.Charged].Data(int(in.amount(bank.Placed, p.Begun.Data)), ""))
	})
	if err != nil {
		return err
	}
	limit := time.Hour
	if strings.HasSuffix(order, Unpaid) {
		limit = time.Second
	}
	outcome := "timeout"
	paid := p.WaitFor(limit, in.Forms[bank.Paid].Type)
	if paid != nil {
		outcome = in.describe(paid)
	}
	text := fmt.Sprintf("%s, Charged %v, %s", in.describe(&p.Begun), in.amount(bank.Charged, charged), outcome)
	_, err = process.Do(p, "Closed", func(context.Context, *process.Step) (map[string]string, error) {
		return map[string]string{"text": text}, nil
	})
	return err
}

func (in *instance) charge(ctx context.Context, order, key string) error {
	_, err := in.client.Append(ctx, "gateway-"+order, []event.Event{{Type: "CardCharged", Data: []byte("{}")}}, client.IdempotencyKey(key))
	if err != nil || !strings.HasSuffix(order, Stalled) {
		return err
	}
	cleared, err := in.client.Head(ctx, "cleared-"+order)
	if err == nil && cleared == 0 {
		return client.Park(Stalled)
	}
	return err
}
