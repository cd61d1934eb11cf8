package membership

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

// A leader outside its Config.LeaderZone transfers leadership to a voter in that zone. Elections ignore the preference, so it
// cannot prevent one. Each transfer pauses appends, so these rules keep leadership from going back and forth:
//
//   - The target must prefer its own zone, so it never passes leadership on, however the nodes disagree.
//   - The target must have been healthy for tuning.settle. That time doubles with each attempt, because a transfer may keep
//     failing, or the target may have a fault that shows only while it leads.
//   - An operator's transfer suspends the preference for that Raft term, at most for manualHold, and resets the doubling.
const (
	manualHold = time.Hour
	// Attempts are forgotten if none was needed for this long, which exceeds the restart delays of service managers.
	attemptMemory = 10 * time.Minute
	maxDoublings  = 13 // about a day
)

// candidate is what the leader knows about a voter.
type candidate struct {
	id, run          string
	zone, leaderZone string
	sound            bool // it shows no sign of a fault, is not behind, and will remain a voter
}

// preference is a node's memory for the leader zone. It does no I/O and reads no clock.
type preference struct {
	mu          sync.Mutex // guards all fields
	attempts    int
	lastAttempt time.Time
	manualTerm  uint64 // the term that an operator's last transfer began
	manualAt    time.Time
	soundSince  map[string]time.Time // by the server ID and run ID of each possible target, while this node leads
	notice      string               // why this node leads although it is outside the leader zone
}

// lost records the end of this node's leadership.
func (p *preference) lost() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.soundSince = nil
	p.notice = ""
}

// manual records that an operator has chosen the leader of a term.
func (p *preference) manual(term uint64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if term >= p.manualTerm {
		p.manualTerm, p.manualAt = term, now
		p.attempts = 0
	}
}

func (p *preference) report() (notice string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.notice
}

// next returns the voter to which the leader, self, should transfer leadership now, or "".
func (p *preference) next(self candidate, voters []candidate, term uint64, now time.Time, settle time.Duration) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if self.leaderZone == "" || self.zone == self.leaderZone {
		return ""
	}
	before := p.soundSince
	p.soundSince = map[string]time.Time{}
	if left := manualHold - now.Sub(p.manualAt); term == p.manualTerm && left > 0 {
		p.notice = fmt.Sprintf("an operator chose this leader; the preference applies again after the next election, or in %s", left.Round(time.Second))
		return ""
	}
	targets, obstacle := targetsIn(self.leaderZone, voters)
	p.notice = obstacle
	if now.Sub(p.lastAttempt) > settle<<p.attempts+attemptMemory {
		p.attempts = 0
	}
	wait := settle << p.attempts
	for _, c := range targets {
		since, known := before[c.id+c.run]
		if !known {
			since = now
		}
		p.soundSince[c.id+c.run] = since
		p.notice = fmt.Sprintf("%s takes over when it has been healthy for %s", nodeid.Of(c.id), wait)
		if now.Sub(since) >= wait {
			p.attempts = min(p.attempts+1, maxDoublings)
			p.lastAttempt = now
			p.soundSince = nil
			return c.id
		}
	}
	return ""
}

// targetsIn returns the voters in a zone that may receive leadership. If there is none, obstacle explains why.
func targetsIn(zone string, voters []candidate) (targets []candidate, obstacle string) {
	obstacle = "no voter has that -zone"
	for _, c := range voters {
		switch name := nodeid.Of(c.id); {
		case c.zone != zone:
		case !c.sound:
			obstacle = name + " is down, behind or unhealthy, or was recently a slow leader"
		case c.leaderZone != zone:
			obstacle = name + " does not have the same -leader-zone"
		default:
			targets = append(targets, c)
		}
	}
	return targets, obstacle
}

