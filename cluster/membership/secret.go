package membership

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"cairn/event"
	"cairn/internal/nodeid"
)

// Online rotation of the cluster secret. Each node periodically reloads its secret file and gossips which secret is its
// newest and which is active. All nodes keep using the old secret until every member has the new one. They then switch,
// and once every member has switched, they drop the old secret and close its connections. So every node always accepts
// the secret that any other node uses, even one that was down or restarted during the rotation.

// Secret is the status of a cluster secret rotation. It identifies secrets by names that do not reveal them.
type Secret struct {
	InUse    string   `json:"in_use"`              // name of the responding node's active secret
	Next     string   `json:"next,omitempty"`      // name of a new secret, which is activated once all nodes have it
	WaitsFor []string `json:"waits_for,omitempty"` // nodes that have yet to load the next secret or switch to the active one
	Former   bool     `json:"former,omitempty"`    // an earlier secret is still valid
	Plain    []string `json:"plain,omitempty"`     // nodes running older releases, whose connections are not encrypted
}

// secretNames holds the names of a node's active and newest secret. Gossip carries them concatenated.
type secretNames struct{ used, newest string }

func (n secretNames) text() string { return n.used + n.newest }

// secretNamesOf extracts the secret names from a gossip profile. They are empty for nodes that predate cluster version
// 3.
func secretNamesOf(p *profile) secretNames {
	half := len(p.Secret) / 2
	return secretNames{p.Secret[:half], p.Secret[half:]}
}

func (m *Membership) secretNames() secretNames {
	used, newest, _ := m.cfg.Keys.Names()
	return secretNames{used, newest}
}

// secretLoop reloads the secret file and advances the rotation of the cluster secret.
func (m *Membership) secretLoop(ctx context.Context) {
	if m.cfg.Keys == nil {
		return
	}
	var read []byte           // the secret as read in the previous iteration
	var allUseSince time.Time // since when all nodes have used the newest secret; zero if some do not
	for Pause(ctx, m.tune.secretTick, nil) {
		if m.cfg.ReadSecret != nil {
			secret, err := m.cfg.ReadSecret()
			if err != nil {
				m.log.Warn("could not reload the cluster secret", "error", err)
			} else if bytes.Equal(secret, read) { // require two equal reads, because the file may be half written
				m.changeSecret("a new secret was given", func() (bool, error) { return m.cfg.Keys.Learn(secret) })
			}
			read = secret
		}
		used, newest, valid := m.cfg.Keys.Names()
		lack, linger := m.behind(newest)
		switch {
		case len(lack) > 0 && valid > 1:
			m.log.Warn("the new secret is not used yet: some nodes don't have it", "nodes", strings.Join(lack, ", "),
				"hint", "give them the same -secret-file, or remove those that are gone: cairn cluster remove")
		case len(lack) > 0: // another node has a new secret
		case used != newest:
			m.changeSecret("the new secret is in use", func() (bool, error) { return true, m.cfg.Keys.Use() })
		case valid > 1 && len(linger) == 0:
			if allUseSince.IsZero() {
				allUseSince = time.Now()
			}
			if time.Since(allUseSince) >= m.tune.secretOverlap {
				m.changeSecret("the old secret is no longer valid", func() (bool, error) { return true, m.cfg.Keys.Retire() })
			}
			continue
		}
		allUseSince = time.Time{}
	}
}

// changeSecret performs one step of the secret rotation. selfLoop then gossips the new state.
func (m *Membership) changeSecret(what string, step func() (done bool, err error)) {
	done, err := step()
	if err != nil {
		m.log.Error("could not rotate the cluster secret", "error", err)
	}
	if err != nil || !done {
		return
	}
	used, newest, _ := m.cfg.Keys.Names()
	m.log.Info(what, "in_use", used, "newest", newest)
	m.renewKeyring()
}

// behind returns the members that have not loaded the named secret (lack), and those that have not activated it
// (linger).
func (m *Membership) behind(secret string) (lack, linger []string) {
	for id, names := range m.secrets() {
		if names.newest != secret {
			lack = append(lack, nodeid.Of(id))
		}
		if names.used != secret {
			linger = append(linger, nodeid.Of(id))
		}
	}
	slices.Sort(lack)
	slices.Sort(linger)
	return lack, linger
}

