// Package server implements the node's command line: it reads the settings, sets up logging, starts the node, handles
// signals and stops it. Main implements `cairn-node` and `cairn serve`. Dev implements `cairn dev`, which runs three
// nodes in one process.
//
// The package keeps no state of its own. It changes process-wide settings: signal handling, the memory limit and
// GOMAXPROCS.
package server
