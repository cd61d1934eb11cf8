// Package membership tracks which nodes belong to a cluster and at which addresses, and manages the Raft configuration.
//
// Gossip is only a hint about which nodes are alive (gossip.go, roster.go, join.go). Decisions rely on direct RPCs and
// on the replicated log: bootstrapping (bootstrap.go, promise.go), the target number of voters (size.go), configuration
// changes (nextchange.go, change.go), removals (remove.go), irreversible cluster version upgrades (clusterversion.go,
// upgrade.go), and the bounds on the leader's clock (clock.go). Two nodes exchange votes and entries only after a
// handshake, which detects a rolled-back disk (handshake.go), a diverged history (divergence.go) and a cloned data
// directory (copies.go).
//
// Terms used in this package:
//
//   - A server is a node with one particular disk, and is what Raft identifies. A node whose disk is wiped or rolled
//     back gets a new server ID.
//   - A run is one process start of a server, identified by a random run ID.
//   - The log ID identifies an event log and thus a cluster. A restore or recovery creates a new one.
//   - A standby is a non-voter that is never promoted (standby.go).
//
// Create a Membership before the network starts serving, and start it once Raft is running. All methods except Start
// and Close are safe for concurrent use.
package membership
