// Package fold applies (folds) events to the rows of projections, and defines the index records that store them
// (keys.go).
//
// Append applies the events of one append before it is accepted, so that guards (projection invariants) can reject it.
// Replay applies a long range of the log, and Batch the latest events. All three produce the same records for the same events,
// on every node. Append is the reference.
//
// Package fsm schedules the work. Only Replay starts goroutines, and it waits for them. No record depends on a clock or on their
// order. Append, Batch and Cache are not safe for concurrent use.
package fold
