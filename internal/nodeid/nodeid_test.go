package nodeid

import "testing"

func TestServer(t *testing.T) {
	for _, id := range []string{"node-1", "a", "db.example.com", ""} {
		one, two := NewServer(id), NewServer(id)
		if one == two {
			t.Errorf("two servers of node %q are both %s", id, one)
		}
		if id == "" {
			id = one // the node ID defaults to the server ID
		}
		if Of(one) != id || !Valid(Of(one)) {
			t.Errorf("server %s is node %q, want %q", one, Of(one), id)
		}
		if next := NewServer(one); Of(next) != id || next == one {
			t.Errorf("a server after %s is %s", one, next)
		}
	}
	if Of("node-1") != "node-1" {
		t.Error("a server of before is another node")
	}
	for _, id := range []string{"", "a~1", "~", "-a", "a b", "é", "a/b"} {
		if Valid(id) {
			t.Errorf("%q is taken for an id", id)
		}
	}
}
