package client

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestNodes_Nearest(t *testing.T) {
	n := &nodes{seeds: []string{"a", "b", "c"}, leader: "c"}
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"the first measurement", func() { n.noteReady(readyNode{"b", 100}, false) }, "b"},
		{"a response from the leader", func() { n.answered("c", "c", false) }, "b"},
		{"a slightly faster node", func() { n.noteReady(readyNode{"a", 90}, false) }, "b"},
		{"a much faster node", func() { n.noteReady(readyNode{"a", 50}, false) }, "a"},
		{"its failure", func() { n.failed("a") }, "b"},
		{"its status, which does not show that it is ready", func() { n.answered("a", "", false) }, "b"},
		{"its next measurement", func() { n.noteReady(readyNode{"a", 50}, false) }, "a"},
		{"a failed readiness check", func() { n.noteUnready("a") }, "b"},
	} {
		step.do()
		if got := n.pick(false, nil); got != step.want {
			t.Errorf("after %s, reads go to %s, want %s", step.name, got, step.want)
		}
		if got := n.pick(true, nil); got != "c" {
			t.Errorf("after %s, writes go to %s, want c", step.name, got)
		}
	}
}

// A node that has just failed a read may not know yet that it is behind.
func TestNodes_FailurePostponesMeasurement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &nodes{seeds: []string{"a", "b"}}
		n.measureDue()
		n.noteReady(readyNode{"a", 1}, false)
		time.Sleep(measureEvery - time.Second)
		n.failed("a")
		time.Sleep(measureEvery - time.Second)
		if n.measureDue() {
			t.Error("the nodes are measured less than an interval after the failure")
		}
		n.failed("a") // further probes of a dead node must not prevent measurements
		time.Sleep(time.Second)
		if !n.measureDue() {
			t.Error("the nodes are not measured an interval after the failure")
		}
	})
}

func TestNodes_FormerMemberIsNotMeasured(t *testing.T) {
	n := &nodes{seeds: []string{"a"}}
	n.learn([]string{"a", "b"}, "a", 0)
	n.noteReady(readyNode{"b", 1}, false)
	n.learn([]string{"a", "c"}, "a", 0)
	if got, want := n.toMeasure(), []string{"a", "c"}; !slices.Equal(got, want) {
		t.Errorf("got %v to measure, want %v", got, want)
	}
	if got := n.pick(false, nil); got != "a" {
		t.Errorf("got node %s for a read, want a", got)
	}
}
