package health

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// evidence returns what self knows about voters with one-letter names, of which "a" leads. The faults are:
//
//	a>b  a cannot call b       a#b  large packets from a to b are lost    a~b  gossip from a to b is lost
//	a!   a's disk is slow      a?   there is no report from a
//	a=   a's disk is full      a<   a was a slow leader                   a^   a is a candidate in a later term
//	a+b  a cannot open new connections to b
//	a*   a's entries are slow  a_   a's entries were slow before the cluster became idle
func evidence(self, voters, faults string) *Evidence {
	ids := strings.Split(voters, "")
	e := &Evidence{self: self, servers: ids, voters: ids, reports: map[string]report{}}
	has := func(fault string) bool { return slices.Contains(strings.Fields(faults), fault) }
	for _, id := range ids {
		r := report{Term: 2, Leader: "a", latencies: latencies{SyncLow: time.Millisecond, SyncHigh: time.Millisecond}, Links: map[string]link{}}
		r.Full, r.SlowLeader = has(id+"="), has(id+"<")
		if has(id + "^") {
			r.Term, r.Leader = 3, ""
		}
		if has(id + "!") {
			r.SyncLow, r.SyncHigh = time.Second, time.Second
		}
		if r.EntryHigh = time.Millisecond; has(id + "*") {
			r.EntryLow, r.EntryHigh = time.Second, time.Second
		} else if has(id + "_") {
			r.EntryHigh = time.Second
		}
		for _, other := range without(ids, id) {
			r.Links[other] = linkUp
			for sign, state := range map[string]link{">": linkDown, "#": linkSmallOnly, "+": linkOldOnly, "~": linkNoGossip} {
				if has(id + sign + other) {
					r.Links[other] = state
				}
			}
		}
		if !has(id + "?") {
			e.reports[id] = r
		}
	}
	e.conditions = map[string]condition{}
	for _, id := range ids {
		for tick := range 2 { // the second observation confirms a lag
			e.conditions[id] = next(e.conditions[id], e.observe(id, e), moment{tick, time.Unix(int64(tick), 0), time.Second})
		}
	}
	return e
}

func summary(problems []Problem) string {
	var parts []string
	for _, p := range problems {
		parts = append(parts, p.Kind+":"+strings.Join(p.Nodes, ""))
	}
	return strings.Join(parts, " ")
}

