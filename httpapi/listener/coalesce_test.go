package listener

import (
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"testing"
)

type recordedConn struct {
	net.Conn
	writes []string
}

func (c *recordedConn) Write(b []byte) (int, error) {
	c.writes = append(c.writes, string(b))
	return len(b), nil
}

// HTTP/2 writes from its own goroutine, so only HTTP/1 may be coalesced.
func TestCoalesce(t *testing.T) {
	for proto, want := range map[int][]string{1: {"ab", "ab", "a", "b"}, 2: {"a", "b", "a", "b", "a", "b"}} {
		recorded := new(recordedConn)
		c := &limitedConn{Conn: recorded}
		r := httptest.NewRequestWithContext(ConnContext(t.Context(), c), "GET", "/", nil)
		r.ProtoMajor = proto
		write := func() error {
			_, _ = io.WriteString(c, "a")
			_, err := io.WriteString(c, "b")
			return err
		}
		for _, err := range []error{Coalesce(r, write), Coalesce(r, write), write()} {
			if err != nil {
				t.Fatal(err)
			}
		}
		if !slices.Equal(recorded.writes, want) {
			t.Errorf("HTTP/%d: got the writes %q, want %q", proto, recorded.writes, want)
		}
	}
}
