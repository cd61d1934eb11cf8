// Package fold applies (folds) events to the rows of projections, and defines the index records that store them
// (keys.go).
//
// Append applies the events of one append before it is accepted, so that guards (projection invariants) can reject it.
// Batch applies events that are already in the log. Both produce the same records for the same events, on every node.
//
// The package starts no goroutines; package fsm schedules the work. No result depends on a clock. Append, Batch and
// Cache are not safe for concurrent use.
package fold
