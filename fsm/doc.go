// Package fsm is Cairn's deterministic state machine. It applies Raft entries to the event log and
// its index, and decides every condition. Savepoints make log and index durable, and Apply does not
// wait for them.
//
// Two machines that apply the same entries have the same bytes in their logs and the same outcomes,
// regardless of when they take savepoints, restart, or receive entries together. The machine does
// not make a single entry durable. Raft's log must keep an entry until a savepoint covers it.
// Entries up to the machine's Durable index may be applied again, and are skipped.
//
// Raft's state machine goroutine calls Apply, ApplyBatch, Snapshot and Restore. Everything else may
// be called from any goroutine. No clock, random number, goroutine or map order decides anything
// here.
//
// # Where to find what
//
//	apply.go, apply*.go           an entry of Raft: what is decided about each command
//	conditions.go, guards.go      whether an append may happen; retry.go finds out if it did before
//	groups.go, timers.go          leases and results of workers, and appends that wait for their time
//	schema*.go                    checks of data against schemas, and what a new schema changes
//	view*.go                      reads as of one position; id*.go find events by their ids
//	fold*.go                      projections that are folded beside Apply
//	row*.go                       rows of projections, as they are and as they were
//	erase*.go, erasures.go        erasure of payloads, with ERASURE.md; delet*.go delete streams;
//	                              removals.go, release.go and wipe.go take the payloads of both away
//	savepoint.go, snapshot*.go    how the state becomes durable, and gets to other nodes
//	rebuild.go, state*.go         the state that a log gives, and whether a stored one is the same
//	tree*.go                      the Merkle tree, and proofs from it
//	dispatch/                     gives events of groups to workers, by the rules in group/
//	trial/                        tries definitions and schemas before they are proposed
//	index/, projection/           how events are found; definitions, expressions and schemas
package fsm
