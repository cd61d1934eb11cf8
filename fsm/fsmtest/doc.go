// Package fsmtest is the test harness for the state machine and the features that read it. It runs a machine in memory
// without Raft: the test creates the entries itself.
//
//	node.go         a machine with its features (Node) and a fake Raft log (Ledger)
//	projection.go   sample definitions and schemas, and helpers that activate them
//	removal.go      erasing and deleting events, and overwriting their payloads
//	snapshot.go     transferring snapshots between machines
//	replica.go      a machine that crashes and catches up at random
//	plainfold.go    a reference model of projection rows
//	workshop.go     a randomized simulation of a consumer group, and timer helpers
//
// Only tests import it, usually as a dot import. The packages that it imports can use it only in external tests
// (package x_test).
package fsmtest
