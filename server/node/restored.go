package node

import (
	"context"
	"encoding/json"

	"cairn/event"
	"cairn/fsm"
)

// justRestored reports whether the log was restored from a backup and has received only system events since. It
// implements membership.Config.JustRestored.
func (n *Node) justRestored() (just bool, err error) {
	if len(n.machine.Ancestors()) == 0 {
		return false, nil
	}
	v := n.machine.View(0).WithDeleted()
	defer v.Close()
	err = v.Each(context.Background(), fsm.Selection{Backward: true}, func(e *event.Event) (more bool, err error) {
		if e.Stream != event.StreamLog || e.Type != event.TypeLogRestored {
			return event.IsSystem(e.Stream), nil
		}
		var r event.LogRestored
		err = json.Unmarshal(e.Data, &r)
		just = !r.Recovered
		return false, err
	})
	return just, err
}
