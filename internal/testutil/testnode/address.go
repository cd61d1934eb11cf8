package testnode

import (
	"testing"

	"cairn/internal/launch"
)

// ports keeps its reservations until the test binary exits.
var ports = launch.ManyPorts()

// FreeAddress returns a loopback address that is free for both TCP and UDP. It never returns the same address twice, even
// across concurrently running test binaries.
func FreeAddress(t testing.TB) string {
	t.Helper()
	address, err := ports.Address()
	if err != nil {
		t.Fatal(err)
	}
	return address
}
