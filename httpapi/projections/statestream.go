package projections

import (
	"context"
	"net/http"

	"cairn/feature/rows"
	"cairn/httpapi/apischema"
	"cairn/httpapi/request"
)

// stateRead describes a read of a row or stream state: the point in time to read (moment), and the position up to which
// events must have been processed (least).
type stateRead struct {
	request.ReadOptions
	moment rows.Moment
	least  uint64
}

// stateReadOf parses the point-in-time and consistency parameters. at_version refers to the given stream.
func stateReadOf(p *request.Params, stream string) stateRead {
	a := stateRead{ReadOptions: p.ReadOptions()}
	a.moment = rows.Moment{Version: p.Number("at_version", 0, 1, request.MaxNumber), Position: a.At.N, Time: p.Moment("at_time")}
	p.KnowsStream(stream, a.moment.Version)
	given := 0
	for _, name := range [...]string{"at_version", "at_position", "at_time"} {
		if p.Has(name) {
			given++
			if given > 1 {
				p.Fault(name, "conflicts with another point in time; give one of at_version, at_position and at_time")
			}
		}
	}
	return a
}

// awaitState performs the read barrier for a state read. Even a past state is computed with the current projection
// definition, so the barrier is needed with at_position too. The caller must use the returned context, which carries
// the request's timeout.
func (s *Service) awaitState(x *request.Exchange, p *request.Params, read *stateRead) (ctx context.Context, err error) {
	if p.Err != nil {
		return nil, p.Err
	}
	ctx = x.Within(read.Timeout)
	barrier := read.ReadOptions
	if barrier.At.N > 0 {
		barrier.At, barrier.After = request.Position{}, barrier.At
	}
	if barrier.Local {
		barrier.Min.N = max(barrier.Min.N, read.moment.Position)
	}
	if read.least, err = s.AwaitRead(ctx, barrier, p.Positions); err != nil {
		return nil, err
	}
	if read.moment.Position > 0 {
		read.least = read.moment.Position
	}
	x.SetPosition(read.least) // set the header now so that a not-found response also has it
	return ctx, nil
}

// streamState handles GET /v1/streams/{stream}/state.
func (s *Service) streamState(x *request.Exchange, name string) error {
	p := x.Params()
	read := stateReadOf(p, name)
	wantOrigins := p.Flag("origins")
	ctx, err := s.awaitState(x, p, &read)
	if err != nil {
		return err
	}
	converter, err := s.Converter(ctx, read.ReadOptions)
	if err != nil {
		return err
	}
	var state rows.StreamState
	var valueOrigins rows.Origins
	if wantOrigins {
		state, valueOrigins, err = s.Rows.StreamOrigins(ctx, name, read.moment, read.least, converter.Upcasts)
	} else {
		state, err = s.Rows.StreamState(ctx, name, read.moment, read.least, converter.Upcasts)
	}
	if err != nil {
		v := s.Reads.View(state.AsOf) // explain the error as of the read's position, since newer events may exist by now
		defer v.Close()
		return s.StreamError(err, v, name, read.moment)
	}
	x.SetPosition(state.AsOf)
	answer := StreamState{
		Stream: apischema.StreamName(name), State: state.State, Version: state.Version, Events: state.Events, Position: state.Position,
		Replayed: state.Events, Final: state.Final, AsOf: AsOf(state.AsOf),
	}
	if wantOrigins {
		answer.Origins = originsOf(&valueOrigins)
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}

func originsOf(o *rows.Origins) ValueOrigins {
	all := ValueOrigins{Events: make([]ValueOrigin, len(o.Events)), LookedAt: uint64(o.LookedAt), Complete: o.Complete}
	for i, e := range o.Events {
		all.Events[i] = ValueOrigin{
			apischema.Position(e.Position),
			apischema.Version(e.Version),
			e.Type,
			apischema.StreamName(e.Stream),
			apischema.TimeOf(e.Time),
			e.By,
			e.Set,
		}
	}
	return all
}
