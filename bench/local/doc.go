// Package local runs the servers of a benchmark as processes on this machine, reads their CPU time, and evicts their
// files from the page cache.
package local
