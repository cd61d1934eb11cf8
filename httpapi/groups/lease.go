package groups

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/httpapi/request"
	"cairn/internal/idempotency"
)

// A lease gives one worker some events of a consumer group for a limited time. Its fence (fencing token) is a log
// position, which the worker quotes with its results (settle.go).
//
// A request has two phases: take obtains the lease, and deliver reads and encodes its events. An event that turns out not
// to fit the response, or the worker's schema versions, is released at once, so that it need not wait for the lease to expire.

// lease handles POST /v1/groups/{name}/lease.
func (s *Service) lease(x *request.Exchange, name string) error {
	p := x.Params()
	options := request.ReadOptions{Schemas: p.Schemas()}
	if p.Err != nil {
		return p.Err
	}
	want := dispatch.Request{Max: 1, Run: 1}
	wait := time.Duration(0)
	decodeMember := func(member string, d *event.Decoder) error { return LeaseMember(member, d, &want, &wait) }
	if err := x.Body.ReadObject(request.FreeBytes, decodeMember); err != nil {
		return err
	}

	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	if key != "" {
		want.ID = idempotency.ID(key, 0)
	}

	g, err := s.Worked(x.Request.Context(), x, name)
	if err != nil {
		return err
	}
	if _, err := s.Converter(x.Request.Context(), options); err != nil { // validate the requested schema versions before leasing any events
		return err
	}
	s.Readers.Add(x.Caller, g.Match.Filter().Query, options)
	leased, err := s.take(x, name, want, wait)
	if err != nil {
		return err
	}
	if leased != nil {
		leased.Again = leased.Again && key != "" // without an idempotency key, no client can have seen this lease before
		return s.deliver(x, g, leased, options, key == "")
	}
	x.SetPosition(s.Applied())
	return x.Answer(http.StatusOK, []byte(`{"deliveries":[]}`))
}

// take leases events from a consumer group, long-polling for up to wait. It returns a nil lease if the wait expires,
// the node shuts down, or the worker withdraws the request.
func (s *Service) take(x *request.Exchange, name string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error) {
	if wait > 0 {
		if err := x.BecomeStream(); err != nil {
			return nil, err
		}
		x.LiftDeadline()
	}
	polling, stop := context.WithCancelCause(x.Within(wait + request.AppendTimeout))
	defer stop(nil)
	defer context.AfterFunc(x.Ending, func() { stop(nil) })()
	l, err := s.work.Lease(polling, stop, name, want, wait)
	if l != nil {
		return l, nil
	}
	if p := x.EndReason(); p != nil {
		return nil, p
	}
	if x.Ending.Err() != nil {
		return nil, nil
	}
	return nil, err
}

// LeaseMember decodes one JSON field of a lease request into want or wait.
func LeaseMember(name string, d *event.Decoder, want *dispatch.Request, wait *time.Duration) error {
	switch name {
	case "worker":
		return decodeWorker(d, &want.Worker)
	case "max":
		return decodeCount(d, &want.Max)
	case "run":
		return decodeCount(d, &want.Run)
	case "wait":
		return decodeDuration(d, wait, request.MaxWait)
	}
	return event.ErrUnknownMember
}

// decodeWorker reads the name of a worker.
func decodeWorker(d *event.Decoder, to *string) error {
	if err := d.Text(to); err != nil {
		return err
	}
	if len(*to) > event.MaxID {
		return &event.TooLargeError{Size: len(*to), Limit: event.MaxID}
	}
	return nil
}

// decodeCount decodes a number of events between 1 and work.MaxEvents.
func decodeCount(d *event.Decoder, to *int) error {
	var n uint32
	if err := d.Uint32(&n); err != nil {
		return err
	}
	if n < 1 || n > work.MaxEvents {
		return errors.New("must be 1 to " + strconv.Itoa(work.MaxEvents))
	}
	*to = int(n)
	return nil
}

// decodeDuration reads a duration such as "20s".
func decodeDuration(d *event.Decoder, to *time.Duration, most time.Duration) error {
	var text string
	if err := d.Text(&text); err != nil {
		return err
	}
	var err error
	*to, err = event.ParseDuration(text)
	if err != nil || *to < 0 || *to > most {
		return errors.New(`must be a duration such as "500ms" or "20s", up to ` + most.String())
	}
	return nil
}

// deliver responds with the leased events and releases for redelivery any that cannot be sent. once means that the
// request has no idempotency key, so the lease cannot be fetched again. In that case deliver releases all events if the
// worker has disconnected.
func (s *Service) deliver(x *request.Exchange, g *group.Group, l *dispatch.Lease, q request.ReadOptions, once bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(x.Request.Context()), request.AppendTimeout)
	defer cancel()
	d := deliveries{x: x, body: x.Budget().NewBuffer(), lease: l, once: once}
	defer d.body.Release()
	for i := range l.Keys {
		first := dispatch.Delivery{ID: group.IDOfLeased(&l.Keys[i]), Position: l.Keys[i].Positions[0]}
		d.all = append(d.all, d.retry(first, 0, !once))
	}

	err := d.read(ctx, g, q)
	endReason := x.EndReason()
	switch {
	case err != nil: // the read's own error takes precedence
	case endReason != nil:
		err = endReason
	case once && x.Request.Context().Err() != nil:
		err = request.Gone(x.Request.Context().Err())
	}
	if err != nil {
		d.returned = d.all
	}
	s.work.Release(ctx, g, d.returned)
	if err != nil {
		return err
	}
	x.SetPosition(max(s.Applied(), l.Fence))
	return x.Answer(http.StatusOK, append(d.body.B, "]}"...))
}

