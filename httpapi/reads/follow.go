package reads

import (
	"context"
	"errors"
	"net/http"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// follow serves a subscription until the client disconnects or the server terminates it.
func (s *Service) follow(x *request.Exchange, q request.ReadOptions, from selection, as request.Format) error {
	if err := resume(x, &from); err != nil {
		return err
	}
	if err := x.BecomeSubscription(); err != nil {
		return err
	}
	if err := s.checkSuperseded(q); err != nil {
		return err
	}

	var lost <-chan struct{}
	if !q.Local {
		lost = s.leader.Lost()
		select {
		case <-lost:
			return s.leaderLost()
		default:
		}
	}

	s.Metrics.Subscribers.Inc()
	defer s.Metrics.Subscribers.Dec()
	version := request.Position{N: max(from.from, 1) - 1, Log: x.Log, Stream: from.stream}
	if err := s.awaitSubscription(x.Request.Context(), q, from.after, version); err != nil {
		return err
	}
	if from.after.N == 0 {
		known := span{stream: from.stream, version: from.from, at: s.Applied()}
		if err := known.checkDeleted(s.Reads); err != nil {
			return err
		}
	}

	f := &subscriber{
		s:       s,
		x:       x,
		ctx:     x.Request.Context(),
		lost:    lost,
		options: q,
		named:   q.Schemas.String(),
		from:    from.from,
		seen:    from.after,
		frame:   framer{sse: as == request.AsSSE, logID: s.Reads.LogID()},
		query:   from.filter.Query,
		span:    span{filter: from.filter, after: from.after.N, window: defaultWindow, follows: true},
		beat:    time.NewTicker(s.Heartbeat),
	}
	defer f.beat.Stop()
	f.span.filter.Stream = from.stream
	if from.stream != "" && from.after.N == 0 && len(from.filter.Query.Items) == 0 {
		f.span.stream = from.stream
		f.span.version = max(from.from, 1)
	}
	if err := f.checkNext(); err != nil {
		return err
	}
	if as == request.AsSSE {
		x.Stream(request.MediaSSE)
	} else {
		x.Stream(request.MediaLines)
	}

	x.SetPosition(from.after.N)
	x.WriteHeader(http.StatusOK)
	if x.Request.Method == http.MethodHead {
		return nil
	}
	if err := x.Flush(); err != nil {
		return err
	}
	x.LiftDeadline()
	return f.end(f.run())
}

// resume sets the subscription's start position from the Last-Event-ID header, if there is one.
func resume(x *request.Exchange, from *selection) error {
	values := x.Request.Header["Last-Event-Id"]
	if len(values) == 0 || values[0] == "" {
		return nil
	}
	at, ok := request.ParsePosition(values[0], x.Log)
	if !ok || len(values) > 1 {
		return request.Problemf(api.CodeInvalidRequest, "Last-Event-ID: must be a position, with or without @ and a log id")
	}
	from.after = at
	return nil
}

// awaitSubscription waits for what the response header depends on: the log ID and the client's min_position. It also
// validates the resume position. All other waiting happens after the response has started.
func (s *Service) awaitSubscription(ctx context.Context, q request.ReadOptions, after, version request.Position) error {
	logCreated := request.ReadOptions{Local: true, At: request.Position{N: max(1, q.Min.N)}, Timeout: q.Timeout}
	if _, err := s.AwaitRead(ctx, logCreated, []request.Position{after, q.Min, version}); err != nil {
		if p, ok := errors.AsType[*request.Problem](err); ok && p.Code == api.CodeLogChanged {
			p.Detail += ": undo the effects of the events that only the old log has, or begin again from the start"
		}
		return err
	}
	return s.checkSeen(ctx, q.Local, after)
}

// checkSeen returns an error if the subscriber's resume position is beyond the end of the log. Waiting for that
// position instead would make the subscriber miss the events before it.
func (s *Service) checkSeen(ctx context.Context, local bool, after request.Position) error {
	if local {
		return nil
	}
	return s.CheckEndSoon(ctx, after.N)
}

// checkSuperseded returns an error if a failover has replaced this node's log, unless the subscriber accepts stale data.
// The read barrier does not detect this, because the old voters may still have a quorum.
func (s *Service) checkSuperseded(q request.ReadOptions) error {
	if q.Local {
		return nil
	}
	return s.Cluster.Superseded()
}
