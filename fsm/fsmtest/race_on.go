//go:build race

package fsmtest

// RaceEnabled reports whether the race detector is on, which slows tests about tenfold.
const RaceEnabled = true
