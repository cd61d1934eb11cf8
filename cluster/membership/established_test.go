package membership

import (
	"strings"
	"testing"
)

// Server x has just joined. During a rolling restart, the next voter may stop once x is a voter or is not needed as one.
func TestEstablished(t *testing.T) {
	for _, c := range []struct {
		name  string
		list  string // one letter per server; capital letters are voters
		size  int
		alive string // the servers that respond
		aware string // the servers whose configuration lists x as a voter
		want  bool
	}{
		{name: "a voter", list: "ABX", size: 3, alive: "ABX", aware: "ABX", want: true},
		{name: "a voter, but one doesn't know it yet", list: "ABX", size: 3, alive: "ABX", aware: "AX"},
		{name: "a voter, while another one is down", list: "ABX", size: 3, alive: "AX", aware: "AX", want: true},
		{name: "in the place of a dead voter", list: "ABCx", size: 3, alive: "ABx"},
		{name: "the dead voter was removed", list: "ABx", size: 3, alive: "ABx"},
		{name: "a spare", list: "ABCx", size: 3, alive: "ABCx", want: true},
		{name: "a spare of a single voter", list: "Ax", size: 1, alive: "Ax", want: true},
		{name: "one of two more voters", list: "ABCxy", size: 5, alive: "ABCxy"},
	} {
		answers := map[string]answer{}
		for _, id := range strings.Split(strings.ToLower(c.alive), "") {
			answers[id] = answer{peerStatus: peerStatus{Voter: strings.Contains(strings.ToLower(c.aware), id)}}
		}
		if got := established("x", listOf(c.list), c.size, answers); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