// candidates describes the voters of a poll.
func (m *Membership) candidates(seen poll) (list []candidate) {
	for _, id := range voters(seen.servers) {
		a := seen.answers[id]
		leaving := a.Standby || a.Stopping || m.deps.Log.Removed(id)
		list = append(list, candidate{
			id: id, run: a.Run, zone: m.zoneOf(id), leaderZone: a.LeaderZone,
			sound: !leaving && m.sound(id, seen),
		})
	}
	return list
}

// checkLeaderZone transfers leadership to the leader zone when that is due.
func (m *Membership) checkLeaderZone(ctx context.Context, seen poll, term uint64) {
	if m.cfg.LeaderZone == "" {
		return
	}
	self := candidate{zone: m.cfg.Zone, leaderZone: m.cfg.LeaderZone}
	to := m.preference.next(self, m.candidates(seen), term, m.clock.mono(), m.tune.settle)
	if to == "" {
		return
	}
	m.log.Info("transferring leadership to the leader zone", "to", to, "zone", m.cfg.LeaderZone)
	others := slices.DeleteFunc(voters(Servers(m.deps.Raft())), func(id string) bool { return id == to })
	m.handOver(ctx, others...)
}

// Preferred returns the voters in the leader zone that may receive leadership, according to their latest responses.
func (m *Membership) Preferred() (ids []string) {
	if m.cfg.LeaderZone == "" {
		return nil
	}
	seen := poll{servers: Servers(m.deps.Raft()), answers: map[string]answer{}}
	for _, s := range seen.servers {
		if m.Answers(s.ID) {
			seen.answers[string(s.ID)] = m.lastAnswer(string(s.ID))
		}
	}
	targets, _ := targetsIn(m.cfg.LeaderZone, m.candidates(seen))
	for _, c := range targets {
		ids = append(ids, c.id)
	}
	return ids
}

// chosenCall is the request body of the chosen RPC, which announces an operator's transfer.
type chosenCall struct {
	To   string `json:"to"`
	Term uint64 `json:"term"`
}

func (c chosenCall) receiver() string { return c.To }

func (m *Membership) serveChosen(_ context.Context, call chosenCall) (struct{}, error) {
	m.preference.manual(call.Term, m.clock.mono())
	return struct{}{}, nil
}

// LeaderChosen tells the voters that have a leader zone that an operator has chosen the current leader.
func (m *Membership) LeaderChosen(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	r := m.deps.Raft()
	term := r.CurrentTerm()
	m.preference.manual(term, m.clock.mono())
	_, leader := r.LeaderWithID()
	list := Servers(r)
	addrs := m.addresses(list)
	told := slices.DeleteFunc(voters(list), func(id string) bool { return id == m.cfg.NodeID || m.lastAnswer(id).LeaderZone == "" })
	errs := parallel.Map(told, func(id string) error {
		return m.deps.Peers.Ask(ctx, addrs[id], "chosen", chosenCall{To: id, Term: term}, new(struct{}))
	})
	if at := slices.Index(told, string(leader)); at >= 0 && errs[at] != nil {
		m.log.Warn("the new leader may return leadership to the leader zone", "error", errs[at], "hint", "repeat the transfer")
	}
}

// leaderZoneStatus returns the leader's preference, and anything about it that an operator should know.
func (m *Membership) leaderZoneStatus(s *Status) (zone, notice string) {
	leader := m.lastAnswer(s.Leader)
	if leader.ID == "" {
		return m.cfg.LeaderZone, ""
	}
	if leader.ZoneNotice != "" {
		return leader.LeaderZone, fmt.Sprintf("the leader is outside zone %s: %s", leader.LeaderZone, leader.ZoneNotice)
	}
	for _, other := range s.Members {
		if other.Alive && other.Role == RoleVoter && other.LeaderZone != leader.LeaderZone {
			return leader.LeaderZone, fmt.Sprintf("%s and %s have different values of -leader-zone: give all nodes the same", nodeid.Of(s.Leader), nodeid.Of(other.ID))
		}
	}
	return leader.LeaderZone, ""
}
