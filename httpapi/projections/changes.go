package projections

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/httpapi/request"
)

const defaultChanges = 1000 // default number of changed rows per response

// readRowChanges handles GET /v1/projections/{name}/changes.
func (s *Service) readRowChanges(x *request.Exchange, name string) error {
	p := x.Params() // consistency=local is not accepted, because a lagging node could return older rows
	read := p.ReadOptions()
	after := checkpoint(p, "after")
	wait := p.Duration("wait", 0, request.MaxWait)
	if wait > 0 && read.At.N > 0 {
		p.Fault("wait", "cannot be combined with at_position; leave one of them out")
	}
	q := rows.ChangesQuery{At: read.At.N, Limit: int(p.Number("limit", defaultChanges, 1, request.MaxLimit)), Bytes: request.PageBytes}
	q.Prefix = p.Bounded("prefix", request.MaxRowKey)
	least, err := x.AwaitOptions(p, read)
	if err != nil {
		return err
	}
	if wait > 0 {
		if err := x.BecomeStream(); err != nil {
			return err
		}
		x.LiftDeadline()
	}
	ctx := x.Within(wait + read.Timeout)
	known, err := s.knowsRows(ctx, after)
	if err != nil {
		return err
	}
	if known {
		q.After = after.N
	}
	c, err := awaitChanges(x, ctx, name, q, least, wait)
	if gone := x.EndReason(); gone != nil {
		return gone
	}
	if err != nil {
		return s.projectionError(err, name)
	}
	if !known && c.Compare != "" {
		c.Compare = rows.CompareHistory
	}
	if c.UnmatchedPattern {
		x.WarnOfPrefix(q.Prefix)
	}
	return s.answerChanges(x, &c)
}

// checkpoint parses the position up to which the client's copy of the rows is current. It may belong to any log.
func checkpoint(p *request.Params, name string) request.Position {
	at, ok := request.ParsePosition(p.Text(name), p.Log)
	if p.Has(name) && !ok {
		p.Fault(name, "must be the checkpoint of an earlier response: a position, @ and a log id")
	}
	return at
}

// knowsRows reports whether a client's rows as of position at can be updated incrementally. Rows from an earlier log
// cannot, because a restore may have omitted payloads that contributed to them.
func (s *Service) knowsRows(ctx context.Context, at request.Position) (bool, error) {
	if at.N > 0 && at.Log != "" && at.Log != s.Reads.LogID() {
		return false, nil
	}
	err := s.CheckEnd(ctx, at.N)
	if request.HasCode(err, api.CodeBeyondEnd) {
		return false, nil
	}
	return true, err
}

// awaitChanges returns the changed rows, long-polling for up to wait if there are none.
func awaitChanges(x *request.Exchange, ctx context.Context, name string, q rows.ChangesQuery, least uint64, wait time.Duration) (rows.Changes, error) {
	if wait == 0 {
		return x.Node.Rows.RowChanges(ctx, name, q, least)
	}
	polling, stop := context.WithTimeout(ctx, wait)
	defer stop()
	defer context.AfterFunc(x.Ending, stop)()
	return x.Node.Rows.AwaitChanges(ctx, polling, name, q, least)
}

func (s *Service) answerChanges(x *request.Exchange, c *rows.Changes) error {
	x.SetPosition(c.AsOf)
	answer := RowChanges{
		Compare: string(c.Compare), More: c.Through < c.AsOf, Checkpoint: strconv.FormatUint(c.Through, 10) + "@" + s.Reads.LogID(),
		AsOf: AsOf(c.AsOf), Generation: Generation(c.Generation),
	}
	if c.Compare == "" {
		answer.Rows, answer.Ended = rowsOf(c.Rows), make([]RowKey, len(c.Ended))
		for i, key := range c.Ended {
			answer.Ended[i] = RowKey(key)
		}
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}
