package release

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
)

// Nodes of earlier releases show a guard the new type name after any edit of its projection. A replay of their entries, and a
// mixed cluster, must reach the same verdicts.
func TestPins_UnchangedGuardByClusterVersion(t *testing.T) {
	const before = `{"name":"closed","when":{"Closed":"{}"},"guards":{"*":[{"rule":"!event.type.endsWith('aid')"}]}}`
	edited := strings.Replace(before, `"when":{`, `"when":{"Opened":"{}",`, 1)
	for version, wantStatus := range map[uint32]int{event.ClusterVersionGuardedNames - 1: 201, event.ClusterVersionGuardedNames: 409} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			withShop(t, version, func(t *testing.T, s shop) {
				s.must(s.apply(0, before))
				s.must(s.apply(5, before))
				s.pay(5, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")

				s.must(s.apply(5, edited))
				s.pay(5, "order-1", "ann", 1, "").Check(t, wantStatus)
			})
		})
	}
}
