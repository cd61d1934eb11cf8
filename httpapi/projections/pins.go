package projections

import (
	"context"

	"cairn/event"
	"cairn/feature/rows/intent"
	"cairn/fsm/projection"
	"cairn/httpapi/request"
)

var (
	paramDefinerPins = request.Param{Name: request.HeaderPins, Form: "string min=1", Text: "The schema versions that the client pins, as for an append. " +
		"From cluster version 11, the definition records them for the types that its `schemas` omits."}
	paramDeciderPins = request.Param{Name: request.HeaderPins, Form: "string min=1", Text: "The schema versions of a client that decides on the row, as for an append. " +
		"The read fails with `schema-unknown` if the row is computed from a version with other values, unless the projection lists the client's in `readers`."}
)

// pinned returns a submitted definition with the schema versions that it was written for.
func (s *Service) pinned(ctx context.Context, x *request.Exchange, name string, body []byte) ([]byte, error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return nil, err
	}
	return pinnedIn(s.Reads.Catalog(), x, name, body)
}

// pinnedIn is like pinned, for the definitions in c.
func pinnedIn(c *projection.Catalog, x *request.Exchange, name string, body []byte) ([]byte, error) {
	pins, err := x.HeaderPins()
	if err != nil || x.Node.Reads.ClusterVersion() < event.ClusterVersionPinnedProjections {
		return body, err
	}
	return intent.Pin(c, name, body, pins)
}

// checkDecider rejects the row read of a decision, which declares its client's pins, if the rows have another unit.
func (s *Service) checkDecider(x *request.Exchange, name string) error {
	if len(x.Request.Header[request.HeaderPins]) == 0 {
		return nil
	}
	pins, err := x.HeaderPins()
	if err != nil {
		return err
	}
	return s.CheckRowUnits(name, pins)
}
