package e2e

import (
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
)

// The client reuses the members that Discover has found.
func TestClient_LearnsOnce(t *testing.T) {
	f := newNode(t)
	c := newClient(t, func(c *client.Config) { c.Fixed = false }, f.URL)
	_, err := c.Discover(clienttest.Context(t))
	for range 3 {
		if err == nil {
			_, err = c.Append(clienttest.Context(t), "a", clienttest.OneEvent())
		}
	}
	if asked := f.Requests("/v1/cluster"); err != nil || len(asked) != 1 {
		t.Errorf("%d requests, %v", len(asked), err)
	}
}
