package cluster

import (
	"net"
	"strings"
	"testing"
	"time"

	"cairn/client"
)

// A frozen node accepts connections but never responds.
func TestClusterReport_Frozen(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n := &nodeReport{name: "frozen", address: "http://" + l.Addr().String()}
	c, err := client.New(client.Config{Nodes: []string{n.address}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	n.collect(t.Context(), c, "", reportParts(1), 50*time.Millisecond)
	if len(n.files) != 0 || len(n.missing) != 1 || !strings.HasPrefix(n.missing[0], "frozen: ") {
		t.Errorf("it has %d files, and lacks %q", len(n.files), n.missing)
	}
}
