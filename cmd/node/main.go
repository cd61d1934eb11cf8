// Command cairn-node runs one node of a Cairn cluster. It is equivalent to 'cairn serve'. Its flags and their defaults
// are defined in server/flags.go.
package main

import (
	"context"
	"os"

	"cairn/server"
	"cairn/snapshot"
)

// version is set by the linker: -ldflags "-X main.version=v1.2.3".
var version string

func main() {
	server.CoarsenTimers()
	snapshot.KeepPrivate()
	os.Exit(server.Main(context.Background(), version, os.Args[1:], os.Stdout, os.Stderr))
}
