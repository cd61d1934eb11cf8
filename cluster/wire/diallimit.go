package wire

import (
	"fmt"
	"net"
	"sync"
	"time"
)

// maxDials is the number of RPC connections to one address that may be in their handshake at a time.
const maxDials = 2

// dialLimit keeps an overload from sustaining itself. An RPC that times out closes its connection, and the next one needs
// a TLS handshake, which costs far more than the RPC. Without a limit, handshakes pile up until all of them time out.
type dialLimit struct {
	slots sync.Map // a semaphore per address
}

// acquire waits until the caller may dial addr, for at most dialTimeout, or until closed is closed.
func (l *dialLimit) acquire(addr string, closed <-chan struct{}) (release func(), err error) {
	stored, _ := l.slots.LoadOrStore(addr, make(chan struct{}, maxDials))
	slots := stored.(chan struct{})
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-closed:
		return nil, net.ErrClosed
	case <-time.After(dialTimeout):
		return nil, fmt.Errorf("dial %s: timeout: it has not responded to earlier attempts", addr)
	}
}