// deliveries builds the response to a lease request.
type deliveries struct {
	x        *request.Exchange
	lease    *dispatch.Lease
	once     bool // the request has no idempotency key, so no other response can contain this lease
	body     *request.Buffer
	count    int
	all      []event.Result // results that release the whole lease: one for the first event of each ordering key
	returned []event.Result // results that release the events omitted from the response
}

// unreadPause is the redelivery delay for an event whose schema version the worker does not support. A newer worker may
// lease it afterwards.
const unreadPause = 5 * time.Second

// read encodes the leased events into d.body. It returns an error if no response can be sent.
func (d *deliveries) read(ctx context.Context, g *group.Group, q request.ReadOptions) error {
	s := d.x.Node
	if err := s.Reads.WaitPosition(ctx, d.lease.Fence); err != nil {
		return err
	}
	list, err := dispatch.Deliveries(s.Reads, d.lease, g.Name)
	if err != nil {
		return err
	}
	d.all = nil
	for i, delivery := range list { // on a retried request, the worker may already have acknowledged some of the events
		if i == 0 || delivery.ID != list[i-1].ID {
			d.all = append(d.all, d.retry(delivery, 0, !d.once))
		}
	}

	if err := CheckWork(d.x, g.Name); err != nil { // check again, because the group may have been redefined during the long poll
		return err
	}
	converter, err := s.Converter(ctx, q)
	if err != nil {
		return err
	}

	v := s.Reads.View(0)
	defer v.Close()
	d.body.B = append(d.body.B, `{"deliveries":[`...)
	var lastSendErr error // why the most recently released event could not be sent
	var releasedID group.ID
	for _, delivery := range list {
		if lastSendErr != nil && delivery.ID == releasedID {
			continue // released together with the earlier event that has the same ordering key
		}
		e, err := v.Event(delivery.Position)
		if errors.Is(err, fsm.ErrDeleted) {
			continue // the group skips the deleted event when the lease ends
		}
		if err != nil {
			return err
		}

		pause := unreadPause
		begun := false
		converted, sendErr := converter.Convert(&e)
		if sendErr == nil {
			pause = 0
			sendErr = d.add(ctx, delivery, converted)
			begun = !d.once && ctx.Err() != nil // another response for the same idempotency key may have included the event
		}
		if sendErr != nil {
			lastSendErr = sendErr
			releasedID = delivery.ID
			d.returned = append(d.returned, d.retry(delivery, pause, begun))
		}
	}
	if d.count == 0 && lastSendErr != nil {
		d.all = d.returned // keep the redelivery delays, so that the worker's next request gets later events
		return lastSendErr
	}
	d.x.Meter.CountRead(d.count)
	return nil
}

// retry returns the result that releases an event for redelivery, together with later events of the same ordering key.
// begun is false if no worker can have received the event.
func (d *deliveries) retry(delivery dispatch.Delivery, pause time.Duration, begun bool) event.Result {
	in := int64(pause)
	return event.Result{
		Key:      delivery.ID.Key,
		Position: delivery.Position,
		Fence:    d.lease.Fence,
		Result:   event.ResultRetry,
		In:       &in,
		Begun:    &begun,
	}
}

// add adds an event to the body, if there is room.
func (d *deliveries) add(ctx context.Context, delivery dispatch.Delivery, a request.SentEvent) error {
	if d.count > 0 && len(d.body.B)+len(a.Data) > request.PageBytes {
		return request.Problemf(api.CodeTooLarge, "the response has %d bytes already", len(d.body.B))
	}
	const (
		maxEscapedByte = len(`\u0000`)
		otherFields    = 128 // room for everything but the event and its key
	)
	if err := d.body.GrowWithin(ctx, a.JSONSize()+maxEscapedByte*len(delivery.ID.Key)+otherFields); err != nil {
		return err
	}

	b := d.body.B
	if d.count > 0 {
		b = append(b, ',')
	}
	b = event.AppendJSON(append(b, `{"event":`...), a.Event)
	if delivery.ID.Key != "" {
		b = request.AppendText(append(b, `,"key":`...), delivery.ID.Key)
	}
	b = strconv.AppendUint(append(b, `,"attempt":`...), uint64(delivery.Attempt), 10)
	b = strconv.AppendUint(append(b, `,"fence":`...), d.lease.Fence, 10)
	b = append(append(b, `,"expires_in":"`...), d.lease.Left.Round(time.Millisecond).String()...)
	b = append(b, '"')
	if delivery.Begun {
		b = append(b, `,"redelivered":true`...)
	}
	d.body.B = append(b, '}')
	d.count++
	return nil
}
