// Package rows queries projections (read models), and builds the commands that change projections and schemas.
//
// A Reader returns current and historical rows, their history, and the events that set their values. Reads never expose
// erased data: a stored row that still depends on an erased event is recomputed. A Reader is safe for concurrent use.
//
// A generation is one build of a projection. The Activator is a background task on the leader that activates a
// generation once the voters have built it.
//
// This package writes no rows. Package fsm applies (folds) events to them using package fold, and validates every
// proposal. Package trial dry-runs a definition or schema before it is proposed.
package rows
