package launch

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// Node is the place of a node on disk and on the network.
type Node struct {
	ID                 string // "" = the one in its data directory
	Data               string
	HTTP, Raft, Gossip string
}

// Args returns the arguments of cairn-node. expect is the number of nodes of a new cluster; 0 = the
// default. The node joins the gossip addresses in join, which may include its own. An argument that
// the caller adds later replaces the one here.
func (n Node) Args(expect int, join []string) []string {
	others := slices.DeleteFunc(slices.Clone(join), func(address string) bool { return address == n.Gossip })
	// An empty list is named, too. Otherwise CAIRN_JOIN could make the node join another cluster.
	args := []string{"-data", n.Data, "-http", n.HTTP, "-raft", n.Raft, "-gossip", n.Gossip, "-join", strings.Join(others, ",")}
	if n.ID != "" {
		args = append(args, "-id", n.ID)
	}
	if expect > 0 {
		args = append(args, "-expect", strconv.Itoa(expect))
	}
	return args
}

// Environment returns the environment of this program without settings for nodes. Nodes that get it
// stop at once, because no load balancer has to notice.
func Environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CAIRN_") })
	return append(env, "CAIRN_DRAIN=0")
}
