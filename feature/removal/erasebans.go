package removal

import (
	"context"
	"encoding/json"
	"fmt"

	"cairn/event"
)

// preserveBans prevents revoked users from signing in as new users once plan has erased their records. For each user it
// appends a ban that omits the user's name. Erasing that ban in turn lifts it.
func (remover *Remover) preserveBans(ctx context.Context, plan *ErasePlan) error {
	for _, e := range plan.userAddedEvents {
		var user event.UserAdded
		if err := json.Unmarshal(e.Data, &user); err != nil {
			return fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
		}
		superseded := remover.Reads.Access().User(user.Subject) != e.Position
		if user.Banned || superseded || remover.Reads.ClusterVersion() < event.ClusterVersionBans {
			continue
		}
		ban := event.UserAdded{Name: fmt.Sprint("#", e.Position), Subject: user.Subject, Checked: plan.AsOfPosition, Banned: true}
		if _, err := remover.Change(ctx, event.StreamAccess, event.TypeUserAdded, ban); err != nil {
			return err
		}
	}
	return nil
}
