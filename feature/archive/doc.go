// Package archive continuously copies the log of a running cluster to an external store: a mounted directory or an
// object storage bucket. Each log has its own directory in the store. That directory can be read like a backup, even
// after another tool has copied it to a disk:
//
//	LOG/BACKUP                       {"format":3,"log":"LOG","ancestors":[]}; the rest of the manifest is derived from the files
//	LOG/log/<base>.seg               sealed segments
//	LOG/recent/<first>-<last>.seg    "recent files": excerpts of the active segment (eventlog.Log.Excerpt)
//	LOG/tree-head                    a signed tree head, which covers all but the newest events
//	LOG/heartbeat                    when the cluster was last alive, and the archived position at that time (heartbeat.go)
//	LOG/claim-<server>, LOG/adopted  keep copies of the cluster from modifying the archive (claim.go, adopt.go)
//	LOG/uploaders/<server>.<run>     the processes whose uploads may still take effect, even if they are dead (uploaders.go)
//	LOG/borrowed                     where to find segments that predate a restore, until they are uploaded here (old.go)
//	LOG/state/                       the state files of a snapshot, which speed up a restore (state.go)
//
// A file's name and the log determine which events it contains. Uploads are therefore idempotent, and may arrive late
// or from any node. Removed payloads are the exception: Archiver.Remove replaces the files that still contain them. A
// sealed segment is uploaded as it is on the node, and again after the node has compressed it. An Archiver writes an
// archive and Open reads it; they may run concurrently.
//
// One location (a "place" in this package) can hold several logs. A Survey determines how they are related and which
// one to restore.
package archive
