package removal

import (
	"testing"
	"time"

	"cairn/client/api"
	"cairn/fsm/removed"
)

func TestBatcher(t *testing.T) {
	var b permitDelay
	now, part := time.Unix(1, 0), removed.ErasedPart{Position: 7}
	stuck, idle := func(removed.ErasedPart) bool { return true }, func(removed.ErasedPart) bool { return false }
	if b.mustWait(now, stuck) {
		t.Fatal("the first release waits")
	}
	for range 2 { // the wait starts over after a completed removal
		for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 480} {
			b.notePermit(part, now)
			if now = now.Add(seconds * time.Second); !b.mustWait(now.Add(-1), stuck) || b.mustWait(now, stuck) {
				t.Fatalf("the wait is %s, want %d s", b.maxDelay, seconds)
			}
		}
		if b.notePermit(part, now); b.mustWait(now, idle) {
			t.Fatal("a release waits although no node is working")
		}
	}
	if b.notePermit(part, now); b.mustWait(now.Add(time.Hour), stuck) || b.maxDelay != 0 {
		t.Errorf("an hour after a release, the wait is still %s", b.maxDelay)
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
		"down":        {api.ErasureNode{Error: nodeDownText}, false},
	} {
		if got := isWiping(tt.node); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
