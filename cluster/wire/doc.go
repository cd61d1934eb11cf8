// Package wire connects the nodes of a cluster. It multiplexes Raft's transport and small RPCs ("calls") over one port.
//
// With a cluster secret, connections are encrypted (tls.go), except to nodes that predate cluster version 3. Every
// connection begins with a handshake (handshake.go), in which the dialer states its log ID and the node it expects, and
// both sides prove that they know the secret. The type of an RPC error distinguishes three cases: nothing was sent, the
// peer returned an error, or the result is unknown.
//
// A node opens a Network, registers its handlers and calls Serve. From then on, all methods are safe for concurrent
// use. Close closes every connection.
package wire
