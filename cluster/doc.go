// Package cluster replicates the event log with Raft. It manages membership, proposes appends in batches, and provides
// linearizable reads.
//
// # Guarantees
//
// When Propose reports an append as accepted, the append has been fsynced on a quorum and applied on the leader. After
// any error other than *UnknownError, nothing was written. When ReadIndex returns nil, the local state machine has
// applied everything that any node had acknowledged before the call.
//
// The state machine, not this package, accepts or rejects each append, in log order. This package does not retry an
// append whose outcome is unknown.
//
// Rejections are linearizable too. The state machine may reject an append before it is proposed, based on the locally
// applied state. That state may be stale, even on a node that believes it is the leader: a deletion can remove a
// conflict, and a new schema can remove a violation. An early rejection is therefore returned only if the check fails
// again after ReadIndex. Rejections by Apply are in log order and need no such confirmation.
//
// If the Raft log or term may not have reached the disk, or a committed entry cannot be applied, the node calls
// Config.OnFatal once and stores and applies nothing further. The process must then stop serving and exit immediately.
// OnFatal may run on a Raft goroutine, so it must not wait for this package.
//
// Package node creates a Node from a Config, a state machine and a snapshot store. Package httpapi calls its methods,
// which are all safe for concurrent use. Close joins every goroutine that Start started.
//
// # Layout
//
//	propose.go, queue.go          the path of an append, from the call to its result
//	proposer.go, forwarder.go     batching on the leader, forwarding on followers
//	pacer.go                      when entries and read rounds overlap
//	leadership.go, leader.go      leader tracking, and the steps after winning an election
//	leaderdeath.go, election.go   giving up on a leader, and electing the next one
//	timeouts.go, stepdown.go      the timeouts of elections, and why a leader steps down
//	readindex.go                  linearizable reads
//	replica.go, replay.go         delivery of entries to the state machine
//	snapshotpolicy.go, forget.go  snapshots and Raft log compaction
//	hold.go                       suspends compaction while a recent segment is damaged
//	giveway.go                    a leader that cannot store or apply entries passes leadership on
//	health.go, health/            detection of partial faults and of nodes that are behind, and the reaction to them
//	membership/                   which nodes belong to the cluster, and which ones vote
//	storage/                      the Raft log, term and vote on disk
//	wire/                         connections, RPCs and Raft messages between nodes
//
// # The Raft library
//
// These files work around behaviour of hashicorp/raft (v1.7.3) and raft-wal (v0.4.2). Review them before changing
// either version:
//
//	leader.go                     futures that never resolve
//	transfer.go                   leadership transfers that need the main goroutine, or never finish
//	election.go, wire/campaign.go no timer can be shorter than the leader lease, and no call starts an election
//	stepdown.go                   the heartbeat interval grows with the timeout
//	readindex.go                  VerifyLeader is too weak for linearizable reads
//	replay.go                     nothing is applied after a restart until a leader is found
//	membership/change.go          configuration changes that stay queued across elections
//	storage/leaderwrites.go       the leader counts itself towards the quorum once StoreLogs returns
//	storage/raftlog.go            logs that end before the snapshot or conflict with it
//	wire/held.go                  requests that arrive late or twice
//	storage/stable.go             votes that are written in two steps
//	storage/wal.go                a crash while raft-wal rotates to a new file
//	wire/leadertransport.go       followers that commit stale entries, or get no messages for seconds
//	wire/progress.go              deadlines that a slow link never meets
//	wire/pipeline.go              pipelines that deadlock
//	wire/transport.go             heartbeats that change the term outside Raft's main goroutine
//	wire/votetransport.go         votes that are stored by address
package cluster
