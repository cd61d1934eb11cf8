// Package storage persists Raft's term, vote and log.
//
// Every entry has a checksum that covers its index and is verified on read. A write that fails or stalls is fatal,
// because the content of the disk is unknown after a failed fsync. Open fails if only some of the files exist. Prepare
// reconciles the log, the snapshots and the state machine before Raft starts, and fails on any difference that implies
// data loss.
//
// Raft calls the stores from its own goroutines. Apart from Raft, only log compaction modifies them.
package storage
