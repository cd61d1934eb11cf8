// Package offline implements tools for the data directory of a stopped node. They check all data, repair the log with
// segments from another node, rebuild the state from the log, dump a segment, and read events. When the other nodes are
// lost, a Recovery turns the node into a new cluster, including events that only an archive has.
//
// Salvage and Recovery share one reader (salvage.go), which needs only the segments and reports every gap.
//
// The data directory's lock excludes the node and other tools. Check, Dump, OpenLog and Salvage are read-only. If Rebuild
// crashes, the next startup or Rebuild finds either the old state or the new one. Repair installs a segment only once
// it is verified and durable. A Recovery takes effect through a single rename. No other operation writes Raft's files.
//
// The CLI and a starting node call this package. Calls for one directory are mutually exclusive, even across processes. Calls for
// different directories may run concurrently.
package offline
