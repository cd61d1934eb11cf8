package cluster

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// ServerIDs returns the sorted server IDs of all members. Unlike Status, it does not block.
func (n *Node) ServerIDs() (ids []string) {
	for _, s := range membership.Servers(n.raft) {
		ids = append(ids, string(s.ID))
	}
	slices.Sort(ids)
	return ids
}

// OtherServers returns the other members that this node may dial. Unlike Peers, it includes those that do not gossip,
// such as a damaged node that waits for a repair.
func (n *Node) OtherServers() (others []raft.Server) {
	for _, s := range membership.Servers(n.raft) {
		s.Address = raft.ServerAddress(n.peerAddress(s.ID))
		if string(s.ID) != n.cfg.NodeID && s.Address != wire.NoAddress {
			others = append(others, s)
		}
	}
	return others
}

// DialServer opens an HTTP/1.1 connection to a server at a Raft address.
func (n *Node) DialServer(ctx context.Context, addr, server string) (net.Conn, error) {
	d, ok := n.network.(wire.Dialer)
	if !ok {
		return nil, errors.New("the network has no connections")
	}
	return d.Dial(ctx, addr, server)
}
