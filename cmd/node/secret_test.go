package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// The cluster secret is rotated by replacing each node's file, whether the node is running, restarting or down. Clients are
// unaffected, and the status reports the progress.
func TestProcess_SecretRotation(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, small...)
	file := func(p *process) string { return filepath.Join(filepath.Dir(p.dir), p.name+".secret") }
	give := func(p *process, secret string) {
		must(t, os.WriteFile(file(p), []byte(strings.Repeat(secret, 32)), 0o600))
	}
	start := func(p *process) { p.start("-secret-file", file(p)) }
	for _, p := range c.nodes {
		give(p, "a")
		start(p)
	}
	c.ready()
	is := func(what string, by *process, want func(s *client.SecretUse) bool) {
		t.Helper()
		last := ""
		eventually.TrueOr(t, func() bool {
			var s client.Cluster
			a, err := by.get("/v1/cluster")
			if err == nil {
				err = json.Unmarshal(a.body, &s)
			}
			last = fmt.Sprintf("%+v %v", s.Secret, err)
			return err == nil && s.Secret != nil && want(s.Secret)
		}, func() string { return fmt.Sprintf("%s, says %s: %s", what, by.name, last) })
	}
	old := ""
	is("a secret is in use", c.nodes[0], func(s *client.SecretUse) bool { old = s.InUse; return s.Next == "" && !s.Former })

	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(100)
	runs, restarts, away := c.nodes[0], c.nodes[1], c.nodes[2]
	give(runs, "b")
	for _, p := range c.nodes {
		is("the others lack it", p, func(s *client.SecretUse) bool {
			return s.InUse == old && s.Next != "" && slices.Equal(s.WaitsFor, []string{restarts.name, away.name})
		})
	}
	away.kill()
	restarts.stop()
	give(restarts, "b")
	start(restarts)
	restarts.waitReady()
	l.progress(100)
	is("one lacks it", restarts, func(s *client.SecretUse) bool { return s.InUse == old && slices.Equal(s.WaitsFor, []string{away.name}) })
	give(away, "b")
	start(away)
	for _, p := range c.nodes {
		is("the new one is in use", p, func(s *client.SecretUse) bool { return s.InUse != old && s.Next == "" && !s.Former })
	}
	l.progress(100)
	l.stop()
	l.checkNodes()
	stranger := c.add()
	give(stranger, "a")
	start(stranger)
	stranger.warned("another cluster secret.*-secret-file")
}
