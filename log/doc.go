// Package eventlog stores accepted events in segment files. The segments are a node's source of truth: all other state
// about events can be rebuilt from them.
//
// # Terms
//
// A position is an event's sequence number in the log, starting at 1. A record is one encoded event, and a frame holds
// the records of one Raft entry. A segment is a file of frames, named after its first position (its base). A full
// segment is sealed with a footer and may later be packed (compressed). The savepoint is the position up to which the
// node's state is durable without the Raft log. To wipe a payload is to overwrite it with zeros.
//
// # Guarantees
//
// A read returns the event as it was appended, or marks its payload as erased. Reads verify the record's CRCs, position
// and digest; forward scans of packed segments verify a block CRC instead of the digest. Segment contents depend only
// on the appended frames, the segment size and the log ID, so all nodes hold the same segments. After Sync(P) returns,
// events up to position P survive a crash. Later events may survive fully, partly or not at all, and Cut removes them.
//
// Append does not fsync, because the Raft log holds the unsynced events. The package does not decide which events are
// accepted, and does not lock its directory.
//
// # Concurrency
//
// Package fsm is the writer. Calls to Open, Cut, Create and Append must be serialized. Sync may run concurrently with
// Append. Reads are safe from any goroutine between Open and Close, except during Cut. A Scanner is not safe for
// concurrent use.
//
// DESIGN.md describes the files and crash recovery.
package eventlog
