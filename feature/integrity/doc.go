// Package integrity proves that a node has the same log as its peers, and detects divergence and corruption.
//
// Heads collects signatures on the root of the log's Merkle tree from the voters and from external witnesses. A node
// never signs two roots for the same tree size with one key. A Comparer compares this node's root and guarded
// projection rows with those of the other voters. A Scrubber reads the segments at a limited rate, and replaces a
// corrupt segment with a copy from another node.
//
// Detection is not immediate: one scrub pass over a large log takes days. Unless a majority agrees, the comparer cannot
// determine which node is faulty, and only logs the difference. Package proof defines and verifies the formats.
//
// Package server/node starts and closes the tasks, and package httpapi requests heads and keys. After Connect, all
// methods are safe for concurrent use.
package integrity
