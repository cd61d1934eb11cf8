// Package work delivers consumer group events to workers, and fires scheduled appends (timers).
//
// In both cases the leader finds what is due and proposes it, and package fsm validates the proposal using the rules in
// package group. A lagging or deposed leader therefore cannot grant conflicting leases or fire a timer twice.
//
// This package contains the background tasks, each node's queue of waiting workers, and the operations that clients
// request. Package dispatch finds the events to deliver. The query functions are safe for concurrent use.
package work
