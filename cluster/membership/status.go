package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/space"
)

// Status describes the cluster as one node sees it: GET /v1/cluster.
type Status struct {
	Log        string   `json:"log"`    // log ID; "" before the log exists
	Leader     string   `json:"leader"` // node id, "" if unknown
	LeaderHTTP string   `json:"-"`
	Term       uint64   `json:"term"`
	Size       int      `json:"size"`     // target number of voters; 0 if there is no cluster yet
	Survives   int      `json:"survives"` // number of voters that can fail without losing the quorum
	Members    []Member `json:"members"`  // sorted by node ID

	Reason string `json:"reason,omitzero"` // explains a lasting outage: no cluster yet, no quorum, or appends blocked after a restore

	Problems []health.Problem `json:"problems,omitempty"` // faults found by health probes

	Zones *Zones `json:"zones,omitempty"` // nil if no member has a zone setting

	DiskFull bool `json:"disk_full,omitzero"` // appends are refused because too few voters have free disk space

	TimeAhead time.Duration `json:"time_ahead,omitzero"` // how far the time of the newest event is ahead of the voters' clocks; 0 = less than a second

	ClusterVersion uint32 `json:"cluster_version"`       // the active version; 0 if there is no log yet
	Upgrade        *Rise  `json:"upgrade,omitempty"`     // the pending cluster version upgrade, if any
	UpgradeHeld    bool   `json:"upgrade_held,omitzero"` // an operator has suspended upgrades, even if none is pending yet

	Secret *Secret `json:"secret,omitempty"` // secret rotation status; nil if the cluster has no secret
}

// Rise describes a pending upgrade to a higher cluster version.
type Rise struct {
	Version  uint32    `json:"version"`
	At       time.Time `json:"at,omitzero"`         // time of the automatic upgrade; zero while it is blocked
	Held     bool      `json:"held,omitempty"`      // an operator has suspended the upgrade
	WaitsFor []string  `json:"waits_for,omitempty"` // nodes that do not respond or run older releases
}

// Member describes one server in a Status. For an unresponsive server, Applied is the last known value.
type Member struct {
	ID      string `json:"id"`
	HTTP    string `json:"http"` // client URL; "" if another server now uses the address, or while this node may be a copy
	Role    Role   `json:"role"`
	Standby bool   `json:"standby,omitzero"` // the member is never promoted to voter
	Alive   bool   `json:"alive"`            // the member responded recently
	Failure string `json:"failure,omitzero"` // error of the last RPC; "" if the member is alive or merely slow
	Repair  string `json:"repair,omitzero"`  // why the member cannot start, if it waits for the repair of damaged data
	Applied uint64 `json:"applied"`          // last applied event position
	Lag     uint64 `json:"lag"`              // number of events by which the member trails the leader, or the most advanced member if no leader responds
	Version string `json:"version"`

	Zone       string `json:"zone,omitzero"`
	LeaderZone string `json:"leader_zone,omitzero"`

	Room space.Room `json:"room,omitzero"` // free disk space; zero = unknown

	ClockOff time.Duration `json:"clock_off,omitzero"` // how far its clock is ahead of the voters' median; 0 = less than a second, or unknown

	Archive *Archive `json:"archive,omitzero"` // archiving status; nil if the node has no archive configured

	CertificateExpires time.Time `json:"certificate_expires,omitzero"` // earliest expiry of the member's certificates; zero if none or unknown

	FailingTasks []TaskFailure `json:"failing_tasks,omitzero"`
}

// TaskFailure describes a background task that keeps failing.
type TaskFailure struct {
	Task  string    `json:"task"`
	Since time.Time `json:"since"`
	Error string    `json:"error"`
}

// Archive is a node's status of the archive, the continuous copy of the log in external storage.
type Archive struct {
	Active   bool   `json:"keeps,omitzero"`    // this node is currently responsible for uploading
	Reached  bool   `json:"reached,omitzero"`  // the last request to the archive's storage succeeded
	Moment   int64  `json:"moment,omitzero"`   // Unix nanoseconds before which all acknowledged events are archived; 0 if unknown
	Position uint64 `json:"position,omitzero"` // last archived event position as of Moment
	Failure  string `json:"failure,omitzero"`  // why the node cannot archive the log; "" if it can
	Notice   string `json:"notice,omitzero"`   // a warning for the operator that does not prevent archiving

	// Retracted is when the archive was last found to lack events, in Unix nanoseconds. Recovery points up to then are void.
	Retracted int64 `json:"retracted,omitzero"`
}

