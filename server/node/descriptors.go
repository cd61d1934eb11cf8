package node

import (
	"cairn/feature/usage"
	"cairn/httpapi/request"
)

// ownFiles is the number of file descriptors reserved for everything but client connections: segments, index tables,
// the Raft log and peer connections.
const ownFiles = 1024

// tables returns the limit of open index tables for a given file descriptor limit. Zero selects the index's default.
func tables(files int) int {
	// An index of 100 million random event IDs has over 1,000 tables, and lookups visit all of them.
	all, _ := connections(files)
	if spare := files - usage.Ceiling(all) - ownFiles - segments(files); spare > ownFiles {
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
	if files >= usage.Ceiling(request.DefaultMaxConnections)+3*ownFiles { // enough descriptors even with the maximum number of client connections
		return 1024
	}
	return 0
}

// connections returns the limits of client connections and of subscriptions for a given file descriptor limit. The
// latter is lower, so that connections remain for appends. Both leave room for their reserve. Zero selects httpapi's default.
func connections(files int) (all, streams int) {
	if files == 0 {
		return 0, 0
	}
	available := files - min(ownFiles, files/2)
	all = min(usage.LimitWithin(available), request.DefaultMaxConnections)
	return all, min(available, request.DefaultMaxConnections) * 3 / 4
}
