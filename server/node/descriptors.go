package node

import (
	"cairn/feature/usage"
	"cairn/httpapi/request"
)

// ownFiles is the number of file descriptors reserved for everything but client connections: segments, index tables,
// the Raft log and peer connections.
const ownFiles = 1024

// idleSegments is the part of ownFiles that the event log keeps open by default.
const idleSegments = 256

// tables returns the limit of open index tables for a given file descriptor limit. Zero selects the index's default.
func tables(files int) int {
	// An index of 100 million random event IDs has over 1,000 tables, and lookups visit all of them.
	all, _ := connections(files)
	reserve, _ := reservedConnections(files)
	if spare := files - all - reserve - ownFiles - segments(files); spare > ownFiles {
		return min(spare, 16<<10)
	}
	if files >= 2*ownFiles {
		return 0
	}
	return files / 4
}

// segments returns how many event log segments may stay open for a given file descriptor limit. Zero selects the log's
// default. Opening a segment costs as much as reading several events, but each open one keeps its compression
// dictionary in memory, 16 MiB for 1024 segments.
func segments(files int) int {
	if files >= request.DefaultMaxConnections+usage.Reserve(request.DefaultMaxConnections)+3*ownFiles { // enough descriptors even with the maximum number of client connections
		return 1024
	}
	if _, borrowed := reservedConnections(files); borrowed > 0 {
		return idleSegments - borrowed
	}
	return 0
}

// connections returns the limits of client connections and of subscriptions for a given file descriptor limit. The
// latter is lower, so that connections remain for appends. Zero selects httpapi's default.
func connections(files int) (all, streams int) {
	if files == 0 {
		return 0, 0
	}
	all = min(files-min(ownFiles, files/2), request.DefaultMaxConnections)
	return all, all * 3 / 4
}

// reservedConnections returns how many connections beyond the limit are reserved for other tokens. If few descriptors are spare,
// it borrows some from the idle segments, so that the limit need not shrink.
func reservedConnections(files int) (reserve, borrowed int) {
	all, _ := connections(files)
	spare := files - min(ownFiles, files/2) - all
	reserve = min(usage.Reserve(all), max(spare, idleSegments/2))
	return reserve, max(0, reserve-spare)
}
