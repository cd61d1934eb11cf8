// Package health detects lasting partial faults, which Raft's heartbeats do not reveal: a node that is much slower than
// its peers, a link that works in only one direction, or a link that drops large packets or new connections.
//
// A diagnosis takes four steps, of which the last three are pure functions:
//
//  1. Each node measures its disk, its state machine and its links, and exchanges the raw results with its peers (monitor.go).
//  2. One comparison, with a table of thresholds, finds the latencies that stand out (compare.go).
//  3. Each server has one state, which follows from its previous state and that comparison (condition.go).
//  4. The states and the links determine which nodes should serve and lead (this file), and the problems to report (problems.go).
//
// The same reports show which servers are behind, whatever the cause (behind.go).
//
// Measurements exclude queueing, and nodes are compared with each other, so overload is not a fault. The scripts in testdata
// show the behaviour tick by tick.
//
// Package cluster acts on a diagnosis only by rejecting requests, dropping Raft messages and transferring leadership. A wrong
// diagnosis can therefore cost availability, but never safety. All exported methods are safe for concurrent use.
package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"cairn/internal/nodeid"
)

// link is the result of one node's recent probes of another. The zero value means that they are inconclusive.
type link string

const (
	linkUp        link = "up"
	linkNoGossip  link = "no-gossip"  // calls succeed, but gossip pings fail
	linkSmallOnly link = "small-only" // only calls that fit in one packet succeed
	linkOldOnly   link = "old-only"   // calls succeed on established connections, but new connections fail
	linkDown      link = "down"
)

func (l link) works() bool  { return l == linkUp || l == linkNoGossip }
func (l link) broken() bool { return l == linkSmallOnly || l == linkOldOnly || l == linkDown }

// report is what one node has observed itself. It is immutable once it is published.
type report struct {
	Server   string `json:"server"`
	Run      string `json:"run"`      // changes when the process restarts
	Sequence uint64 `json:"sequence"` // orders the reports of one run

	Term      uint64 `json:"term"`
	Leader    string `json:"leader"`
	Applied   uint64 `json:"applied"`
	Stalled   bool   `json:"stalled"`    // the node is behind and idle
	Full      bool   `json:"full"`       // the node has no disk space for entries
	DiskError bool   `json:"disk_error"` // the node's last faultTicks disk probes failed
	Idle      bool   `json:"idle"`       // the node has applied nothing for faultTicks

	// The node's conclusions about itself. Release 0.7 omits the first two, and raises its low estimates instead.
	SlowDisk   bool `json:"slow_disk"`
	Lags       bool `json:"lags"`
	SlowLeader bool `json:"slow_leader"` // the node was slow while it led, and still remembers it (holdTicks)

	Behind *bool `json:"behind"` // see behind.go; nil up to release 0.8
	thresholds

	latencies
	Links  map[string]link          `json:"links"`  // by the ID of the called server
	Delays map[string]time.Duration `json:"delays"` // mean delay of pings, by the ID of the called voter
	Trips  map[string]time.Duration `json:"trips"`  // their mean round trip, which includes the distance
	// HighDelays has the highest mean delays of the last freshTicks. Releases up to 0.9 omit it.
	HighDelays map[string]time.Duration `json:"high_delays"`
}

// latencies holds low and high estimates of a node's recent latencies. They are 0 if unknown.
type latencies struct {
	SyncLow   time.Duration `json:"sync_low"` // of the disk probe
	SyncHigh  time.Duration `json:"sync_high"`
	EntryLow  time.Duration `json:"entry_low"` // of storing and applying an entry
	EntryHigh time.Duration `json:"entry_high"`
}

// Evidence is what one node knows about the cluster at one moment. It is immutable.
type Evidence struct {
	self       string
	servers    []string // sorted
	voters     []string
	repairing  []string             // servers that respond only that they wait for a repair
	lastBehind []string             // servers that were behind when their report expired, and whose link is not down
	silent     int                  // number of voters that neither respond to this node nor refuse its connections
	reports    map[string]report    // recent reports, including this node's; nodes of release 0.5 send none
	conditions map[string]condition // by server ID
}

// Leader returns the latest leader that any node reports and that has not itself reported stepping down, or "".
func (e *Evidence) Leader() string {
	var latest report
	for _, id := range e.servers {
		r := e.reports[id]
		leaderReport := e.reports[r.Leader]
		resigned := leaderReport.Term >= r.Term && leaderReport.Leader != r.Leader
		if r.Leader != "" && !resigned && r.Term > latest.Term {
			latest = r
		}
	}
	return latest.Leader
}

// serversAndSelf returns the servers, including this one, which is not listed while it joins.
func (e *Evidence) serversAndSelf() []string {
	if slices.Contains(e.servers, e.self) {
		return e.servers
	}
	return append(slices.Clone(e.servers), e.self)
}

// Replaced reports whether a server is silent while its node runs as another server, as it does after losing its disk.
func (e *Evidence) Replaced(id string) bool {
	if _, fresh := e.reports[id]; fresh {
		return false
	}
	return slices.ContainsFunc(e.serversAndSelf(), func(other string) bool {
		sameNode := other != id && nodeid.Of(other) == nodeid.Of(id)
		return sameNode && e.reports[e.self].Links[other] != linkDown
	})
}

// WasSlowLeader reports whether a server was slow while it led, within about holdTicks.
func (e *Evidence) WasSlowLeader(id string) bool { return e.reports[id].SlowLeader }

func (e *Evidence) slow(id string) bool        { return e.conditions[id].state == slow }
func (e *Evidence) onProbation(id string) bool { return e.conditions[id].state == probation }

