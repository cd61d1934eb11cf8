package backup

import (
	"testing"
	"time"

	"cairn/event"
)

func TestRestore_KeepsBanOfErasedUser(t *testing.T) {
	for _, addedBefore := range []bool{true, false} {
		inWorld(t, func(w *world, old *site) {
			old.requireTokens()
			old.append(20)
			moment, user := time.Now(), old.addUser("ann")
			if old.append(1); addedBefore {
				moment = time.Now()
			}
			old.revoke(user)
			old.do(event.SystemCommand(event.StreamAccess, event.TypeUserAdded, event.UserAdded{Name: "#1", Subject: subject("ann"), Checked: old.last(), Banned: true}))
			must(t, old.erase(user))
			old.stop()
			s, _, err := w.restore(RestoreOptions{Time: moment}, "")
			must(t, err)
			if known := s.machine.Access(); known.RevokedUser("#1") == nil || len(known.Callers()) > 0 {
				t.Errorf("added before the restore point: %t: the user is not banned", addedBefore)
			}
		})
	}
}
