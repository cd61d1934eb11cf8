package node

// ownFiles is how many files a node needs besides the connections of clients: segments, tables of
// the index, Raft's log, and connections to other nodes.
const ownFiles = 1024

// tables returns how many tables of the index may be open if the process may have that many files; 0
// = any number.
func tables(files int) int {
	if files >= 2*ownFiles {
		return 0
	}
	return files / 4
}

// segments returns how many segments may stay open if the process may have that many files; 0 = the default of the log. Opening a
// segment takes as long as reading some events of it. Each one keeps its dictionary in memory, so all of them take 16 MiB.
func segments(files int) int {
	if files >= 32<<10 { // all clients have their connections, too
		return 1024
	}
	return 0
}

// connections returns how many clients may be connected if the process may have that many files, and
// how many of them may be subscribers, so that connections are left for appends. 0 = the default of
// httpapi.
func connections(files int) (all, streams int) {
	if files == 0 {
		return 0, 0
	}
	all = min(files-min(ownFiles, files/2), 16<<10)
	return all, all * 3 / 4
}
