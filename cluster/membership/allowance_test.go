package membership

import (
	"strings"
	"testing"

	"cairn/internal/space"
)

func TestSpareBytes(t *testing.T) {
	rooms := map[string]space.Room{"a": {Free: 900, Reserve: 100}, "b": {Free: 500, Reserve: 100}, "c": {Free: 90, Reserve: 100}}
	for _, c := range []struct {
		voters, leader string
		want           int64 // disk bytes; zero if unknown
	}{
		{"a", "a", 800}, {"a b c", "a", 400}, {"a b c", "c", 40}, {"a b away", "a", 400}, {"a away gone", "a", 0},
	} {
		if got, known := spareBytes(strings.Fields(c.voters), c.leader, rooms); got*diskBytes != c.want || known != (c.want != 0) {
			t.Errorf("%+v: got %d, %v", c, got, known)
		}
	}
}

// The leader accepts only as many bytes as the voters reported free at its last poll (the allowance). Appends in flight during a
// poll count against the new allowance.
func TestAllowance(t *testing.T) {
	var a allowance
	for i, step := range []struct {
		before func()
		bytes  int64
		want   bool
	}{
		{func() {}, 100, true},
		{func() { a.renew(a.addWritten(0), 150) }, 51, false},
		{func() {}, 50, true},
		{func() { a.addWritten(150) }, 1, false},
		{func() { a.renew(a.addWritten(0), 10) }, 1000, true},
		{func() {}, 1, false},
	} {
		if step.before(); a.take(step.bytes) != step.want {
			t.Errorf("step %d: want %v", i, step.want)
		}
	}
}
