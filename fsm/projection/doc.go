// Package projection parses and compiles the definitions of projections (read models), and applies (folds) one event to
// one row at a time.
//
// Every result is a pure function of the definition, the row and the event, and is byte-identical on every node, so
// Apply can depend on it. The package stores nothing and starts no goroutines. A Projection is immutable and safe for
// concurrent use; an Input is not. The callers are Apply, the background updater (fsm/foldloop.go) and historical reads
// (feature/rows/asof.go).
package projection
