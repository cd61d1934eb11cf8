package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// The size limit of a hold counts from the last check without damage, not from the start of the node.
func TestHold_IgnoresEarlierWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		damage := errors.New("injected damage")
		var damaged atomic.Bool
		c := newMemCluster(t, 1, func(_ int, cfg *Config) {
			cfg.DamagedSince = func(uint64) error {
				if damaged.Load() {
					return damage
				}
				return nil
			}
		})
		defer c.closeAll()
		n := c.nodes[c.leader()]

		// This has the effect of writing more than a hold allows.
		n.hold.lock <- struct{}{}
		n.hold.base -= n.cfg.SnapshotBytes + n.cfg.TrailingBytes + holdBytes
		<-n.hold.lock
		if err := n.checkHold(); err != nil {
			t.Fatalf("without damage: got %v, want no hold", err)
		}

		damaged.Store(true)
		if err := n.checkHold(); !errors.Is(err, damage) {
			t.Errorf("with new damage: got %v, want a hold", err)
		}
	})
}
