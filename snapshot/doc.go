// Package snapshot implements the Raft snapshot store, transfers snapshots between nodes, and manages a node's images.
// An image is a directory gen-N that holds an event log and the state derived from it, a Pebble database. The CURRENT
// file names the image in use.
//
// The cost of taking a snapshot is proportional to the new data: a snapshot is a manifest plus a hard-linked Pebble
// checkpoint created by the state machine. It can be sent as one stream of known length, or the receiver can fetch its
// files beforehand with Store.Prepare. A received snapshot becomes a new image, which is activated by atomically
// replacing CURRENT.
//
// When a sink's Close returns nil, the snapshot is complete, verified against its manifest and durable. After a crash
// at any point, OpenImages followed by NewStore recovers either the previous image or the new one, with the matching
// snapshot. A reader returns the bytes of its own snapshot or an error, regardless of concurrent installs. DESIGN.md
// describes the layout and crash recovery.
//
// Verification has limits. Prepare reuses a local sealed segment whose recorded hash matches the manifest without
// reading it; the scrubber detects corruption there. The package does not parse the state or the segments
// (StoreOptions.VerifySegment does that), and only the receiver rejects a file because of its hash.
//
// At startup the node calls OpenImages and then NewStore, and gives the Store to Raft. In Persist, the state machine
// writes the output of EncodeLocal to the sink. In Restore, it calls ReadManifest, Images.Promote and, once the old
// files are closed, Images.Remove. Store and Images are safe for concurrent use; sinks and readers are not.
package snapshot
