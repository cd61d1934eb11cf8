package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
)

// says waits until the node has logged text at least n times.
func (p *process) says(text string, n int) {
	p.t.Helper()
	eventually.TrueOr(p.t, func() bool { return strings.Count(p.out(), text) >= n },
		func() string { return fmt.Sprintf("%s does not say %q %d times:\n%s", p.name, text, n, tail(p.out())) })
}

// warned waits for a line of level warn or above that matches, and returns it.
func (p *process) warned(pattern string) string {
	p.t.Helper()
	want := regexp.MustCompile("level=(WARN|ERROR) .*" + pattern + ".*")
	found := ""
	eventually.TrueOr(p.t, func() bool {
		found = want.FindString(p.out())
		return found != ""
	}, func() string { return fmt.Sprintf("%s does not warn of %q:\n%s", p.name, pattern, tail(p.out())) })
	return found
}

// changing matches the log fields that vary between repeats of a message.
var changing = regexp.MustCompile(` (?:time|for|error|repeated)=(?:"[^"]*"|\S+)`)

// tellsOnce checks that a node started at since has logged the given number of distinct warnings, each at most once a minute.
func (p *process) tellsOnce(since time.Time, things int) {
	p.t.Helper()
	most, told := 1+int(time.Since(since)/time.Minute), map[string]int{}
	for line := range strings.Lines(p.out()) {
		line = changing.ReplaceAllString(" "+line, "")
		if !strings.Contains(line, "level=WARN") && !strings.Contains(line, "level=ERROR") {
			continue
		}
		if told[line]++; told[line] == most+1 {
			p.t.Errorf("%s says it again and again: %s\n%s", p.name, line, p.out())
		}
	}
	if len(told) != things {
		p.t.Errorf("%s warns of %d things, want %d: %q", p.name, len(told), things, slices.Collect(maps.Keys(told)))
	}
}

// secretFile writes a secret file and returns its path.
func secretFile(t *testing.T, secret string) string {
	name := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(name, []byte(strings.Repeat(secret, 32)), 0o600))
	return name
}

// Each problem that keeps a node from joining, or a cluster from working, is logged as one rate-limited line with a remedy.
func TestProcess_LogsClusterProblems(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	t.Run("a node is away, and a majority", func(t *testing.T) {
		t.Parallel()
		begun := time.Now()
		// The debug level also shows suppressed repeats. The timeout is the default, because the test waits for several of Raft's.
		c := newCluster(t, 3, "-log-level", "debug", "-heartbeat-timeout", "1s")
		c.up()
		leader := c.leader()
		others := c.others(leader)
		others[0].kill()
		leader.warned("node does not answer.* id=" + others[0].name + ".*cluster remove " + others[0].name)
		follower, err := http.Get("http://" + leader.http + "/v1/events?follow=true")
		must(t, err)
		defer follower.Body.Close()
		others[1].kill()
		line := leader.warned("no majority.*")
		if !strings.Contains(line, "voters=3") || !strings.Contains(line, "start the missing nodes") ||
			!strings.Contains(line, others[0].name) || !strings.Contains(line, others[1].name) {
			t.Errorf("it does not say who is missing and what to do: %s", line)
		}
		// Subscribers are disconnected with an error, because other nodes may have newer events.
		if lines, err := io.ReadAll(follower.Body); err != nil || !strings.Contains(string(lines), `"problem":{"type":"urn:cairn:error:no-leader"`) {
			t.Errorf("a follower got %s, %v", lines, err)
		}
		leader.says("Election timeout reached", 3)
		leader.says("no majority", 3)
		leader.warned("no longer leading.* reason=.*heartbeat-timeout")
		leader.tellsOnce(begun, 3)
		others[0].start()
		others[0].waitReady()
		leader.says(`msg="node answers again" id=`+others[0].name, 1)
	})
	t.Run("wrong secret", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, 1, "-secret-file", secretFile(t, "a"))
		c.up()
		stranger := c.add()
		stranger.start("-secret-file", secretFile(t, "b"))
		stranger.warned("another cluster secret.*-secret-file")
	})
	t.Run("stale -join", func(t *testing.T) {
		t.Parallel()
		p := newCluster(t, 1).nodes[0]
		gone, begun := testnode.FreeAddress(t), time.Now()
		p.start("-join", gone, "-log-level", "debug")
		p.warned("-join address is unreachable.*" + gone + ".*refused.*remove the address")
		p.says("-join address is unreachable", 2)
		p.tellsOnce(begun, 1)
	})
	t.Run("two clusters", func(t *testing.T) {
		t.Parallel()
		begun := time.Now()
		c := newCluster(t, 2)
		c.up()
		other := newCluster(t, 1)
		other.nodes[0].name = "stranger"
		other.up()
		c.nodes[0].stop()
		c.nodes[0].start("-join", c.nodes[1].gossip+","+other.nodes[0].gossip)
		for _, p := range c.nodes {
			p.warned("the gossip connects two clusters.* other=stranger")
		}
		other.nodes[0].warned("the gossip connects two clusters.* other=node-")
		c.ready()
		other.ready()
		for _, p := range append(c.nodes, other.nodes...) {
			if n := strings.Count(p.out(), "the gossip connects two clusters"); n > 1+int(time.Since(begun)/time.Minute) {
				t.Errorf("%s says it %d times", p.name, n)
			}
		}
	})
}
