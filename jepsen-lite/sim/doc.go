// Package sim runs whole clusters in the virtual time of testing/synctest, with in-memory networks and disks, and
// injects faults. A minute of virtual time takes a few seconds.
//
// Package node assembles the nodes as it does for cairn-node, and clients run the jepsen-lite workloads over HTTP. The
// simulation replaces the sockets (network.go, web.go), the file system (with Pebble's crashable in-memory one) and the
// two bbolt databases (with small files). DESIGN.md describes what this omits and what a seed determines.
//
// The jepsen-lite checkers verify the history of each run. Call Run inside a synctest bubble. Runs in different bubbles
// may be concurrent.
package sim
