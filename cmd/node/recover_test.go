package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// Two of three disks are lost. The survivor is recovered as a single-node cluster while clients keep retrying, without losing or
// duplicating acknowledged events. Two empty nodes then join with their original flags.
func TestRecover_LostMajority(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	secret := writeFile(t, "a secret that only this cluster knows")
	c := newCluster(t, 3, append([]string{"-secret-file", secret}, small...)...)
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(400)
	survivor := c.leader() // the leader has every acknowledged event
	lost := c.others(survivor)
	old := survivor.mustGet("/v1/events?limit=1").header.Get("Cairn-Log")
	for _, p := range append(lost, survivor) {
		p.kill()
	}
	o := newOperator(t, "recovery.md", "No healthy majority")
	o.env = append(o.env, "CAIRN_SECRET_FILE="+secret) // as set in node.env

	o.service("stop")
	typed := o.next("cairn recover")
	lost[0].start()
	eventually.True(t, "it does not answer", func() bool { _, err := lost[0].get("/healthz"); return err == nil })
	o.fails(survivor, typed+" --yes", "", lost[0].name+" is alive at "+lost[0].raft)
	o.fails(survivor, "CAIRN_SECRET_FILE= cairn recover --data /var/lib/cairn --yes", "", lost[0].name+" may be alive, because something responds at "+lost[0].raft+" (connection refused by the other node: it requires a cluster secret)")
	lost[0].kill()
	o.fails(survivor, typed+" </dev/null", "yes", "nothing was changed: confirmation requires a terminal")
	o.fails(survivor, typed, "y", "nothing was changed")
	o.does(survivor, typed, "yes", "is now a new cluster with the new log")
	o.does(survivor, typed, "yes", "is already the only member of a cluster, with log")

	o.service("start")
	survivor.start()
	survivor.waitReady()
	survivor.mustGet("/v1/events?limit=1&after=7@" + old) // positions of the old log remain valid
	l.progress(100)
	lost[0].start()
	o.sees(lost[0], "cairn cluster status", "1 of 3 voters alive: this node's log is superseded: "+survivor.name+" was recovered as log ")
	lost[0].kill()
	o.fails(lost[0], typed+" --yes", "", survivor.name+" at "+survivor.raft+" was recovered as log ")
	o.service("stop")
	empty := o.next("mv ")
	o.service("start")
	for _, p := range lost {
		o.does(p, empty, "", "")
		p.start()
	}
	c.ready()
	o.sees(survivor, o.next("cairn cluster status"), "3 of 3 voters alive")
	o.does(survivor, o.next("cairn resume"), "", "timers and stream expiry have resumed")
	survivor.kill()
	l.progress(100)
	survivor.start()
	survivor.waitReady()
	l.stop()
	l.checkNodes()
	o.reads(survivor, survivor.mustGet("/v1/streams/$log/events").String())
	appendUntil(t, lost, "a-1", "the last but one") // corruption of the last entry could look like a torn write
	appendUntil(t, lost, "a-1", "the last one")
	lost[0].mustGet("/v1/streams/a-1/events") // waits until the node has both events
	for _, p := range c.nodes {
		p.stop()
		o.does(p, "cairn check --data /var/lib/cairn", "", " is intact: ")
	}
	if n := sameLogs(t, c.nodes); n < 5 {
		t.Errorf("only %d segments", n)
	}
	flipText(t, filepath.Join(lost[0].dir, "raft", "wal"), "the last but one")
	o.does(lost[0], typed, "yes", "is now a new cluster") // the segments have the events of the damaged entry
	lost[0].start()
	lost[0].waitReady()
	lost[0].mustGet("/v1/streams/a-1/events")
	lost[0].stop()

	emptyWAL(t, aside(lost[1])) // this directory belongs to a node that was killed
	o.fails(lost[1], strings.ReplaceAll(typed, "/var/lib/cairn", aside(lost[1])), "", "otherwise add --accept-loss")
	o.done()
}

// emptyWAL replaces the Raft log in dir with that of a new node.
func emptyWAL(t *testing.T, dir string) {
	t.Helper()
	c := newCluster(t, 1)
	c.up()
	c.nodes[0].stop()
	wal := filepath.Join(dir, "raft", "wal")
	must(t, os.RemoveAll(wal))
	must(t, os.Rename(filepath.Join(c.nodes[0].dir, "raft", "wal"), wal))
}

// flipText changes one bit of a text in whatever file of a directory has it.
func flipText(t *testing.T, dir, text string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, f := range files {
		name := filepath.Join(dir, f.Name())
		b, err := os.ReadFile(name)
		must(t, err)
		if at := bytes.LastIndex(b, []byte(text)); at >= 0 {
			flip(t, name, int64(at))
			return
		}
	}
	t.Fatalf("%q is not in %s", text, dir)
}
