// Package backup copies the log of a running cluster or a stopped node into a directory, and restores a new node from
// such a directory.
//
// A backup contains only the event log, from which all other state is derived. Repeated calls of Run into the same
// directory are incremental: a sealed segment is copied once, and afterwards loses only erased and deleted payloads.
// When Run returns nil, the backup is complete, verified and durable, and contains every event committed before Run
// began. A crash leaves either the previous backup or the new one. Restore starts a new history: the log gets a new ID,
// so that positions of the old log are rejected, and an event that identifies the old log.
//
// An archive (see cairn/feature/archive) has the same sealed segments, but running nodes push whole files to a store
// that may support only PUT and GET. A backup is pulled: an interrupted download resumes, possibly from another node,
// and the last segment grows. Up to cluster version 4, a backup uses a format that every release can restore and
// update, for example after a downgrade. From version 5, its segments are compressed like those of nodes. Open reads
// both backups and archives.
//
// Find uses an archive.Survey to choose among the logs in a location. Check performs a trial restore. Begin creates a
// new node from events exported by other systems.
//
// Run and Restore verify every segment completely, as a node does when it installs a snapshot. They do not copy a
// node's identity, the Raft log or the cluster membership.
//
// The CLI calls this package. File locks allow one Run per backup directory and one Restore per data directory at a
// time. A Run and a Restore of the same backup may run concurrently.
package backup
