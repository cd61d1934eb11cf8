package proofs

import (
	"cmp"
	"context"
	"net/http"

	"cairn/event"
	"cairn/fsm"
	"cairn/httpapi/request"
	"cairn/proof"
)

// readReceipt handles GET /v1/receipts/{position}.
func (s *Service) readReceipt(x *request.Exchange) error {
	position, err := s.AwaitEvent(x, x.Params(), (*fsm.View).Stored)
	if err != nil {
		return err
	}
	ctx := x.Within(request.DefaultTimeout)
	receipts, err := s.receipts(ctx, position, position)
	if err != nil {
		return err
	}
	return x.AnswerAs(request.MediaNote, http.StatusOK, receipts[0])
}

// receipts returns a receipt (an inclusion proof with a signed tree head) for each position from first to last. All use
// the same tree head. It waits until this node has applied the events.
func (s *Service) receipts(ctx context.Context, first, last uint64) ([][]byte, error) {
	if err := s.Reads.WaitPosition(ctx, last); err != nil {
		return nil, err
	}
	signed, err := s.signer.Head(ctx, 0)
	if err != nil {
		return nil, err
	}
	head, err := proof.Unsigned(signed)
	if err != nil {
		return nil, err
	}
	inclusions, err := s.inclusions(ctx, first, last, head.Size)
	if err != nil {
		return nil, err
	}
	var all [][]byte
	for _, in := range inclusions {
		record, err := s.record(in.Position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		receipt := proof.Receipt{Position: in.Position, Record: record, Hashes: in.Hashes, Head: signed}
		text, err := receipt.Marshal()
		if err != nil {
			return nil, err
		}
		all = append(all, text)
	}
	return all, nil
}

// AppendReceipts adds the "receipts" field to an append's JSON response. If the receipts cannot be created in time it
// omits them, because the append has already committed.
func (s *Service) AppendReceipts(ctx context.Context, body *request.Buffer, o *event.Outcome) {
	ctx, cancel := context.WithTimeout(ctx, request.DefaultTimeout)
	defer cancel()
	receipts, err := s.receipts(ctx, o.First, o.Last)
	if err != nil {
		s.Logger.Warn("an append is answered without its receipts", "position", o.First, "error", err)
		return
	}
	room := 0
	for _, r := range receipts {
		room += len(r) + len(r)/4
	}
	if body.Grow(room) != nil { // there is not enough memory
		return
	}
	body.B = append(body.B[:len(body.B)-1], `,"receipts":[`...)
	for i, r := range receipts {
		if i > 0 {
			body.B = append(body.B, ',')
		}
		body.B = request.AppendText(body.B, string(r))
	}
	body.B = append(body.B, "]}"...)
}
