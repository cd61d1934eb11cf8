package storage

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/testutil/testnode"
)

// peer starts a fake node that responds with status or err, and returns its address.
func peer(t *testing.T, secret, status string, err error) string {
	t.Helper()
	keys, keysErr := wire.OpenKeys("", []byte(secret))
	if keysErr != nil {
		t.Fatal(keysErr)
	}
	n, openErr := wire.OpenTCP(wire.Options{
		NodeID: "n2", Raft: wire.Endpoint{Bind: "127.0.0.1:0"}, Keys: keys, LogID: func() string { return "of its own" }, Logger: slog.New(slog.DiscardHandler),
	})
	if openErr != nil {
		t.Fatal(openErr)
	}
	t.Cleanup(func() { _ = n.Close() })
	n.Serve(func(_ context.Context, name string, _ []byte) ([]byte, error) {
		if name != "status" {
			return nil, errors.New("asked for " + name)
		}
		return []byte(status), err
	})
	return string(n.Transport().LocalAddr())
}

// program starts a listener that is not a Cairn node and always sends answer.
func program(t *testing.T, answer string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() { // ends with the listener
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 100))
			_, _ = io.WriteString(conn, answer)
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

// A node that responds with the cluster's log is alive, unlike an empty node, a node of an unrelated log or a closed port.
// An ambiguous peer counts as alive unless the operator declares it lost.
func TestCensus(t *testing.T) {
	const alive, dead = "alive", ""
	for what, c := range map[string]struct{ at, secret, want string }{
		"nobody":                                {testnode.FreeAddress(t), "", dead},
		"another log":                           {peer(t, "", `{"log_id":"other","last_index":7}`, nil), "", dead},
		"a log that goes on from this one":      {peer(t, "", `{"id":"n2~77e10a9d","log_id":"next","ancestors":[{"log":"first","position":2},{"log":"ours","position":7}],"last_index":9}`, nil), "", "next"},
		"an empty node":                         {peer(t, "", `{"log_id":"ours","last_index":0}`, nil), "", dead},
		"a node of this log":                    {peer(t, "", `{"log_id":"ours","last_index":7}`, nil), "", alive},
		"one with a secret":                     {peer(t, "the secret of all", `{"log_id":"ours","last_index":1}`, nil), "the secret of all", alive},
		"one without a secret":                  {peer(t, "", `{"log_id":"ours","last_index":1}`, nil), "the secret of all", "it has no cluster secret"},
		"one that has begun":                    {peer(t, "", `{"log_id":"","last_index":7}`, nil), "", alive},
		"one that is asked without its secret":  {peer(t, "the secret of all", "", nil), "", "it requires a cluster secret"},
		"one that is asked with another secret": {peer(t, "the secret of all", "", nil), "another secret", "another cluster secret"},
		"one that starts":                       {peer(t, "", "", errors.New("node is starting")), "", "node is starting"},
		"another program":                       {program(t, "HTTP/1.1 400 Bad Request\r\n\r\n"), "", "not a Cairn node"},
		"one that says nothing":                 {program(t, ""), "", "EOF"},
	} {
		for _, lost := range []string{"n1", "n2"} {
			others, err := newProber([]byte(c.secret), []string{lost})
			if err != nil {
				t.Fatal(err)
			}
			got := others.ask(t.Context(), "ours", raft.Server{ID: "n2~5f3a01bc", Address: raft.ServerAddress(c.at)})
			others.close()
			switch {
			case c.want == "next":
				if got == nil || got.ID != "n2" || got.Successor != "next" {
					t.Errorf("%s, %s is lost: found %+v", what, lost, got)
				}
			case c.want == dead, c.want != alive && lost == "n2":
				if got != nil {
					t.Errorf("%s: found %+v", what, got)
				}
			case got == nil || got.ID != "n2" || (got.Doubt == "") != (c.want == alive) || got.Doubt != "" && !strings.Contains(got.Doubt, c.want):
				t.Errorf("%s, %s is lost: found %+v, want %s", what, lost, got, c.want)
			}
		}
	}
}
