package removal

import (
	"context"
	"encoding/json"
	"fmt"

	"cairn/event"
)

// keepBans prevents revoked users from signing in as new users once p has erased their records. For each it appends a ban that omits the
// user's name. Erasing that ban in turn lifts it.
func (s *Remover) keepBans(ctx context.Context, p *ErasePlan) error {
	for _, e := range p.users {
		var user event.UserAdded
		if err := json.Unmarshal(e.Data, &user); err != nil {
			return fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
		}
		superseded := s.Reads.Access().User(user.Subject) != e.Position
		if user.Banned || superseded || s.Reads.ClusterVersion() < event.ClusterVersionBans {
			continue
		}
		ban := event.UserAdded{Name: fmt.Sprint("#", e.Position), Subject: user.Subject, Checked: p.Through, Banned: true}
		if _, err := s.Change(ctx, event.StreamAccess, event.TypeUserAdded, ban); err != nil {
			return err
		}
	}
	return nil
}
