package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/cluster/health"
)

func TestStatus_Zones(t *testing.T) {
	// Each letter is the zone of a voter, in lower case if it is down. A live voter without a zone is "-".
	for zones, want := range map[string]string{
		"XYZ": "true [] []", "XXY": "false [X] []", "XXX": "false [X] []", "XYz": "false [X Y] []", "X": "false [X] []",
		"XXYYZ": "true [] []", "XxYYZ": "false [Y] []", "XY-": "false [] [2]", "WXYZ-": "true [] [4]", "---": "",
	} {
		var s Status
		var all []string
		for i, r := range zones {
			all = append(all, fmt.Sprint(i))
			s.Members = append(s.Members, Member{ID: all[i], Role: RoleVoter, Alive: r < 'a', Zone: strings.Trim(strings.ToUpper(string(r)), "-")})
		}
		got := ""
		if z := s.zones(new(health.Evidence).Quorum(all), s.able()); z != nil {
			got = fmt.Sprint(z.SurvivesLoss, z.Critical, z.Unassigned)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", zones, got, want)
		}
	}
}

// zoned returns a healthy cluster of size 3. Each server of the list is in the zone at the same index.
func zoned(list, zones string) *clusterState {
	o := &clusterState{self: "a", list: listOf(list), size: 3, gone: time.Second, patience: time.Minute, nodes: map[string]serverState{}}
	for i, s := range o.list {
		o.nodes[string(s.ID)] = serverState{
			addr: string(s.Address), answers: true, near: true, welcome: true, sound: true, leaderZone: "p", zone: strings.Trim(zones[i:i+1], "-"),
		}
	}
	return o
}

func TestPlan_Zones(t *testing.T) {
	for _, c := range []struct{ name, list, zones, unsound, want string }{
		{"the empty zone gets the seat", "ABcd", "xyxz", "", "promote d"},
		{"rather than an unknown one", "ABcd", "xy-z", "", "promote d"},
		{"the leader zone wins a tie", "ABcd", "xyzp", "", "promote d"},
		{"and keeps its voter", "ABCD", "xyzp", "", "demote c"},
		{"a crowded zone is better than no voter", "ABc", "xyx", "", "promote c"},
		{"a zone returns", "ABCd", "xxyz", "", "promote d, demote b"},
		{"with an unhealthy node", "ABCd", "xxyz", "d", ""},
		{"beside an unhealthy voter", "ABCd", "xxyz", "c", ""},
		{"during an upgrade", "ABCd", "xx-z", "", ""},
		{"the leader zone returns", "ABCd", "xyzp", "", "promote d, demote c"},
		{"no gain", "ABCd", "xxyy", "", ""},
	} {
		o := zoned(c.list, c.zones)
		o.leaderZone = "p"
		if n, ok := o.nodes[c.unsound]; ok {
			n.sound = false
			o.nodes[c.unsound] = n
		}
		var got []string
		for next, ok := o.next(nil); ok && len(got) < 10; next, ok = o.next(nil) {
			got = append(got, string(next.kind)+" "+next.id)
			o.list = next.on(o.list)
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// Zones fail and return, the size changes, and any voter may lead. When all nodes are back, the changes end, and no choice of
// voters would put fewer in the fullest zone.
func TestPlan_ZonesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zones := rapid.StringMatching("[wxyz]{3,9}").Draw(t, "zones")
		o := zoned("ABCdefghi"[:len(zones)], zones)
		for _, s := range o.list {
			n := o.nodes[string(s.ID)]
			n.leaderZone = rapid.SampledFrom([]string{"x", "x", "x", "y", ""}).Draw(t, "leader zone")
			o.nodes[string(s.ID)] = n
		}
		healthy := maps.Clone(o.nodes)
		step := func() bool {
			live := slices.DeleteFunc(voters(o.list), func(id string) bool { return !o.nodes[id].answers })
			if len(live) <= o.voters()/2 {
				return false
			}
			o.self = rapid.SampledFrom(live).Draw(t, "leader")
			o.leaderZone = o.nodes[o.self].leaderZone
			c, ok := o.next(nil)
			if ok && c.kind == changeDemote && o.voters() <= o.size {
				t.Fatalf("%v leaves fewer than %d of %v", c, o.size, o.list)
			}
			if ok {
				o.list = c.on(o.list)
			}
			return ok
		}
		for range rapid.IntRange(0, 10).Draw(t, "outages") {
			o.size = rapid.IntRange(1, len(zones)).Draw(t, "size")
			down := rapid.StringMatching("[wxyz]?").Draw(t, "down")
			for id, n := range healthy {
				if n.zone == down {
					n = serverState{zone: down, silent: time.Hour}
				}
				o.nodes[id] = n
			}
			for range rapid.IntRange(0, 6).Draw(t, "changes") {
				step()
			}
		}
		o.nodes = healthy
		for changes := 0; step(); changes++ {
			if changes > 40 {
				t.Fatalf("the changes do not end: %v", o.list)
			}
		}
		best := 0
		for seats := 0; seats < o.size; best++ {
			for _, zone := range "wxyz" {
				if strings.Count(zones, string(zone)) > best {
					seats++
				}
			}
		}
		crowded := slices.ContainsFunc(o.list, func(s raft.Server) bool { return o.crowd(string(s.ID)) > best })
		if crowded || o.voters() != o.size {
			t.Fatalf("zones %s: voters %v, want %d with at most %d per zone", zones, voters(o.list), o.size, best)
		}
	})
}
