// Package nemesis injects and heals faults: it kills, pauses and partitions nodes, fails their disks, and adds and
// removes members. A seed determines the schedule. The effects also depend on timing, so runs with the same seed are
// similar but not identical.
//
// Clock jumps, leadership transfers and disk rollbacks need no real process, so package sim injects them.
// Operator errors are covered by the tests of cmd/node and of the packages that own the files.
//
// Each fault is recorded with evidence that it took effect.
//
// The package requires Linux namespaces and file systems.
package nemesis

import (
	"fmt"
	"strings"
)

// kind is a fault type and its help text.
type kind struct{ name, does string }

// kinds returns all fault types, in help order.
func kinds() []kind {
	return []kind{
		{"kill", "kill -9 of one node, the leader, a minority, a majority or all at once"},
		{"pause", "nodes are paused (SIGSTOP) and resumed"},
		{"partition", "one-way, halves, overlapping majorities, a leader cut off from nodes or from clients"},
		{"slow", "links are slow or lose packets"},
		{"late-raft", "single connections between nodes stall, so that requests and snapshots arrive late, twice or from dead processes"},
		{"power", "nodes are killed and lose data that was not fsynced, as in a power failure (needs FUSE)"},
		{"disk", "a disk fails (EIO), tears a write or stalls (needs FUSE)"},
		{"full", "the disks have less free space than their reserve (needs FUSE)"},
		{"corrupt", "bits flip in the headers, dictionaries, blocks and trailers of a node's segments, and in its state"},
		{"damage", "any files of a minority get flipped bits or zeroed sectors, or are truncated, deleted or rolled back, before an election"},
		{"recover", "a node is killed and its data is copied; the run ends with 'cairn recover' on the copy"},
		{"usurp", "the leader's disk hangs while it is cut off from the other nodes, not from clients (needs FUSE)"},
		{"membership", "nodes are removed, replaced by empty ones, and added"},
		{"install", "a node is down until the others have deleted the entries that it lacks, so that it needs a snapshot"},
		{"archive", "enables archiving and makes the archive unavailable; the run ends with a point-in-time restore that resumes processes"},
		{"restart", "a rolling restart"},
		{"upgrade", "nodes are upgraded one by one from the binary of an earlier commit, rolled back, and upgraded again (needs -upgrade-from)"},
	}
}

// All returns the names of all kinds.
func All() []string {
	var names []string
	for _, k := range kinds() {
		names = append(names, k.name)
	}
	return names
}

// Describe returns a line of help for each kind.
func Describe() string {
	var text strings.Builder
	for _, k := range kinds() {
		fmt.Fprintf(&text, "  %-10s %s\n", k.name, k.does)
	}
	return text.String()
}
