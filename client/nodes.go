package client

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// learnEvery is the interval at which the member list is refreshed. Without it, a client that only appends would
	// track the leader but miss address changes of the other nodes.
	learnEvery = 5 * time.Second
	// learnAgain is the shorter refresh interval after a node failure or leader change. A node may have changed its
	// address, and the client must find out before the last node that it knows fails too.
	learnAgain = time.Second
	// maxFormer is how many former members the client remembers.
	maxFormer = 64
	// A failed node is avoided for a cooldown period, which doubles with each failure within these bounds.
	minCooldown = 250 * time.Millisecond
	maxCooldown = 10 * time.Second
)

// nodes tracks the addresses and health of the cluster's nodes, and the current leader.
type nodes struct {
	leadersNamed atomic.Uint64 // how often a response has named a new leader

	seeds   []string          // Config.Nodes; never changes
	abandon func(node string) // if non-nil, it is called when a request to a node fails
	// secure restricts the client to nodes with TLS. Otherwise a request and its token could be sent in plain text just
	// because the cluster advertises a node that does not use TLS yet.
	secure bool
	// logID, if non-nil, returns the ID of the cluster's log, or "" while the client does not know it.
	logID func() string

	mu      sync.Mutex
	members []string             // advertised member addresses, deduplicated; mu guards this and all following fields
	former  []string             // addresses of former members, most recent first
	leader  string               // leader's address; empty if unknown
	current string               // the node that responded last, which reads prefer
	failing map[string]*cooldown // nodes that have failed and not responded since
	learned time.Time            // when the member list was last refreshed
	changed bool                 // a node has failed or the leader has changed since the last refresh

	ready    []readyNode // with session reads, the ready nodes in order of preference
	measured time.Time   // when the last measurement of the nodes began
}

// cooldown is the period during which a failed node is avoided. Afterwards the node is probed in the background while
// calls keep using healthy nodes, because an address that drops packets would stall a call for seconds.
type cooldown struct {
	length  time.Duration
	until   time.Time
	probing bool
}

// pick returns the node to try next that is not in tried, or "" if there is none. Nodes that have
// failed come last.
func (n *nodes) pick(preferLeader bool, tried []string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if preferLeader && n.leader != "" && len(tried) == 0 && n.failing[n.leader] == nil {
		return n.leader // fast path for almost every append
	}

	now := time.Now()
	cooled := ""  // the first failed node whose cooldown has ended
	soonest := "" // the failed node whose cooldown ends first
	for _, node := range n.candidatesLocked(preferLeader) {
		if node == "" || slices.Contains(tried, node) {
			continue
		}
		cool := n.failing[node]
		if cool == nil {
			return node
		}
		if cooled == "" && now.After(cool.until) {
			cooled = node
		}
		if soonest == "" || cool.until.Before(n.failing[soonest].until) {
			soonest = node
		}
	}
	return cmp.Or(cooled, soonest)
}

// toProbe returns a failed node whose cooldown has expired, or "" if there is none. The caller must probe the node and
// then call answered or failed.
func (n *nodes) toProbe() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for node, cool := range n.failing {
		if !cool.probing && time.Now().After(cool.until) {
			cool.probing = true
			return node
		}
	}
	return ""
}

// candidatesLocked returns all known addresses in order of preference. The list may contain empty strings and
// duplicates.
func (n *nodes) candidatesLocked(preferLeader bool) []string {
	list := make([]string, 0, 2+len(n.ready)+len(n.members)+len(n.seeds)+len(n.former))
	if preferLeader {
		list = append(list, n.leader)
	}
	for _, node := range n.ready {
		list = append(list, node.address)
	}
	list = append(list, n.current)
	// Configured addresses may be aliases of members, so they come after the members. Former members are the last
	// resort, in case nodes have returned to their old addresses.
	list = append(list, n.members...)
	list = append(list, n.seeds...)
	return append(list, n.former...)
}

// all returns every known node once, members first.
func (n *nodes) all() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var list []string
	for _, node := range n.candidatesLocked(false) {
		if node != "" && !slices.Contains(list, node) {
			list = append(list, node)
		}
	}
	return list
}

// answered records that node responded and reported leader as the leader's address, which may be empty.
func (n *nodes) answered(node, leader string, fixed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.failing, node)
	if fixed {
		return
	}
	n.current = node
	if leader != "" && leader != n.leader && n.mayAsk(leader) && !n.lacksLogID() {
		n.leader = leader
		n.leadersNamed.Add(1)
		n.changed = true
	}
}

// failed records that node did not respond or cannot serve requests, and starts or extends its cooldown.
func (n *nodes) failed(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = true
	n.suspectLocked(node)
	if n.leader == node {
		n.leader = ""
	}
	if n.current == node {
		n.current = ""
	}

	if n.failing == nil {
		n.failing = make(map[string]*cooldown)
	}
	cool := n.failing[node]
	if cool == nil {
		cool = &cooldown{length: minCooldown / 2} // doubled below
		n.failing[node] = cool
	}
	if n.abandon != nil && !cool.probing { // a connection that was busy at the first failure may have been pooled since
		n.abandon(node)
	}
	cool.length = min(2*cool.length, maxCooldown)
	cool.probing = false
	cool.until = time.Now().Add(cool.length)
}

// learn replaces the member list and the leader with those from a cluster status. leadersNamed is that field from before the
// request. A leader that was named since may be newer, so it is kept.
func (n *nodes) learn(members []string, leader string, leadersNamed uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lacksLogID() {
		n.changed = true // ask again soon
		return
	}

	members = slices.DeleteFunc(members, func(node string) bool { return !n.mayAsk(node) })
	if !n.mayAsk(leader) {
		leader = ""
	}

	for _, node := range n.members {
		if !slices.Contains(members, node) {
			n.former = slices.Insert(n.former, 0, node)
		}
	}
	n.former = slices.DeleteFunc(n.former, func(node string) bool { return slices.Contains(members, node) })
	n.former = n.former[:min(len(n.former), maxFormer)]

	if !slices.Equal(n.members, members) {
		n.measured = time.Time{} // a new member may be nearer
	}
	n.members = members
	if n.leader == "" || n.leadersNamed.Load() == leadersNamed {
		n.leader = leader
	}
	n.learned = time.Now()
	n.changed = false
	if cool := n.failing[leader]; cool != nil {
		cool.until = time.Now() // another node can reach the leader, so end its cooldown
	}
}

// mayAsk reports whether the client may use an advertised address. Unix sockets are allowed only if the client was
// configured with one, because the same path on another machine is a different socket.
func (n *nodes) mayAsk(node string) bool {
	if strings.HasPrefix(node, schemeSocket) {
		return slices.ContainsFunc(n.seeds, func(seed string) bool { return strings.HasPrefix(seed, schemeSocket) })
	}
	return !n.secure || strings.HasPrefix(node, "https:")
}

// lacksLogID reports whether the client must keep to its configured addresses. From this host, an advertised address may
// reach another cluster, which rejects a request only if the request names the log.
func (n *nodes) lacksLogID() bool { return n.logID != nil && n.logID() == "" }

// due reports whether the caller should refresh the member list now. It returns true to only one caller per interval.
func (n *nodes) due() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	every := learnEvery
	if n.changed {
		every = learnAgain
	}
	if time.Since(n.learned) < every {
		return false
	}
	n.learned = time.Now()
	n.changed = false
	return true
}

// learnSoon shortens the time until the next refresh of the member list to learnAgain.
func (n *nodes) learnSoon() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = true
}
