package listener

import (
	"net"
	"runtime"
	"sync/atomic"
	"testing"

	"cairn/httpapi/request"
)

// ready is a listener that always has a connection pending.
type ready struct{ net.Listener }

func (ready) Accept() (net.Conn, error) {
	c, _ := net.Pipe()
	return c, nil
}

// Accept yields, so that accepted connections are scheduled before more are admitted.
func TestListener_YieldsToAcceptedConnections(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const clients = 1000
	l := Limit(ready{}, clients, request.NewMetrics(nil).Conns)
	var waiting atomic.Int64
	most := int64(0)
	for range clients {
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		most = max(most, waiting.Add(1))
		go waiting.Add(-1)
	}
	if most > clients/10 {
		t.Errorf("%d clients waited for a processor while others were let in", most)
	}
}
