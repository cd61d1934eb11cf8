package partial

import (
	"math/bits"
	"math/rand/v2"
	"testing"
)

// healthy reports whether the nodes in a bit set have good disks, and lose no packets to each other.
func healthy(f Fault, nodes []int, set uint) bool {
	for i, a := range nodes {
		for j, b := range nodes {
			if i == j || set>>i&1 == 0 || set>>j&1 == 0 {
				continue
			}
			for _, caller := range []int{0, a, b} {
				if f.Disks[a] > 0 || f.Drag.Node == a || f.Drops(Packet{a, b, caller, RaftPort, 9000, true}) || f.Drops(Packet{a, b, caller, GossipPort, 9000, true}) {
					return false
				}
			}
		}
	}
	return true
}

func TestNew_BreaksOnlyAMinority(t *testing.T) {
	for seed := range uint64(200) {
		nodes := []int{2, 3, 1, 5, 4}[:3+2*(seed%2)]
		for _, name := range Names() {
			f, all := New(name, nodes, rand.New(rand.NewPCG(seed, 0))), uint(1)<<len(nodes)-1
			majority := false
			for set := range all {
				majority = majority || 2*bits.OnesCount(set) > len(nodes) && healthy(f, nodes, set)
			}
			if harmless := healthy(f, nodes, all); harmless || majority == (name == "all-disks-slow") {
				t.Fatalf("seed %d, %s: harmless: %t, healthy majority: %t", seed, f.Name, harmless, majority)
			}
		}
	}
}
