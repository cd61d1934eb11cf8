package removal

import (
	"testing"
	"time"

	"cairn/client/api"
	"cairn/fsm/removed"
)

func TestBatcher(t *testing.T) {
	var b batcher
	now, part := time.Unix(1, 0), removed.ErasedPart{Position: 7}
	stuck, idle := func(removed.ErasedPart) bool { return true }, func(removed.ErasedPart) bool { return false }
	if b.holds(now, stuck) {
		t.Fatal("the first release waits")
	}
	for range 2 { // the wait starts over after a completed removal
		for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 480} {
			b.note(part, now)
			if now = now.Add(seconds * time.Second); !b.holds(now.Add(-1), stuck) || b.holds(now, stuck) {
				t.Fatalf("the wait is %s, want %d s", b.wait, seconds)
			}
		}
		if b.note(part, now); b.holds(now, idle) {
			t.Fatal("a release waits although no node is working")
		}
	}
	if b.note(part, now); b.holds(now.Add(time.Hour), stuck) || b.wait != 0 {
		t.Errorf("an hour after a release, the wait is still %s", b.wait)
	}
}

func TestWorking(t *testing.T) {
	for name, tt := range map[string]struct {
		node api.ErasureNode
		want bool
	}{
		"local files": {api.ErasureNode{Released: true}, true},
		"archive":     {api.ErasureNode{Released: true, Gone: true, Archive: &api.ErasureArchive{}}, true},
		"done":        {api.ErasureNode{Released: true, Gone: true, Archive: &api.ErasureArchive{Gone: true}}, false},
		"no archive":  {api.ErasureNode{Released: true, Gone: true}, false},
		"Object Lock": {api.ErasureNode{Released: true, Gone: true, Archive: &api.ErasureArchive{KeptUntil: time.Unix(1, 0)}}, false},
		"failing":     {api.ErasureNode{Released: true, Failure: "corrupt"}, false},
		"down":        {api.ErasureNode{Error: awayError}, false},
	} {
		if got := working(tt.node); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
