// Package cluster makes several nodes agree on one log. It runs Raft, manages the members, proposes
// appends in batches, and provides reads that are never stale.
//
// Guarantees. An append for which Propose has returned an outcome is fsynced on a majority and
// applied here or on the leader. After any error except *UnknownError nothing was written. When
// ReadIndex has returned nil, the local state machine has applied everything that any node had
// acknowledged before the call.
//
// It never decides about an append: the state machine does, in log order. It does not retry an
// append whose outcome is unknown.
//
// A refusal is as true as an acknowledgement. The state machine may refuse an append before it is
// proposed, by what this node has applied. That may be outdated, also on a node that believes it
// leads: a deletion undoes a conflict, and a new schema a violation. So such a refusal counts only if
// the check gives it again after ReadIndex. What Apply decides is in the order of the log, and needs no
// read round.
//
// If the log or the term may not be on disk, or a committed entry can't be applied, the node calls
// Config.OnFatal, once. The process must then end at once and stop serving. From then on nothing is
// stored or applied. OnFatal may run on Raft's own goroutine, so it must not wait for this package.
//
// Package node creates a Node from a Config, a state machine and a snapshot store. httpapi calls
// its methods, which may all be called concurrently. Close joins every goroutine that Start has
// started.
//
// # Where to find what
//
//	propose.go, queue.go          an append, from the call to its result
//	proposer.go, forwarder.go     the leader makes entries, a follower asks the leader
//	leadership.go, leader.go      who leads, and what a new leader does
//	readindex.go                  reads that are never stale
//	replica.go, replay.go         how entries reach the state machine
//	snapshotpolicy.go, forget.go  snapshots, and which entries are dropped
//	membership/                   which nodes belong to the cluster, and which ones vote
//	storage/                      Raft's log, term and vote on disk
//	wire/                         connections, calls and Raft's messages between nodes
//
// # The Raft library
//
// hashicorp/raft (v1.7.3) and raft-wal (v0.4.2) behave unexpectedly in some places. The code that
// handles this explains it. Check these places before you use another version:
//
//	leader.go                     futures that never return
//	transfer.go                   transfers of leadership that never end
//	readindex.go                  VerifyLeader, which proves too little
//	replay.go                     a start that waits for a leader before it applies anything
//	membership/change.go          changes of the configuration that wait across elections
//	storage/leaderwrites.go       a leader that counts its own disk before it has written
//	storage/raftstores.go         logs that end before the snapshot, or have another entry there
//	storage/stable.go             votes that are written in two steps
//	storage/wal.go                a crash while raft-wal begins another file
//	wire/leadertransport.go       followers that commit entries that are not the leader's, or hear nothing for seconds
//	wire/progress.go              deadlines that a slow link never meets
//	wire/pipeline.go              pipelines that deadlock
//	wire/transport.go             heartbeats that change the term beside Raft's main goroutine
//	wire/votetransport.go         votes that are stored by address
package cluster
