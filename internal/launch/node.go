package launch

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// Node holds a node's ID, data directory and network addresses.
type Node struct {
	ID                 string // "" uses the ID stored in the data directory
	Data               string
	HTTP, Raft, Gossip string
}

// Args returns the arguments for cairn-node. expect is the size of a new cluster, or 0 for the default. join lists
// gossip addresses, and may include the node's own. Flags that the caller appends override these.
func (n Node) Args(expect int, join []string) []string {
	others := slices.DeleteFunc(slices.Clone(join), func(address string) bool { return address == n.Gossip })
	// Pass -join even if it is empty, so that CAIRN_JOIN cannot make the node join another cluster.
	args := []string{"-data", n.Data, "-http", n.HTTP, "-raft", n.Raft, "-gossip", n.Gossip, "-join", strings.Join(others, ",")}
	if n.ID != "" {
		args = append(args, "-id", n.ID)
	}
	if expect > 0 {
		args = append(args, "-expect", strconv.Itoa(expect))
	}
	return args
}

// Environment returns this process's environment without CAIRN_ variables. It adds CAIRN_DRAIN=0, so that nodes stop
// without waiting for a load balancer.
func Environment() []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CAIRN_") })
	return append(env, "CAIRN_DRAIN=0")
}