// secrets returns the last known secret names of all Raft servers and gossip members. A server not seen in gossip since
// this node started counts as having no secret. A dead server whose disk was replaced is omitted.
func (m *Membership) secrets() map[string]secretNames {
	all := map[string]secretNames{}
	for _, i := range m.roster.alive() {
		all[i.ID] = secretNamesOf(&i.profile)
	}
	for _, s := range Servers(m.deps.Raft()) {
		i, _ := m.roster.get(string(s.ID))
		dead := !i.alive && !m.Answers(s.ID)
		if !dead || !m.successorHasSecret(string(s.ID)) {
			all[string(s.ID)] = secretNamesOf(&i.profile)
		}
	}
	all[m.cfg.NodeID] = m.secretNames()
	return all
}

// successorHasSecret reports whether a server's node has appeared under another server ID, with this node's newest secret. A
// rotation must not wait for such a server once it is dead, because a successor that has only the new secret cannot replace it
// before the rotation. Until then the successor cannot decrypt gossip probes either, so it need not seem alive.
func (m *Membership) successorHasSecret(server string) bool {
	newest := m.secretNames().newest
	for _, i := range m.roster.state.Load().byID {
		if sameNode(i.ID, server) && secretNamesOf(&i.profile).newest == newest {
			return true
		}
	}
	return false
}

// secretStatus returns the status of the secret rotation, or nil if the cluster has no secret.
func (m *Membership) secretStatus() *Secret {
	if m.cfg.Keys == nil {
		return nil
	}
	used, next, valid := m.cfg.Keys.Names()
	s := &Secret{InUse: used, Former: valid > 1 && used == next}
	all := m.secrets()
	for _, id := range slices.Sorted(maps.Keys(all)) { // look for a new secret that other nodes have and this one lacks
		if n := all[id].newest; next == used && n != "" && n != used {
			next = n
		}
	}
	if lack, linger := m.behind(next); next != used {
		s.Next, s.WaitsFor = next, lack
	} else if s.Former {
		s.WaitsFor = linger
	}
	for _, i := range m.roster.alive() {
		if m.Plain(i.Raft) {
			s.Plain = append(s.Plain, nodeid.Of(i.ID))
		}
	}
	return s
}

// Plain reports whether the node at a Raft address supports only unencrypted connections. For an empty addr it reports
// whether any such node may exist. From cluster version 3 there are none. Before that, a node unknown to gossip is
// assumed to be unencrypted, unless this node has no log yet.
func (m *Membership) Plain(addr string) bool {
	version := m.deps.Log.ClusterVersion()
	if version >= event.ClusterVersionEncrypted || addr == "" {
		return version < event.ClusterVersionEncrypted
	}
	for _, i := range m.roster.state.Load().byID {
		if i.Raft == addr {
			return i.Secret == ""
		}
	}
	return version > 0
}

// newKeyring returns the gossip's keys, nil without a secret.
func (m *Membership) newKeyring() (*memberlist.Keyring, error) {
	keys := m.cfg.Keys.Gossip()
	if len(keys) == 0 {
		return nil, nil
	}
	return memberlist.NewKeyring(keys, keys[0])
}

// joinWithNextSecret tries a gossip address that has rejected the active secret with the other valid ones. A rotation does not
// wait for a node that the leader has dropped, so the others may have retired the secret that it uses when it returns. The join
// shows it that all members have the new secret, and secretLoop then activates that.
func (m *Membership) joinWithNextSecret(ctx context.Context, target string) bool {
	ring := m.keyring.Load()
	used, newest, _ := m.cfg.Keys.Names()
	if ring == nil || used == newest || !m.alone() {
		return false
	}
	defer m.renewKeyring()
	for _, key := range m.cfg.Keys.Gossip()[1:] {
		if ring.UseKey(key) == nil && m.join(ctx, target) == nil {
			return true
		}
	}
	return false
}

// renewKeyring makes the gossip use the keys that are valid now.
func (m *Membership) renewKeyring() {
	m.renewing.Lock()
	defer m.renewing.Unlock()
	ring, keys := m.keyring.Load(), m.cfg.Keys.Gossip()
	if ring == nil {
		return
	}
	for _, k := range keys {
		if err := ring.AddKey(k); err != nil {
			m.log.Error("a gossip key is invalid", "error", err)
		}
	}
	if err := ring.UseKey(keys[0]); err != nil {
		m.log.Error("the gossip still uses its old key", "error", err)
	}
	// Iterate backwards, because memberlist removes keys by shifting the slice in place while readers may be using it.
	for _, k := range slices.Backward(ring.GetKeys()) {
		if !slices.ContainsFunc(keys, func(valid []byte) bool { return bytes.Equal(valid, k) }) {
			if err := ring.RemoveKey(k); err != nil {
				m.log.Error("an old gossip key is still accepted", "error", err)
			}
		}
	}
}