// Role is a member's role in Raft.
type Role string

// Roles of members. A non-voter replicates all data but does not vote.
const (
	RoleLeader   Role = "leader"
	RoleVoter    Role = "voter"
	RoleNonVoter Role = "non-voter"
)

// freshness is how long Status reports a node as alive after its last response.
const freshness = time.Second

// Status describes the cluster as this node sees it. Before there is a cluster it lists the nodes
// found so far.
func (m *Membership) Status(ctx context.Context) Status {
	r := m.deps.Raft()
	_, leader := r.LeaderWithID()
	st := Status{Log: m.deps.Log.LogID(), Leader: string(leader), Term: r.CurrentTerm(), Members: []Member{}}
	st.LeaderHTTP = m.HTTPURL(st.Leader)
	list := Servers(r)
	if len(list) == 0 {
		for _, i := range m.roster.alive() {
			list = append(list, raft.Server{ID: raft.ServerID(i.ID), Address: raft.ServerAddress(i.Raft), Suffrage: raft.Nonvoter})
		}
	}
	answers := m.askNear(ctx, list)
	st.describe(m, list, freshness)
	if why := m.formless.Load(); why != nil && st.Size == 0 {
		st.Reason = *why
	}
	if err := m.Unjoined(); err != nil {
		st.Reason = err.Error()
	}
	var missing []string
	all := voters(list)
	for _, id := range all {
		if _, ok := answers[id]; !ok {
			missing = append(missing, nodeid.Of(id))
		}
	}
	if noMajority(all, missing) {
		st.Reason = m.lostMajority(all, missing)
	}
	st.DiskFull = m.diskFull.Load() != nil
	st.TimeAhead = notable(m.TimeAhead())
	st.Secret = m.secretStatus()
	st.ClusterVersion = m.deps.Log.ClusterVersion()
	seen := poll{servers: list, answers: answers}
	st.UpgradeHeld = st.ClusterVersion > 0 && m.upgrade.report().merged(seen).blocks(st.ClusterVersion)
	if next := m.nextRise(seen); next.to != 0 {
		slices.Sort(next.lacks)
		st.Upgrade = &Rise{Version: next.announced(), Held: next.held, WaitsFor: next.lacks}
		if len(next.lacks) == 0 && !next.held {
			st.Upgrade.At = m.clock.now().Add(next.in).Round(time.Second)
		}
	}
	return st
}

// askNear queries the servers in list for Status. For standbys it reuses the last poll, so that clients do not wait for
// a remote region whenever they list the members.
func (m *Membership) askNear(ctx context.Context, list []raft.Server) map[string]answer {
	answers := m.askAll(ctx, m.addresses(slices.DeleteFunc(slices.Clone(list), m.isFar)), m.tune.statusCalls)
	for _, s := range list {
		if m.isFar(s) && m.Answers(s.ID) {
			answers[string(s.ID)] = m.lastAnswer(string(s.ID))
		}
	}
	return answers
}

// describe fills in the members, the target number of voters and the fault tolerance. A member counts as alive if its
// last response is more recent than the duration lately.
func (s *Status) describe(m *Membership, list []raft.Server, lately time.Duration) {
	first := m.lastAnswer(s.Leader).Position
	for _, server := range list {
		s.Members = append(s.Members, m.member(server, s.Leader, first, lately))
	}
	s.measureLagWithoutLeader()
	s.arrange()
	evidence := m.deps.Health()
	unsupported, explained := m.unsupportedVersions(list)
	s.Problems = slices.Concat(unsupported, evidence.Problems(explained...), m.otherLogs())
	if len(voters(list)) == 0 {
		return
	}
	able := s.able()
	if m.Superseded() != nil {
		able = nil
	}
	quorum := evidence.Quorum(voters(list))
	s.Size = m.size(list)
	s.Survives = quorum.Survives(able)
	s.Zones = s.zones(quorum, able)
	if s.Zones != nil {
		s.Zones.LeaderZone, s.Zones.Notice = m.leaderZoneStatus(s)
	}
}

