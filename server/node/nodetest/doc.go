// Package nodetest runs complete nodes inside a test, on loopback and in temporary directories. It serves the tests of
// package node and of features whose background tasks need a cluster. It imports those features, so their tests must
// use it from an external _test package.
//
// The methods of Node fail the test on error. Most retry until they succeed, because the leader can change at any time
// on a busy machine. Start and Stop must not run concurrently with other calls.
package nodetest
