//go:build !linux

package listener

import "net"

// endSilent is a no-op on this platform, which uses the operating system's default timeout for dead connections.
func endSilent(net.Conn) {}