// mayConnect reports whether neither server has found the link between them broken.
func (e *Evidence) mayConnect(a, b string) bool {
	return !e.reports[a].Links[b].broken() && !e.reports[b].Links[a].broken()
}

// connects is like mayConnect, but also requires a recent successful probe.
func (e *Evidence) connects(a, b string) bool {
	return e.mayConnect(a, b) && (e.reports[a].Links[b].works() || e.reports[b].Links[a].works())
}

// staysConnected reports whether new connections between two servers fail, but the link has no other fault.
func (e *Evidence) staysConnected(a, b string) bool {
	both := []link{e.reports[a].Links[b], e.reports[b].Links[a]}
	return slices.Contains(both, linkOldOnly) && !slices.Contains(both, linkDown) && !slices.Contains(both, linkSmallOnly)
}

// canLead reports whether a voter is not slow, and has links to enough such voters among alive to form a quorum.
func (e *Evidence) canLead(id string, alive []string, linked func(a, b string) bool) bool {
	votes := 0
	for _, other := range alive {
		if !e.slow(other) && (other == id || linked(id, other)) {
			votes++
		}
	}
	return !e.slow(id) && votes > len(e.voters)/2
}

// hasQuorum reports whether any of the voters in alive may be able to lead without the other voters.
func (e *Evidence) hasQuorum(alive []string) bool {
	return slices.ContainsFunc(alive, func(id string) bool { return e.canLead(id, alive, e.mayConnect) })
}

// writable returns the voters that have disk space for entries.
func (e *Evidence) writable() []string {
	return slices.DeleteFunc(slices.Clone(e.voters), func(id string) bool { return e.reports[id].Full })
}

// hasCandidate reports whether some voter can lead. A recent slow leader is no alternative to the
// current one, because leadership would rotate if the slowness came from the leader's own load.
func (e *Evidence) hasCandidate(linked func(a, b string) bool) bool {
	voters := e.writable()
	slowLeader := e.slow(e.Leader())
	return slices.ContainsFunc(voters, func(id string) bool {
		return e.canLead(id, voters, linked) && !(slowLeader && e.reports[id].SlowLeader)
	})
}

// unfit returns the voters that should not lead. It returns none unless probes show that another voter can lead,
// because an impaired leader is better than none.
func (e *Evidence) unfit() []string {
	if !e.hasCandidate(e.connects) {
		return nil
	}
	// A voter that is on probation or has a full disk should not campaign. Neither deposes a leader, because probation rests on old
	// evidence, and a leader with a full disk transfers leadership itself. Nor do they bar a voter that the quorum needs, because
	// that voter may have the longest log, and then no other can be elected.
	proven := slices.DeleteFunc(e.writable(), e.onProbation)
	canDoWithout := slices.ContainsFunc(proven, func(id string) bool { return e.canLead(id, proven, e.connects) })
	return slices.DeleteFunc(slices.Clone(e.voters), func(id string) bool {
		barred := canDoWithout && !slices.Contains(proven, id) && id != e.Leader()
		return !barred && e.canLead(id, e.voters, e.mayConnect)
	})
}

// successor returns a faster voter if this node leads and is slow with entries, but is not unfit because the quorum needs
// it. Otherwise it returns "". That includes a slow disk or slow links, for which any other leader would wait too.
func (e *Evidence) successor() string {
	own := e.reports[e.self]
	if own.Leader != e.self || !e.slow(e.self) || e.hasCandidate(e.connects) {
		return ""
	}
	entryLatency := own.EntryHigh // by which a known lag lasts
	if own.Idle || !own.Lags {
		entryLatency = own.EntryLow
	}
	ignoringLag := Evidence{voters: e.voters, reports: e.reports, conditions: maps.Clone(e.conditions)}
	maps.DeleteFunc(ignoringLag.conditions, func(_ string, c condition) bool { return c.disk == "" })
	for _, id := range e.writable() {
		r := e.reports[id]
		faster := slowBareEntry.slower(entryLatency, r.EntryHigh)
		doubtful := r.SlowLeader || e.Behind(id) || e.slow(id)
		if faster && !doubtful && ignoringLag.canLead(id, e.writable(), e.connects) {
			return id
		}
	}
	return ""
}

// impairment returns why clients should use another node than this one, or "" if they need not.
func (e *Evidence) impairment() string {
	leader := e.Leader()
	switch {
	case e.conditions[e.self].disk != "" && e.hasCandidate(e.connects):
		return "has a slow or hung disk"
	case e.conditions[e.self].lag != "" && e.hasCandidate(e.mayConnect): // such a node may lack fresh reports
		return "is much slower than its peers"
	case e.staysConnected(e.self, leader) && !e.hasQuorum(e.voters):
		return "" // no node is better off, as in a DNS outage, so established connections are better than none
	case !e.mayConnect(e.self, leader):
		return fmt.Sprintf("has a broken network link with the leader, %s", nodeid.Of(leader))
	case leader == "" && e.silent > len(e.voters)/2: // they may have a leader of their own
		return "has no leader and cannot reach a majority of the voters"
	}
	return ""
}

// Sound reports whether fresh evidence shows no sign of a fault in a server, and working links to all the voters that this node
// reaches. It is stricter than not being unfit, so that an optional change never selects a server that health would reject.
func (e *Evidence) Sound(id string) bool {
	r, fresh := e.reports[id]
	faulty := e.Behind(id) || r.Full || r.DiskError
	if !fresh || faulty || r.SlowLeader || e.conditions[id].state != healthy {
		return false
	}
	return !slices.ContainsFunc(without(e.voters, id), func(other string) bool {
		reached := other == e.self || e.connects(e.self, other)
		return reached && !e.connects(id, other)
	})
}

func without(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id })
}
