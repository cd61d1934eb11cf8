package groups

import (
	"context"
	"slices"

	"cairn/fsm/group"
)

// Decide redelivers parked or delayed events (result is event.ResultRedo) or drops parked events (event.ResultDrop). It
// does not check permissions.
func (s *Service) Decide(ctx context.Context, g *group.Group, positions []uint64, result string) error {
	for chunk := range slices.Chunk(positions, maxWork) {
		if _, err := s.decideChunk(ctx, g, chunk, result); err != nil {
			return err
		}
	}
	return nil
}
