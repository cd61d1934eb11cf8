// Package membership tracks which nodes belong to a cluster and at which addresses, and manages the Raft configuration.
//
// Raft's safety rests on assumptions that Raft does not check: all servers start from the same configuration, a server
// never forgets a vote or an acknowledged entry, and only one process uses each server ID. Operators can break these by
// starting empty nodes together, reverting a virtual machine or copying a data directory. This package guards those
// assumptions. It also replaces dead voters without an operator.
//
// # Terms
//
//   - A server is a node with one particular disk, and is what Raft identifies. A node whose disk is wiped or rolled
//     back gets a new server ID.
//   - A run is one process start of a server, identified by a random run ID.
//   - The log ID identifies an event log and thus a cluster. A restore or recovery creates a new one.
//   - A standby is a non-voter that is never promoted (standby.go).
//   - A zone is a set of nodes that can fail together (zones.go). One may be preferred for the leader (leaderzone.go).
//
// # Sources of information
//
// Gossip suggests which nodes are alive and where (gossip.go, roster.go, join.go). Status RPCs confirm that a node is
// reachable, and report its progress, clock and free space (poll.go). Replicated state records the decisions: the Raft
// configuration lists the servers, and the event log holds the target number of voters (size.go), permanent removals
// and the cluster version.
//
// A simpler design would add and remove servers as they appear in gossip and leave it. But nodes can see different
// members for a while, so two groups could bootstrap overlapping clusters. A node that is alive in gossip may also be
// unreachable on its Raft port, so promoting it could cost the quorum. Gossip alone therefore never changes the set of
// servers or voters.
//
// # Invariants
//
//  1. Of two initial configurations that share a server, at most one can gain a quorum. Each founder durably promises
//     to take part in one bootstrap attempt, and only the coordinator writes the configuration (bootstrap.go,
//     promise.go).
//  2. A node adopts a log ID before it accepts data from a peer. Once it has Raft state, it never joins another log
//     ([Membership.Bind]).
//  3. Two servers exchange votes only after a handshake in the current run of both. The same applies to entries, if the
//     receiver has applied any. The handshake detects a rolled-back disk (handshake.go), a diverged history
//     (divergence.go) and a cloned data directory (copies.go). Detection needs a peer with evidence, so it misses a
//     rollback of all nodes together. Peers whose release predates handshakes are exempt.
//  4. The configuration changes by one server at a time. Each change carries the index of the configuration that it
//     replaces, so Raft rejects it if another leader has intervened (change.go).
//  5. The leader changes the set of voters only if its last poll shows a live quorum both before and after the change.
//     Raft commits a change with the new quorum, so without one nothing could commit again. A joining server starts as
//     a non-voter, and is promoted only after it has caught up (nextchange.go).
//  6. A removal in the event log is final for that server ID. The server is demoted before the event is written,
//     because it exits afterwards and its vote may be needed until then (remove.go).
//  7. The cluster version advances irreversibly, one step at a time, and only when every server responds and supports
//     the next version. A standby that has long been unreachable is exempt (clusterversion.go, upgrade.go).
//  8. The clock that stamps entries stays within one second of the median of the voters' clocks. If the log's time is
//     already further ahead, it advances at half speed instead of going back (clock.go).
//  9. A node uses a stored address only if it has met that server from its own present addresses (place.go), or if its
//     former peers confirm that it has moved (moved.go), so a copied cluster stays apart from its original. The search for
//     rivals after a recovery also continues after a move. It exchanges nothing but log IDs (rivals.go).
//  10. Raft messages, forwarded writes and read index rounds reach only the run of a server that their sender knows (pinned.go).
//
// # Concurrency
//
// Every node runs the loops that [Membership.Start] launches. The leader also runs [Membership.Lead], which polls the
// servers, plans one change, commits it and plans again. The plan is a pure function of the observed state
// (clusterState.next), so a new leader can take over between any two changes. That loop and [Membership.Remove] hold
// the changer semaphore while they change the configuration, so the loop cannot promote a server that is being removed.
//
// Package cluster creates a Membership before the network starts serving, and starts it once Raft is running. All
// methods except Start and Close are safe for concurrent use.
package membership
