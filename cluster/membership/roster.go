package membership

import (
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// profile is the metadata that a node advertises in gossip, as JSON of at most 512 bytes. Unknown fields are ignored,
// so later releases can add some.
type profile struct {
	ID      string    `json:"i"`
	Run     string    `json:"u"` // random ID of this process start
	HTTP    string    `json:"h,omitempty"`
	Raft    string    `json:"r"`
	Expect  int       `json:"e,omitempty"`
	LogID   string    `json:"l,omitempty"`
	Parent  string    `json:"o,omitempty"` // suffix of the ID of the log from which the node's log was restored or recovered
	Version string    `json:"v,omitempty"`
	Pledges bool      `json:"p,omitempty"` // the node adopts the log ID in a bootstrap promise
	Forms   [2]uint32 `json:"f"`           // oldest and newest cluster version that the node supports
	Secret  string    `json:"s,omitempty"` // names of the node's active and newest secret; if set, the node supports TLS
	Asks    bool      `json:"a,omitempty"` // the node serves files to peers on its Raft port instead of its client port
}

func (p profile) encode() []byte {
	b, err := json.Marshal(p)
	if err != nil { // cannot happen, because the profile holds only basic types
		panic("cluster: encode profile: " + err.Error())
	}
	return b
}

// supports reports whether the node can run at a cluster version.
func (p profile) supports(version uint32) bool { return p.Forms[0] <= version && version <= p.Forms[1] }

// instance is one gossip member, representing one process start of a node.
type instance struct {
	name   string // memberlist name, unique to each process start
	gossip string // gossip address
	profile
	alive bool
}

// roster maps each node ID to its authoritative gossip instance. A node uses a new gossip name on every start, so a
// restart at another address is visible immediately, while gossip takes a few seconds to declare the old name dead.
// While an ID has two live instances, the one chosen first remains authoritative until resolveDuplicates has probed
// both.
type roster struct {
	log     *slog.Logger
	changed func() // called after every change, outside the lock; never blocks

	mu     sync.Mutex
	logID  string              // this node's log ID; mu guards this and the following maps
	live   map[string]instance // live instances by gossip name
	lost   map[string]bool     // gossip names of the instances rejected as duplicates
	chosen map[string]string   // gossip name of the authoritative instance, by node ID
	logged map[string]bool     // gossip names about which a line was logged

	state atomic.Pointer[rosterState]
}

// rosterState is immutable once it is published.
type rosterState struct {
	byID       map[string]instance   // authoritative instance per node ID; dead ones remain with alive unset
	duplicates map[string][]instance // live instances of each ID that has several, or only rejected ones
	strangers  []instance            // live instances with a different log ID
}

func newRoster(log *slog.Logger, changed func()) *roster {
	r := &roster{
		log: log, changed: changed,
		live: map[string]instance{}, lost: map[string]bool{}, chosen: map[string]string{}, logged: map[string]bool{},
	}
	r.state.Store(&rosterState{})
	return r
}

// get returns the authoritative instance for a node ID, whether dead or alive.
func (r *roster) get(id string) (instance, bool) {
	i, ok := r.state.Load().byID[id]
	return i, ok
}

// alive returns the live authoritative instances, sorted by node ID. It omits nodes with a different log ID.
func (r *roster) alive() []instance {
	var list []instance
	for _, i := range r.state.Load().byID {
		if i.alive {
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b instance) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// duplicates returns, by node ID, the competing instances that must be probed to select the authoritative one.
func (r *roster) duplicates() map[string][]instance { return r.state.Load().duplicates }

// seen adds a live instance, or updates its profile.
func (r *roster) seen(name, gossip string, meta []byte) {
	i := instance{name: name, gossip: gossip, alive: true}
	if err := json.Unmarshal(meta, &i.profile); err != nil || i.ID == "" || i.Raft == "" {
		r.once(name, func() { r.log.Warn("member ignored: its profile is not that of a Cairn node", "gossip", gossip) })
		return
	}
	r.update(func() { r.live[name] = i })
}

// gone removes an instance that died or left.
func (r *roster) gone(name string) {
	r.update(func() {
		delete(r.live, name)
		delete(r.lost, name)
		delete(r.logged, name)
	})
}

// forget removes all instances: a node that has left the gossip can't know which others are alive.
func (r *roster) forget() {
	r.update(func() {
		clear(r.live)
		clear(r.lost)
	})
}

// knows reports whether gossip has published exactly the profile p.
func (r *roster) knows(p profile) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range r.live {
		if i.profile == p {
			return true
		}
	}
	return false
}

// setLogID sets this node's log. From then on, members of other logs are ignored.
func (r *roster) setLogID(id string) { r.update(func() { r.logID = id }) }

// choose makes a live instance authoritative for its node ID.
func (r *roster) choose(winner instance) {
	r.update(func() {
		if _, ok := r.live[winner.name]; !ok {
			return
		}
		r.chosen[winner.ID] = winner.name
		for name, i := range r.live {
			if i.ID == winner.ID {
				r.lost[name] = name != winner.name
			}
		}
	})
}

// once calls log only the first time that it is called with name.
func (r *roster) once(name string, log func()) {
	r.mu.Lock()
	known := r.logged[name]
	r.logged[name] = true
	r.mu.Unlock()
	if !known {
		log()
	}
}

// update changes the roster and publishes the new state.
func (r *roster) update(change func()) {
	r.mu.Lock()
	change()
	strangers := r.publishLocked()
	r.mu.Unlock()
	for _, i := range strangers {
		r.once(i.LogID, func() {
			r.log.Warn("the gossip connects two clusters: this node keeps its log; if it is meant to join the other cluster, start it with an empty data directory",
				"other", i.ID, "its_log", i.LogID, "its_gossip", i.gossip)
		})
	}
	r.changed()
}

// publishLocked rebuilds and publishes the rosterState, and returns the instances with a different log ID.
func (r *roster) publishLocked() (strangers []instance) {
	v := &rosterState{byID: map[string]instance{}, duplicates: map[string][]instance{}}
	candidates := map[string][]instance{}
	for _, name := range slices.Sorted(maps.Keys(r.live)) {
		i := r.live[name]
		if i.LogID != "" && r.logID != "" && i.LogID != r.logID {
			strangers = append(strangers, i)
			continue
		}
		candidates[i.ID] = append(candidates[i.ID], i)
	}
	for id, old := range r.state.Load().byID {
		if !slices.ContainsFunc(strangers, func(i instance) bool { return i.name == old.name }) {
			old.alive = false
			v.byID[id] = old
		}
	}
	for id, list := range candidates {
		at := slices.IndexFunc(list, func(i instance) bool { return i.name == r.chosen[id] })
		if at < 0 {
			at = slices.IndexFunc(list, func(i instance) bool { return !r.lost[i.name] })
		}
		if at >= 0 {
			r.chosen[id] = list[at].name
			v.byID[id] = list[at]
		}
		if len(list) > 1 || at < 0 {
			v.duplicates[id] = list
		}
	}
	v.strangers = strangers
	r.state.Store(v)
	return strangers
}