func TestEvidence_Successor(t *testing.T) {
	const down, twoDown = " c? a>c b>c", " d? e? a>d b>d c>d a>e b>e c>e"
	for _, c := range []struct{ name, self, voters, faults, want string }{
		{"bare quorum", "a", "abc", "a*" + down, "b"},
		{"bare quorum of five", "a", "abcde", "a* b<" + twoDown, "c"},
		{"third voter is full", "a", "abc", "a* b=", "c"},
		{"only the leader reaches a quorum", "a", "abcde", "a* b>c" + twoDown, ""},
		{"spare voter", "a", "abc", "a*", ""},
		{"two voters", "a", "ab", "a*", ""},
		{"follower", "b", "abc", "b*" + down, ""},
		{"idle", "a", "abc", "a_" + down, ""},
		{"equally slow", "a", "abc", "a* b*" + down, ""},
		{"slow disk", "a", "abc", "a* a!" + down, ""},
		{"peer was a slow leader", "a", "abc", "a* b<" + down, ""},
		{"peer is full", "a", "abc", "a* b=" + down, ""},
	} {
		if got := evidence(c.self, c.voters, c.faults).successor(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	e := evidence("a", "abc", "a*"+down)
	busy := e.reports["a"]
	busy.Delays = map[string]time.Duration{"a": 150 * time.Millisecond}
	e.reports["a"] = busy
	if got := e.lagSymptom("a", busy.EntryLow); got != "" {
		t.Errorf("an overloaded leader lags: %s", got)
	}
}

func TestEvidence(t *testing.T) {
	type verdict struct {
		unfit    string
		impaired bool
		survives int
		problems string
	}
	for _, c := range []struct {
		name, self, voters, faults string
		want                       verdict
	}{
		{"healthy", "a", "abc", "", verdict{"", false, 1, ""}},
		{"five healthy", "a", "abcde", "", verdict{"", false, 2, ""}},
		{"single slow node", "a", "a", "a!", verdict{"", false, 0, ""}},
		{"slow leader", "a", "abc", "a!", verdict{"a", true, 0, "slow-disk:a"}},
		{"slow follower", "a", "abc", "b!", verdict{"b", false, 0, "slow-disk:b leader-critical:a"}},
		{"all slow", "a", "abc", "a! b! c!", verdict{"", false, 1, ""}},
		{"slow majority", "a", "abc", "a! b!", verdict{"", false, 0, "slow-disk:a slow-disk:b leader-critical:a"}},
		{"slow leader that is needed", "a", "abc", "a! c? a>c b>c", verdict{"", false, 0, "unreachable:c slow-disk:a leader-critical:a"}},
		{"leader cannot be called", "b", "abc", "b>a c>a", verdict{"a", true, 0, "unreachable:a"}},
		{"follower cannot call", "b", "abc", "b>a b>c", verdict{"b", true, 0, "link:b leader-critical:a"}},
		{"leader loses large packets", "c", "abc", "a#b a#c", verdict{"a", true, 0, "large-packets:a"}},
		{"all lose large packets", "a", "abc", "a#b a#c b#c", verdict{"", false, 0, "large-packets:a large-packets:bc leader-critical:a"}},
		{"no new connections to the leader", "c", "abc", "b+a c+a", verdict{"a", true, 0, "new-connections:a"}},
		{"no new connections to older peers", "b", "abc", "a? c? b+a b+c", verdict{"", true, 0, "new-connections:bac leader-critical:a"}},
		{"no new connections at all", "b", "abc", "a+b a+c b+c", verdict{"", false, 0, "new-connections:a new-connections:bc leader-critical:a"}},
		{"link of the leader", "c", "abc", "a>b b>a", verdict{"", false, 0, "link:ab"}},
		{"link between followers", "a", "abc", "b>c c>b", verdict{"", false, 0, "link:bc leader-critical:a"}},
		{"isolated", "b", "abc", "a? c? b>a b>c", verdict{"", true, 0, "link:bac leader-critical:a"}},
		{"gossip", "a", "abc", "b~a c~a", verdict{"", false, 1, "gossip:a"}},
		{"quorum only with a slow voter", "a", "abcde", "b! a>d a>e", verdict{"ab", false, 0, "link:a slow-disk:b"}},
		{"uncallable leader that is needed", "a", "abc", "b>a c>a c=", verdict{"", false, 0, "unreachable:a leader-critical:a"}},
		{"full and slow", "a", "abcde", "b! c=", verdict{"bc", false, 0, "slow-disk:b leader-critical:a"}},
		{"full follower", "b", "abc", "b=", verdict{"b", false, 0, "leader-critical:a"}},
		{"full leader", "a", "abc", "a=", verdict{"", false, 0, ""}},
		{"full majority", "b", "abc", "b= c=", verdict{"", false, 0, "leader-critical:a"}},
		{"every leader is slow", "a", "abc", "a! b< c<", verdict{"", false, 0, "slow-disk:a"}},
		{"probation", "b", "abc", "b< b_", verdict{"b", false, 1, ""}},
		{"probation has ended", "b", "abc", "b<", verdict{"", false, 1, ""}},
		{"one slow entry", "b", "abc", "b_", verdict{"", false, 1, ""}},
		{"former slow leader among equals", "b", "abc", "b< a_ b_ c_", verdict{"", false, 1, ""}},
		{"leader on probation", "a", "abc", "a< a_", verdict{"", false, 1, ""}},
		{"needed voter on probation", "b", "abc", "b< b_ c? a>c b>c", verdict{"c", false, 0, "unreachable:c leader-critical:a"}},
		{"slow entries in a bare quorum", "a", "abc", "a* c? a>c b>c", verdict{"", false, 0, "unreachable:c slow-node:a leader-critical:a"}},
		{"failed candidate", "b", "abc", "c^", verdict{"", false, 1, ""}},
		{"leader has stepped down", "b", "abc", "a^", verdict{"", false, 1, "no-leader:"}},
		{"older peers", "a", "abc", "b? c?", verdict{"", false, 1, ""}},
		{"older leader cannot be called", "b", "abc", "a? b>a c>a", verdict{"a", true, 0, "unreachable:a"}},
		{"slow leader and an older follower", "a", "abc", "a! c?", verdict{"a", true, 0, "slow-disk:a"}},
	} {
		e := evidence(c.self, c.voters, c.faults)
		if got := (verdict{strings.Join(e.unfit(), ""), e.impairment() != "", e.Quorum(e.voters).Survives(e.voters), summary(e.Problems())}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestEvidence_Sound(t *testing.T) {
	for faults, want := range map[string]bool{
		"": true, "c!": true, "c? a>c b>c": true,
		"b!": false, "b*": false, "b<": false, "b=": false, "b?": false, "b>c": false, "a#b": false, "c+b": false,
	} {
		if got := evidence("a", "abc", faults).Sound("b"); got != want {
			t.Errorf("faults %q: b is sound: got %t, want %t", faults, got, want)
		}
	}
}

func TestAlerts_OmitNonVoterThatIsBehind(t *testing.T) {
	e := evidence("a", "abcd", "")
	e.voters = []string{"a", "b", "c"}
	for _, id := range []string{"c", "d"} {
		r := e.reports[id]
		r.Behind = new(true)
		e.reports[id] = r
	}
	if got, want := summary(e.Problems()), "behind:c behind:d"; got != want {
		t.Errorf("problems = %q, want %q", got, want)
	}
	if got, want := summary(e.Alerts()), "behind:c"; got != want {
		t.Errorf("alerts = %q, want %q", got, want)
	}
}
