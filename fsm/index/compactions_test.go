package index

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// compactable is a fake store with pending compactions.
type compactable struct {
	waiting, running int
	asked            func() // called when the scheduler polls for pending compactions
}

func (s *compactable) GetAllowedWithoutPermission() int { return 1 }

func (s *compactable) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	waiting := s.waiting > 0
	if s.asked != nil {
		s.asked()
	}
	return waiting, pebble.WaitingCompaction{}
}

func (s *compactable) Schedule(pebble.CompactionGrantHandle) bool {
	s.waiting--
	s.running++
	return true
}

func TestCompactions(t *testing.T) {
	var c compactions
	s := &compactable{waiting: 2}
	c.Register(1, s)
	tries := func(want bool, when string) {
		t.Helper()
		if ok, _ := c.TrySchedule(); ok != want {
			t.Errorf("%s a compaction may begin: %v", when, ok)
		}
	}
	runs := func(want int, when string) {
		t.Helper()
		if s.running != want {
			t.Errorf("%s %d compactions were begun, want %d", when, s.running, want)
		}
	}
	tries(false, "before start")
	runs(0, "before start")
	c.start()
	runs(1, "after start")
	tries(false, "while one runs")
	c.Done()
	runs(2, "after the first")
	c.Done()
	runs(2, "when nothing waits")
	tries(true, "when none runs")

	// A compaction that is requested while the scheduler polls for work is denied, so the scheduler must poll again.
	s.asked = func() {
		s.asked = nil
		s.waiting++
		tries(false, "while the store is asked")
	}
	c.Done()
	runs(3, "after a refusal")
	c.Unregister()
	s.waiting = 1
	c.Done()
	runs(3, "after the end")
}
