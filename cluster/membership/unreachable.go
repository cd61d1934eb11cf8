package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// warnUnreachable logs unresponsive nodes. The leader logs each one, and every node logs the loss of a quorum. The
// logger suppresses repeats.
func (m *Membership) warnUnreachable(seen poll) {
	silent := m.silences(seen)
	var missing []string
	all := voters(seen.servers)
	for _, id := range all {
		if silent[id] > 0 {
			missing = append(missing, nodeid.Of(id))
		}
	}
	if noMajority(all, missing) {
		slices.Sort(missing)
		missing = slices.Compact(missing) // a node whose disk was wiped counts as several servers
		hint := cmp.Or(m.lostMajority(all, missing), m.unmetHint(all), "start the missing nodes, or repair the network to them; only if their disks are lost: cairn recover")
		m.log.Warn("no majority: appends and linearizable reads are blocked",
			"voters", len(all), "missing", strings.Join(missing, ", "), "hint", hint)
		return
	}
	if !m.leading.Load() {
		return
	}
	for id, lasts := range silent {
		if _, listed := FindServer(seen.servers, id); listed {
			m.log.Warn("node does not answer", "id", nodeid.Of(id), "for", lasts,
				"hint", cmp.Or(m.repairs(id), rejoinedHint(seen, id), "start it, or remove it permanently: cairn cluster remove "+id))
		} else {
			i, _ := m.roster.get(id)
			m.log.Warn("node not added: it does not answer at the Raft address that it advertises",
				"id", nodeid.Of(id), "raft", i.Raft, "for", lasts)
		}
	}
}

// rejoinedHint explains a server's silence if its node responds as another server, and otherwise returns "".
func rejoinedHint(seen poll, id string) string {
	for other := range seen.answers {
		if sameNode(other, id) {
			return "the node has rejoined as a new server, and 'cairn cluster status' shows its progress"
		}
	}
	return ""
}

// noMajority reports whether the missing voters leave no quorum.
func noMajority(voters, missing []string) bool {
	return len(missing) > 0 && len(voters)-len(missing) <= len(voters)/2
}

// lostMajority returns the cause of a lost quorum and the remedy if restarting the missing nodes would not be enough.
// Otherwise it returns "".
func (m *Membership) lostMajority(voters, missing []string) string {
	for _, id := range voters {
		if past, ok := errors.AsType[*wire.PastError](m.lastAnswer(id).why); ok {
			return fmt.Sprintf("this node's log is superseded: %s was recovered as log %s. %s", nodeid.Of(id), past.Log, rejoinAdvice)
		}
	}
	if renewed := m.otherServers(voters, missing); len(renewed) > 0 {
		subject := strings.Join(renewed, ", ")
		if len(renewed) > 1 {
			subject = "each of " + subject
		}
		return subject + " runs with a disk that was emptied or rolled back, which has no vote: start it with the disk it had, or see docs/recovery.md, 'No healthy majority'"
	}
	return m.repairs(voters...)
}

// repairs returns what those of the servers that wait for a repair have reported, or "" if none does.
func (m *Membership) repairs(servers ...string) string {
	var reports []string
	for _, id := range servers {
		if report := wire.Repairing(m.lastAnswer(id).why); report != "" {
			reports = append(reports, nodeid.Of(id)+": "+report)
		}
	}
	return strings.Join(reports, "; ")
}

// unmetHint explains why this node does not dial one of the voters, or returns "" if it dials all.
func (m *Membership) unmetHint(voters []string) string {
	for _, id := range voters {
		if why := m.lastAnswer(id).why; errors.Is(why, wire.ErrNoAddress) {
			return fmt.Sprintf("%s: %v; only if the disks of the missing nodes are lost: cairn recover", nodeid.Of(id), why)
		}
	}
	return ""
}

// otherServers returns those of nodes that are alive under a server ID that is not in listed.
func (m *Membership) otherServers(listed, nodes []string) (alive []string) {
	for _, i := range m.roster.alive() {
		if name := nodeid.Of(i.ID); slices.Contains(nodes, name) && !slices.Contains(listed, i.ID) {
			alive = append(alive, name)
		}
	}
	slices.Sort(alive)
	return alive
}

// silence returns how long a server has been unreachable, or 0 if it is reachable.
func (m *Membership) silence(id string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if begun, known := m.silent[id]; known {
		return m.clock.mono().Sub(begun)
	}
	return 0
}

// silences updates and returns how long each Raft server and gossip member has been unreachable, by server ID. The
// result omits outages short enough to be a restart.
func (m *Membership) silences(seen poll) map[string]time.Duration {
	var ids []string
	for _, s := range seen.servers {
		ids = append(ids, string(s.ID))
	}
	for _, i := range m.roster.alive() {
		if !m.deps.Log.Removed(i.ID) { // a removed node has exited, but stays in gossip for a few seconds
			ids = append(ids, i.ID)
		}
	}
	own, now := m.LogID(), m.clock.mono()
	since, long := map[string]time.Time{}, map[string]time.Duration{}
	m.mu.Lock()
	defer m.mu.Unlock()
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		begun, known := m.silent[id]
		lasted := now.Sub(begun).Round(time.Second)
		a, ok := seen.answers[id]
		switch {
		case ok && (a.LogID == "" || own == "" || a.LogID == own): // a response from another cluster's node does not count
			if known && lasted >= m.tune.patience {
				m.log.Info("node answers again", "id", nodeid.Of(id), "after", lasted)
			}
		case !known:
			since[id] = now
		default:
			since[id] = begun
			if lasted >= m.tune.patience {
				long[id] = lasted
			}
		}
	}
	m.silent = since
	return long
}
