// Package freeport gives tests addresses for the nodes they start.
package freeport

import (
	"testing"

	"cairn/internal/launch"
)

// ports stay claimed as long as the test program runs.
var ports = launch.ManyPorts()

// Loopback returns an address nobody listens at, over TCP and UDP. None is given
// twice, and none to two test programs that run at once.
func Loopback(t testing.TB) string {
	t.Helper()
	address, err := ports.Address()
	if err != nil {
		t.Fatal(err)
	}
	return address
}