// measureLagWithoutLeader measures each member's lag from the highest known position, unless a leader has responded.
func (s *Status) measureLagWithoutLeader() {
	var highest uint64
	for _, m := range s.Members {
		if m.Role == RoleLeader && m.Alive {
			return
		}
		highest = max(highest, m.Applied)
	}
	for i := range s.Members {
		s.Members[i].Lag = highest - s.Members[i].Applied
	}
}

// arrange sorts the members by node ID. If a node has several server IDs, the live one comes first. It also clears the
// URL of a dead member if a live one now uses it.
func (s *Status) arrange() {
	slices.SortFunc(s.Members, func(a, b Member) int {
		dead := func(m Member) int {
			if m.Alive {
				return 0
			}
			return 1
		}
		return cmp.Or(cmp.Compare(nodeid.Of(a.ID), nodeid.Of(b.ID)), dead(a)-dead(b), cmp.Compare(a.ID, b.ID))
	})
	for i := range s.Members {
		m := &s.Members[i]
		if !m.Alive && slices.ContainsFunc(s.Members, func(o Member) bool { return o.Alive && o.HTTP == m.HTTP }) {
			m.HTTP = ""
		}
	}
}

// able returns the voters that can accept appends: they are alive and have free disk space.
func (s *Status) able() (ids []string) {
	for _, m := range s.Members {
		if m.Alive && !m.Room.Low && m.Role != RoleNonVoter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// notable returns the clock offset d, or 0 if it is less than a second and thus not worth reporting.
func notable(d time.Duration) time.Duration {
	if d.Abs() < maxAhead {
		return 0
	}
	return d
}

// member builds the status of one server. first is the leader's position, from which the lag is computed.
func (m *Membership) member(s raft.Server, leader string, first uint64, lately time.Duration) Member {
	id := string(s.ID)
	known, _ := m.roster.get(id)
	last := m.lastAnswer(id)
	if known.alive && known.HTTP != "" {
		last.HTTP = known.HTTP // prefer gossip, because the URL may have changed since the last response
	}
	if m.isFar(s) { // a standby's response is from the last poll, so measure its lag as of that poll
		lately = slowAge
		if m.clock.mono().Sub(last.at) < lately {
			first = last.had
		}
	}
	one := Member{
		ID:      id,
		Standby: m.isStandby(id),
		HTTP:    cmp.Or(last.HTTP, known.HTTP),
		Role:    RoleNonVoter,
		Alive:   m.clock.mono().Sub(last.at) < lately, // false for the zero time
		Applied: last.Position,
		Lag:     first - min(first, last.Position),
		Version: cmp.Or(last.Version, known.Version),

		Zone:       m.zoneOf(id),
		LeaderZone: last.LeaderZone,

		Room:     last.Room,
		ClockOff: notable(m.clock.off(id)),
		Archive:  last.Archive,

		CertificateExpires: last.CertificateExpires,
		FailingTasks:       last.FailingTasks,
	}
	if id != m.cfg.NodeID && m.mayBeCopy() {
		one.HTTP = "" // clients of a copy would follow the URL to the original
	}
	if !one.Alive && last.why != nil {
		one.Repair = wire.Repairing(last.why)
		one.Failure = cmp.Or(one.Repair, last.why.Error())
	}
	if s.Suffrage == raft.Voter {
		one.Role = RoleVoter
	}
	if id == leader {
		one.Role = RoleLeader
	}
	return one
}

// Watched describes the members as the leader's polls have shown them, without calling any node:
// monitoring must not wait for a dead node. It is empty on a node that does not lead, because only
// the leader polls once a second.
func (m *Membership) Watched() Status {
	st := Status{}
	if m.leading.Load() {
		st.Leader = m.cfg.NodeID
		st.describe(m, Servers(m.deps.Raft()), slowAge)
	}
	return st
}
