package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// The client probes a failed node before using it again. A node that is cut off from its peers still responds to the probe, but
// must stay avoided.
func TestProbe_IsolatedNodeStaysAvoided(t *testing.T) {
	isolated := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"leader":"","members":[{"id":"n1"},{"id":"n2"},{"id":"n3"}]}`)
	}))
	defer isolated.Close()
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	c, err := New(Config{Nodes: []string{isolated.URL, other.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.askNode(t.Context(), isolated.URL); err != nil {
		t.Fatal(err)
	}
	if got := c.nodes.pick(true, nil); got != other.URL {
		t.Errorf("the next append goes to %s, want %s", got, other.URL)
	}
}
