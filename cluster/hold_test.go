package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Damage suspends compaction until it is repaired or a limit is reached. Compaction then needs no further append.
func TestHold_Ends(t *testing.T) {
	for _, end := range []string{"repair", "time", "size"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { holdEnds(t, end) })
		})
	}
}

func holdEnds(t *testing.T, end string) {
	damage := errors.New("injected damage")
	var repaired atomic.Bool
	c := newMemCluster(t, 1, func(_ int, cfg *Config) {
		cfg.TrailingBytes = 1
		cfg.DamagedSince = func(uint64) error {
			if repaired.Load() {
				return nil
			}
			return damage
		}
	})
	defer c.closeAll()
	n := c.nodes[c.leader()]
	c.propose(0, "1")
	if err := n.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	err := n.ResumeCompaction(t.Context())
	if oldest := n.log.Oldest(); !errors.Is(err, damage) || oldest != 1 {
		t.Fatalf("during the hold: got %v and oldest entry %d, want the damage and 1", err, oldest)
	}

	switch end {
	case "repair":
		repaired.Store(true)
	case "time":
		n.hold.since = n.hold.since.Add(-holdTime)
	case "size":
		n.hold.base -= n.cfg.SnapshotBytes + holdBytes
	}
	err = n.ResumeCompaction(t.Context())
	if oldest := n.log.Oldest(); err != nil || oldest == 1 {
		t.Errorf("after the hold: got %v and oldest entry %d, want no error and a compacted log", err, oldest)
	}
}
