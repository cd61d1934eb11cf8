package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/internal/nodeid"
)

// listOf returns a list of servers, one for each letter. Capital letters are voters.
func listOf(ids string) (list []raft.Server) {
	for _, r := range ids {
		id := strings.ToLower(string(r))
		s := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("r" + id), Suffrage: raft.Nonvoter}
		if id != string(r) {
			s.Suffrage = raft.Voter
		}
		list = append(list, s)
	}
	return list
}

// Each case lists the expected configuration changes in order. Capital letters are voters.
func TestPlan(t *testing.T) {
	const long, short = time.Hour, 5 * time.Second
	for _, test := range []struct {
		name        string
		list        string
		size        int
		dead        map[string]time.Duration // how long dead servers have been silent
		noHandshake string                   // servers without a handshake; they may have been rolled back
		lags        string                   // servers that have not caught up
		ghosts      string                   // dead servers that gossip still reports as alive
		moved       map[string]string        // servers that are alive at another address
		joins       map[string]string        // addresses of servers that are not yet in the Raft configuration
		gone        string                   // recorded as removed in the log
		standbys    string
		failed      []change
		want        []change
	}{
		{name: "nothing to do", list: "ABC", size: 3},
		{name: "a dead voter stays without a spare", list: "ABC", size: 3, dead: map[string]time.Duration{"c": long}},
		{name: "a spare stays one", list: "ABCd", size: 3},
		{name: "a new node is a spare first", list: "ABC", size: 3, joins: map[string]string{"d": "rd"}, want: []change{{changeAdd, "d", "rd"}}},
		{name: "a free seat", list: "ABcd", size: 3, want: []change{{changePromote, "c", "rc"}}},
		{name: "who is behind gets no seat", list: "ABcd", size: 3, lags: "c", want: []change{{changePromote, "d", "rd"}}},
		{name: "a dead voter is replaced", list: "ABCd", size: 3, dead: map[string]time.Duration{"c": long},
			want: []change{{kind: changeDrop, id: "c"}, {changePromote, "d", "rd"}}},
		{name: "one at a time", list: "ABCDEfg", size: 5, dead: map[string]time.Duration{"d": long, "e": long},
			want: []change{{kind: changeDrop, id: "d"}, {changePromote, "f", "rf"}, {kind: changeDrop, id: "e"}, {changePromote, "g", "rg"}}},
		{name: "one that restarts is not replaced", list: "ABCd", size: 3, dead: map[string]time.Duration{"c": short}},
		{name: "nor while no spare has caught up", list: "ABCd", size: 3, dead: map[string]time.Duration{"c": long}, lags: "d"},
		{name: "its address is another's", list: "ABCd", size: 3, dead: map[string]time.Duration{"c": short}, joins: map[string]string{"x": "rc"},
			want: []change{{kind: changeDrop, id: "c"}, {changePromote, "d", "rd"}, {changeAdd, "x", "rc"}}},
		{name: "its node is another server, for which the spare waits", list: "ABCd", size: 3, dead: map[string]time.Duration{"c": short}, joins: map[string]string{"c~1": "rx"},
			want: []change{{changeAdd, "c~1", "rx"}}},
		{name: "but not for ever", list: "ABCd", size: 3, dead: map[string]time.Duration{"c": long}, joins: map[string]string{"c~1": "rx"},
			want: []change{{kind: changeDrop, id: "c"}, {changePromote, "d", "rd"}, {changeAdd, "c~1", "rx"}}},
		{name: "a standby takes no free seat", list: "ABc", size: 3, standbys: "c"},
		{name: "nor that of a dead voter", list: "ABCd", size: 3, standbys: "d", dead: map[string]time.Duration{"c": long}},
		{name: "a dead standby stays", list: "ABCd", size: 3, standbys: "d", dead: map[string]time.Duration{"d": long}},
		{name: "until its node is another server", list: "ABCd", size: 3, standbys: "d", dead: map[string]time.Duration{"d": short}, joins: map[string]string{"d~1": "rx"},
			want: []change{{kind: changeDrop, id: "d"}, {changeAdd, "d~1", "rx"}}},
		{name: "a voter becomes a standby", list: "ABCd", size: 3, standbys: "b", want: []change{{kind: changeDemote, id: "b"}, {changePromote, "d", "rd"}}},
		{name: "but leaves no voter alone", list: "AB", size: 3, standbys: "b"},
		{name: "a new server at the old address", list: "ABC", size: 3, dead: map[string]time.Duration{"c": short}, joins: map[string]string{"c~1": "rc"},
			want: []change{{changeVacate, "c", "c.invalid:0"}, {changeAdd, "c~1", "rc"}}},
		{name: "which gossip still has for the old one", list: "ABC", size: 3, dead: map[string]time.Duration{"c": short}, ghosts: "c", joins: map[string]string{"c~1": "rc"}},
		{name: "of four a dead one is of no use", list: "ABCD", size: 4, dead: map[string]time.Duration{"d": long}, want: []change{{kind: changeDrop, id: "d"}}},
		{name: "a dead spare", list: "ABCde", size: 3, dead: map[string]time.Duration{"d": long, "e": short}, want: []change{{kind: changeDrop, id: "d"}}},
		{name: "fewer: the dead one, then the last, never the leader", list: "BCDEA", size: 1, dead: map[string]time.Duration{"c": short},
			want: []change{{kind: changeDemote, id: "c"}, {kind: changeDemote, id: "e"}, {kind: changeDemote, id: "d"}, {kind: changeDemote, id: "b"}}},
		{name: "fewer: the quorum never needs a voter that is behind", list: "ABCDE", size: 3, lags: "bc",
			want: []change{{kind: changeDemote, id: "c"}, {kind: changeDemote, id: "e"}}},
		{name: "a standby keeps its vote while another voter is behind", list: "ABC", size: 3, standbys: "b", lags: "c"},
		{name: "a dead voter is replaced although the quorum is behind", list: "ABCd", size: 3, lags: "b", dead: map[string]time.Duration{"c": long},
			want: []change{{kind: changeDrop, id: "c"}, {changePromote, "d", "rd"}}},
		{name: "no size: three, or more if there are", list: "ABCDEf", dead: map[string]time.Duration{"e": long},
			want: []change{{kind: changeDrop, id: "e"}, {changePromote, "f", "rf"}}},
		{name: "no size: another leader fills the seat", list: "ABCDf", want: []change{{changePromote, "f", "rf"}}},
		{name: "removed", list: "ABC", size: 3, gone: "b", want: []change{{kind: changeRemove, id: "b"}}},
		{name: "removed, but needed", list: "ABC", size: 3, gone: "b", dead: map[string]time.Duration{"c": short}},
		{name: "the leader does not remove itself", list: "ABC", size: 3, gone: "a"},
		{name: "moved", list: "ABC", size: 3, moved: map[string]string{"b": "new"}, want: []change{{changeMove, "b", "new"}}},
		{name: "moved to where a dead one was", list: "ABC", size: 3, moved: map[string]string{"b": "rc"}, dead: map[string]time.Duration{"c": 0},
			want: []change{{changeVacate, "c", "c.invalid:0"}, {changeMove, "b", "rc"}}},
		{name: "removed, but one of the others may have been rolled back", list: "ABC", size: 3, gone: "b", noHandshake: "c"},
		{name: "a failed change makes room", list: "ABcd", size: 3, failed: []change{{changePromote, "c", "rc"}}, want: []change{{changePromote, "d", "rd"}}},
	} {
		t.Run(test.name, func(t *testing.T) {
			o := &clusterState{self: "a", list: listOf(test.list), size: test.size, gone: 3 * time.Second, patience: 10 * time.Minute, nodes: map[string]serverState{}}
			for _, s := range o.list {
				id := string(s.ID)
				silent, dead := test.dead[id]
				n := serverState{silent: silent, removed: strings.Contains(test.gone, id), standby: strings.Contains(test.standbys, id)}
				if !dead || strings.Contains(test.ghosts, id) {
					n.addr = "r" + id
				}
				if !dead {
					n.answers, n.noHandshake, n.near = true, strings.Contains(test.noHandshake, id), !strings.Contains(test.lags, id)
				}
				if test.moved[id] != "" {
					n.addr = test.moved[id]
				}
				o.nodes[id] = n
			}
			o.stalls = func(before, after []string, alive func(string) bool) bool {
				keepsUp := func(voters []string) bool {
					current := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return !alive(id) || !o.nodes[id].near })
					return len(current) > len(voters)/2
				}
				return keepsUp(before) && !keepsUp(after)
			}
			for id, addr := range test.joins {
				o.nodes[id] = serverState{addr: addr, answers: true, welcome: true}
			}
			failed := map[change]bool{}
			for _, c := range test.failed {
				failed[c] = true
			}
			var got []change
			for c, ok := o.next(failed); ok && len(got) < 20; c, ok = o.next(failed) {
				got = append(got, c)
				o.list = c.on(o.list)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

// A node that returns with an empty disk is promoted instead of the spare, whichever leader makes each change.
func TestPlan_PrefersReturningNode(t *testing.T) {
	ready := func(addr string) serverState { return serverState{addr: addr, answers: true, near: true} }
	o := &clusterState{
		self: "a", size: 3, gone: time.Second, patience: time.Hour,
		list:  append(listOf("ABCd"), raft.Server{ID: "c~1", Address: "rx", Suffrage: raft.Nonvoter}),
		nodes: map[string]serverState{"a": ready("ra"), "b": ready("rb"), "c": {silent: time.Minute}, "d": ready("rd"), "c~1": ready("rx")},
	}
	var got []change
	for c, ok := o.next(nil); ok && len(got) < 20; c, ok = o.next(nil) {
		got, o.list = append(got, c), c.on(o.list)
	}
	if want := []change{{kind: changeDemote, id: "c"}, {changePromote, "c~1", "rx"}, {kind: changeDrop, id: "c"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// disks models a cluster's data directories and its Raft configuration.
type disks struct {
	t     *rapid.T
	o     clusterState
	alive map[string]bool
	since map[string]time.Duration // when each dead server was last heard
	gone  map[string]bool          // recorded as removed in the log, even if the quorum still needs the server
	now   time.Duration
	born  int
}

func (w *disks) live(of []string) (list []string) {
	return slices.DeleteFunc(slices.Clone(of), func(id string) bool { return !w.alive[id] })
}

// known returns all servers whose disk exists, in order.
func (w *disks) known() (ids []string) {
	for id := range w.alive {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// join starts a new node, or a node that lost its disk and has its old address.
func (w *disks) join(node string) {
	w.born++
	w.alive[fmt.Sprintf("%s~%d", node, w.born)] = true
}

// leader returns the leader, or "" if there is no majority. A leader that was removed transfers
// leadership if it can.
func (w *disks) leader() string {
	all := voters(w.o.list)
	live := w.live(all)
	if len(live) <= len(all)/2 {
		return ""
	}
	if stay := slices.DeleteFunc(slices.Clone(live), func(id string) bool { return w.gone[id] }); len(stay) > 0 {
		live = stay
	}
	return rapid.SampledFrom(live).Draw(w.t, "leader")
}

// step lets the leader, which may have changed, make its next change. It reports whether there was
// one.
func (w *disks) step() bool {
	leader := w.leader()
	if leader == "" {
		return false
	}
	w.o.self, w.o.nodes = leader, map[string]serverState{}
	for id, alive := range w.alive {
		n := serverState{silent: w.now - w.since[id]}
		if alive {
			n = serverState{addr: "at " + nodeid.Of(id), answers: true, near: true, welcome: !w.o.listed(id)}
		}
		if n.removed = w.gone[id]; n.removed {
			n.welcome = false
		}
		w.o.nodes[id] = n
	}
	for _, s := range w.o.list { // servers whose disk is lost
		if id := string(s.ID); w.o.nodes[id] == (serverState{}) {
			w.o.nodes[id] = serverState{silent: w.now - w.since[id]}
		}
	}
	c, ok := w.o.next(nil)
	if !ok {
		return false
	}
	before := voters(w.o.list)
	w.o.list = c.on(w.o.list)
	after := voters(w.o.list)
	if live := w.live(after); len(live) <= len(after)/2 {
		w.t.Fatalf("%v of %v leaves %v of %v alive", c, before, live, after)
	}
	if w.o.size > 0 && len(after) < min(len(before), w.o.size)-1 {
		w.t.Fatalf("%v of %v leaves only %v", c, before, after)
	}
	addrs := map[raft.ServerAddress]bool{}
	for _, s := range w.o.list {
		if addrs[s.Address] {
			w.t.Fatalf("%v gives %v two servers at one address", c, w.o.list)
		}
		addrs[s.Address] = true
	}
	return true
}

// Servers die, come back, lose their disks and are removed at random. No change ever costs the
// cluster its majority. In the end there are as many live voters as the size says, if there are
// enough nodes.
func TestPlan_Model(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &disks{t: t, alive: map[string]bool{}, since: map[string]time.Duration{}, gone: map[string]bool{}}
		w.o.gone, w.o.patience = 3*time.Second, time.Minute
		for i := range rapid.IntRange(1, 5).Draw(t, "founders") {
			w.join(string(rune('a' + i)))
		}
		for _, id := range w.known() {
			w.o.list = append(w.o.list, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("at " + nodeid.Of(id))})
		}
		w.o.size = rapid.IntRange(0, 5).Draw(t, "size")
		die := func(id string) { w.alive[id], w.since[id] = false, w.now }
		for range rapid.IntRange(0, 60).Draw(t, "steps") {
			id := rapid.SampledFrom(w.known()).Draw(t, "server")
			switch rapid.SampledFrom([]string{"change", "change", "change", "wait", "long", "die", "return", "lose", "join", "size", "remove"}).Draw(t, "what") {
			case "change":
				w.step()
			case "wait":
				w.now += 5 * time.Second
			case "long":
				w.now += 2 * w.o.patience
			case "die":
				if w.alive[id] {
					die(id)
				}
			case "return":
				w.alive[id] = true
			case "lose":
				// Lose a disk only if the other voters have a quorum, because the loss is permanent.
				all := voters(w.o.list)
				if rest := slices.DeleteFunc(w.live(all), func(v string) bool { return v == id }); len(rest) > len(all)/2 && len(w.alive) > 1 {
					delete(w.alive, id)
					w.since[id] = w.now
					w.join(nodeid.Of(id))
				}
			case "join":
				if len(w.alive) < 9 {
					w.join(fmt.Sprintf("n%d", w.born))
				}
			case "remove":
				if len(w.gone) < 2 && id != w.leader() {
					w.gone[id] = true
				}
			case "size":
				if w.o.size > 0 {
					w.o.size = rapid.IntRange(1, 7).Draw(t, "new size")
				}
			}
		}
		if w.leader() == "" {
			return // nothing can happen until a server comes back
		}
		w.now += 2 * w.o.patience
		for range 100 {
			if !w.step() {
				break
			}
		}
		if w.step() {
			t.Fatalf("no end of changes: %v", w.o.list)
		}
		all := voters(w.o.list)
		if slices.ContainsFunc(all, func(id string) bool { return w.gone[id] }) {
			return // the quorum still needs a removed server's vote
		}
		nodes := slices.DeleteFunc(w.live(w.known()), func(id string) bool { return w.gone[id] })
		want := min(len(nodes), w.o.wantedVoters())
		if w.o.size == 0 {
			want = min(len(nodes), max(usualSize, len(all)))
		}
		if got := len(w.live(all)); got != want || len(nodes) >= w.o.wantedVoters() && len(all) != got {
			t.Fatalf("size %d, alive %v: voters %v", w.o.size, nodes, all)
		}
		for _, s := range w.o.list {
			if s.Suffrage != raft.Voter && !w.alive[string(s.ID)] {
				t.Fatalf("%s is dead and still listed", s.ID)
			}
		}
	})
}
