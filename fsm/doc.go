// Package fsm is Cairn's deterministic Raft state machine. It evaluates append conditions and applies Raft entries to
// the event log and its index. Savepoints (local checkpoints) make the log and the index durable in the background, so
// Apply does not wait for an fsync.
//
// Two machines that apply the same entries produce identical log bytes and outcomes, regardless of when they take
// savepoints or restart and of how the entries are batched. Applying an entry does not make it durable: the Raft log
// must keep it until a savepoint covers it. Raft may replay entries up to the Durable index, and the machine skips
// them.
//
// Raft's state machine goroutine calls Apply, ApplyBatch, Snapshot and Restore. Everything else may be called from any
// goroutine. No outcome depends on a clock, a random number, goroutine scheduling or map iteration order.
//
// A Machine applies entries, takes snapshots, publishes state and opens views. Its decider evaluates commands on Raft's
// goroutine, its Folds update projections in the background, and its Storage maintains the files.
//
// Code that only reads the log or proposes commands belongs in feature/, and reads through a read-only View.
//
// # Terms
//
//   - A frame holds the events that one Raft entry added to the event log.
//   - An image is a directory with an event log and the state derived from it.
//   - A generation is one build of a projection (a read model). It is live while it serves reads.
//   - To fold an event is to apply it to a projection's rows.
//   - A guard is a projection invariant that is enforced at append time.
//   - An extract holds the fields of a deleted event that projections still read.
//   - A wipe permit allows the payloads of an erasure or deletion to be overwritten (wiped) on disk.
//
// # Files
//
//	apply.go                      applying a Raft entry, command by command
//	conditions.go, retry*.go      append conditions and deduplication of retries
//	schemacheck.go                schema validation of event data
//	systemevents.go, decide*.go   system events: tokens, definitions, consumer groups, timers, removals
//	view*.go, id*.go              point-in-time reads and lookup by event ID
//	fold*.go, takeover.go         folding projections, in the background or in Apply
//	savepoint.go, snapshot*.go    local checkpoints and Raft snapshots
//	image.go, storage*.go         log and state files; compressing, repairing and wiping them
//	rebuild.go, state*.go         rebuilding the state from a log and verifying a stored state
//	tree*.go                      the Merkle tree and its proofs
//
// # Subpackages
//
//	index/                        the event index
//	projection/, fold/            definitions, expressions and schemas; applying events to rows
//	group/                        consumer group leases and timers
//	streamcache/, rewritten.go    recently read streams, and the changes that invalidate them
//	removed/                      the sets of erased and deleted events
//	access/                       tokens and permissions
//	fsmtest/                      the test harness
package fsm
