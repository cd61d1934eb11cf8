package reads

import (
	"cmp"
	"errors"
	"time"

	"cairn/httpapi/request"
)

// errUnconfirmed means that nothing was sent, and that the read must be made after an ordinary read barrier.
var errUnconfirmed = errors.New("no quorum has confirmed the read")

// readDuringRound serves a linearizable page of a stream by reading it while the quorum round is under way. It does not
// modify l. Errors such as "not found" describe the state too, so they need the same confirmation as events.
func (s *Service) readDuringRound(l *listing, q request.ReadOptions, as request.Format) error {
	leader, ok := s.Cluster.(interface{ BeginRead() func() bool })
	needsOnlyRound := !q.Local && q.At.N == 0 && q.Min.N <= s.Applied()
	if !ok || !needsOnlyRound || as != request.AsPage || l.span.stream == "" {
		return errUnconfirmed
	}
	round := leader.BeginRead()
	if round == nil {
		return errUnconfirmed
	}
	attempt := *l
	if l.basis != nil {
		attempt.basis = new(*l.basis)
	}
	attempt.round, q.RoundBegun = round, true
	defer func() { _ = attempt.confirm() }() // end the round after a panic too
	err := s.awaitAndList(&attempt, q, as)
	if err = cmp.Or(attempt.confirm(), err); errors.Is(err, errUnconfirmed) {
		for _, name := range []string{"Cairn-Position", "Cairn-Rewritten"} {
			delete(l.x.Header(), name)
		}
	}
	return err
}

// confirm waits for the quorum round, if one is under way.
func (l *listing) confirm() error {
	round := l.round
	if l.round = nil; round == nil {
		return nil
	}
	defer l.x.ObserveReadWait(time.Now())
	if !round() {
		l.count = 0 // no events are sent, so none count as read
		return errUnconfirmed
	}
	return nil
}
