package listener

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// silence is how long sent data may remain unacknowledged before the connection is closed. Without this limit, a
// connection to an unplugged host would stay open for about 15 minutes, because heartbeats fit in the kernel's send
// buffer.
const silence = time.Minute

// endSilent sets TCP_USER_TIMEOUT so that the kernel closes c if the peer stops acknowledging data.
func endSilent(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // if it fails, the connection only stays open for longer
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence/time.Millisecond))
	})
}
