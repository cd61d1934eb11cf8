package reads

import (
	"cmp"
	"errors"

	"cairn/cluster"
	"cairn/httpapi/request"
)

// errUnconfirmed means that nothing was sent, and that the read must be made after an ordinary read barrier.
var errUnconfirmed = errors.New("no quorum has confirmed the read")

// readBeginner is a cluster that can start a read barrier without waiting for it. In-memory nodes have no quorum round,
// so they do not implement it.
type readBeginner interface {
	BeginRead() (confirmed func() bool)
}

var _ readBeginner = (*cluster.Node)(nil)

// readDuringRound serves a linearizable page of a stream by reading it while the quorum round is under way. Errors such
// as "not found" describe the state too, so they need the same confirmation as events.
func (s *Service) readDuringRound(x *request.Exchange, req listRequest) error {
	leader, ok := s.Cluster.(readBeginner)
	q := &req.options
	needsOnlyRound := !q.Local && q.At.N == 0 && max(q.Min.N, q.After.N) <= s.Applied()
	isPageOfStream := req.encoder.hasEnvelope() && req.span.stream != ""
	if !ok || !needsOnlyRound || !isPageOfStream {
		return errUnconfirmed
	}
	round := leader.BeginRead()
	if round == nil {
		return errUnconfirmed
	}
	l := newListing(x, req, round)
	defer func() { _ = l.sink.confirm() }() // end the round after a panic too
	err := s.awaitAndList(l)
	err = cmp.Or(l.sink.confirm(), err)
	if errors.Is(err, errUnconfirmed) {
		delete(x.Header(), "Cairn-Position")
		delete(x.Header(), "Cairn-Rewritten")
	}
	return err
}
