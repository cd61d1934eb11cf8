package launch

import (
	"net"
	"testing"
)

func address(t *testing.T, p *Ports) string {
	t.Helper()
	address, err := p.Address()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// No address is allocated twice, even by different Ports values.
func TestPorts_GivenOnce(t *testing.T) {
	given := map[string]bool{}
	for _, p := range []*Ports{ManyPorts(), ManyPorts(), SinglePorts(), SinglePorts()} {
		defer p.Close()
		for range 3 * p.blockSize {
			a := address(t, p)
			if given[a] {
				t.Fatalf("%s was given twice", a)
			}
			given[a] = true
		}
		if taken, err := net.Listen("tcp", p.claims[0].Addr().String()); err == nil {
			taken.Close()
			t.Fatal("another program could take the same block")
		}
	}
}

// A port that is in use is skipped, even if only for UDP.
func TestPorts_InUse(t *testing.T) {
	p := ManyPorts()
	defer p.Close()
	first, second := address(t, p), address(t, p)
	tcp, err := net.Listen("tcp", first)
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", second)
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	p.next = p.end - p.blockSize + 1 // rewind to the start of the block
	if got := address(t, p); got == first || got == second {
		t.Errorf("got %s, which is in use", got)
	}
}
