package main

import (
	"io"
	"net/http"
	"testing"
)

// With a low file descriptor limit, the node rejects excess subscriptions and keeps accepting appends.
func TestProcess_DescriptorLimit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	node := c.nodes[0]
	node.wrap = []string{"sh", "-c", `ulimit -n 400 && exec "$0" "$@"`}
	c.up()
	followers := &http.Client{Transport: &http.Transport{}}
	defer followers.CloseIdleConnections()
	served, refused := 0, 0
	for range 190 {
		answer, err := followers.Get("http://" + node.http + "/v1/events?follow=true")
		if err != nil {
			t.Fatal(err)
		}
		switch answer.StatusCode {
		case http.StatusOK:
			served++
			defer answer.Body.Close()
		case http.StatusServiceUnavailable:
			refused++
			_, _ = io.Copy(io.Discard, answer.Body)
			answer.Body.Close()
		default:
			t.Fatalf("status %d", answer.StatusCode)
		}
	}
	if served != 150 || refused != 40 {
		t.Errorf("%d followers are served, %d were refused", served, refused)
	}
	for _, id := range []string{"a", "b", "c"} {
		if a, ok := node.appendOnce("s", id, hang); !ok {
			t.Errorf("beside them: %s", a)
		}
	}
}
