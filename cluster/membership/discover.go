package membership

import (
	"context"
	"encoding/json"
	"errors"
	"net"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"

	"cairn/internal/parallel"
)

// Discover returns the servers of a log that the nodes at cfg.Join consider alive, for a node that cannot start. It opens no
// port and does not appear in their gossip. It uses only cfg.Join, cfg.Keys and cfg.Logger. The result is valid even with an
// error, which names the addresses that failed.
func Discover(ctx context.Context, cfg *Config, logID string) (servers []raft.Server, err error) {
	m := &Membership{
		cfg: cfg, log: cfg.Logger, tune: defaultTuning(), dns: net.DefaultResolver.LookupNetIP,
		roster: newRoster(cfg.Logger, func() {}), joined: map[string]bool{},
	}
	seen, conf := observer{}, m.gossipConfig()
	conf.Alive, conf.Delegate = seen, nil
	conf.Transport = &gossipTransport{NetTransport: new(memberlist.NetTransport), lifetime: ctx} // can only dial
	conf.AdvertiseAddr = "127.0.0.1"                                                             // required, but never sent
	if conf.Keyring, err = m.newKeyring(); err != nil {
		return nil, err
	}
	list, err := memberlist.Create(conf)
	if err != nil {
		return nil, err
	}
	m.list.Store(list)
	errs := parallel.Map(cfg.Join, func(target string) error { return m.join(ctx, target) })
	for _, p := range seen {
		if p.LogID == logID {
			servers = append(servers, raft.Server{ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Raft)})
		}
	}
	return servers, errors.Join(append(errs, list.Shutdown())...)
}

// observer collects profiles by gossip name. memberlist's lock guards it during a join.
type observer map[string]profile

// NotifyAlive rejects every member, including the local one, so memberlist has no member to announce or probe.
func (o observer) NotifyAlive(n *memberlist.Node) error {
	var p profile
	if json.Unmarshal(n.Meta, &p) == nil {
		o[n.Name] = p
	}
	return errors.New("this node only observes the gossip")
}
