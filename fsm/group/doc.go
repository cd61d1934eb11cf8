// Package group implements the replicated state of consumer groups, which deliver events to workers, and of timers
// (scheduled appends).
//
// A group advances a cursor through the log. Each matching event is leased to a worker and stays open until a later
// event settles it, for example by acknowledging it. Events with the same ordering key are delivered in log order: only
// one worker holds a key at a time, and it must acknowledge the key's events in order.
//
// The leader searches for deliverable events and proposes leases. Apply validates them with Rules, which depends only
// on the group's records, its definition and the entry's timestamp. A stale leader therefore cannot corrupt a group,
// and replaying the log produces the same records.
//
// All state transitions are deterministic. A Registry is immutable. Rules is not safe for concurrent use.
package group
