// Package nemesis causes faults and heals them: it kills, stops and cuts off nodes, makes their
// disks fail, and adds and removes members. A seed fixes the random schedule. The effects depend on
// timing too, so runs with one seed are similar but not equal.
//
// Clocks that jump, transfers of leadership and rolled back disks need no real process: package sim
// has these faults. Files that are damaged or missing, and what operators do wrong, are in the tests
// of cmd/node and of the packages that own the files.
//
// Each fault is recorded with what shows its effect.
//
// It needs namespaces and file systems that only Linux has.
package nemesis

import (
	"fmt"
	"strings"
)

// kind is a kind of faults.
type kind struct{ name, does string }

// kinds returns all kinds of faults, in the order of the help.
func kinds() []kind {
	return []kind{
		{"kill", "kill -9 of one node, the leader, a minority, a majority or all at once"},
		{"pause", "nodes are stopped (SIGSTOP) and continue"},
		{"partition", "one-way, halves, overlapping majorities, a leader cut off from nodes or from clients"},
		{"slow", "links are slow or lose packets"},
		{"power", "nodes are killed and lose data that was not fsynced, as in a power failure (needs FUSE)"},
		{"disk", "a disk fails (EIO), tears a write or stalls (needs FUSE)"},
		{"usurp", "the leader's disk hangs while it is cut off from the other nodes, not from clients (needs FUSE)"},
		{"membership", "nodes are removed, replaced by empty ones, and added"},
		{"install", "a node is down until the others have deleted the entries that it lacks, so that it needs a snapshot"},
		{"archive", "the directory of the archive is away, and at the end it is restored and processes go on from an earlier moment; the nodes have one only with this"},
		{"restart", "a rolling restart"},
		{"upgrade", "nodes are upgraded one by one from the binary of an earlier commit (needs -upgrade-from)"},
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
