package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// The only voter is lost with an event that the standby (a permanent non-voter) lacks. The standby is recovered, and the old
// voter later returns.
func TestStandby_LostRegion(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	c.up()
	near, far := c.nodes[0], c.add()
	far.name = "far1"
	far.start("-standby")
	far.waitReady()
	appendUntil(t, []*process{far}, "a-1", "both-have-it")
	far.mustGet("/v1/streams/a-1/events")
	dir := t.TempDir()
	o := newOperator(t, "recovery.md", "Lost a region", "old.ndjson", filepath.Join(dir, "old.ndjson"))
	o.sees(near, "cairn cluster status", "non-voter (standby)")
	if got := near.mustGet("/v1/cluster").String(); strings.Contains(got, `"http":"http://`+far.http) || !strings.Contains(got, `"standby_http":"http://`+far.http) {
		t.Errorf("clients would find the standby by themselves, or tools would not: %s", got)
	}
	cli := &auditor{t, filepath.Join(dir, "known.json")}
	cli.wants(1, "only a voter can lead", "cluster", "transfer", "far1", "--node", near.http)
	cli.wants(0, "NOT CHECKED: far1\n", "verify", "--pin", "--node", near.http, "-o", "text")
	cli.wants(0, "nothing was changed", "verify", "--node", near.http, "-o", "text")
	far.kill()
	appendUntil(t, []*process{near}, "a-1", "only-the-voter-has-it")
	near.kill()

	o.service("stop")
	o.does(far, o.next("cairn recover"), "yes", "without -standby")
	o.service("start")
	far.start()
	far.waitReady()
	o.does(far, o.next("cairn resume"), "", "timers and stream expiry have resumed")
	appendUntil(t, []*process{far}, "a-1", "after-the-recovery")

	near.start()
	o.sees(near, "cairn cluster status --pin", "this log accepts no appends")
	const reason = "its standby far1 was recovered"
	eventually.True(t, "/readyz to name the failover", func() bool {
		a, err := near.get("/readyz")
		return err == nil && a.status == 503 && strings.Contains(a.String(), reason)
	})
	if a, err := near.get("/v1/events?follow=true"); err != nil || a.status != 503 || !strings.Contains(a.String(), "remove far1 --pin --node") {
		t.Errorf("subscribe to the old log: got %s, %v; want 503 and a remedy that bypasses proxies", a, err)
	}
	near.mustGet("/v1/streams/a-1/events?consistency=local")
	cli.wants(1, reason, "read", "a-1", "--pin", "--node", near.http, "--timeout", "1s")
	cli.wants(1, reason, "append", "a-1", "--type", "T", "--pin", "--node", near.http, "--timeout", "1s")
	cli.wants(0, "recovered from log", "cluster", "status", "--node", far.http, "-o", "text")
	if old, recovered := near.metrics()["cairn_log_superseded"], far.metrics()["cairn_log_superseded"]; old != 1 || recovered != 0 {
		t.Errorf("cairn_log_superseded is %v on the old voter and %v on the recovered node", old, recovered)
	}
	if a, ok := near.appendOnce("a-1", "too-late", 300*time.Millisecond); ok {
		t.Errorf("the old log takes appends: %s", a)
	}
	o.service("stop")
	near.stop()
	o.does(near, o.next("cairn export"), "", "")
	o.does(near, o.next("mv "), "", "")
	o.service("start")
	near.start()
	o.sees(far, o.next("cairn cluster status"), "2 of 2 voters alive")
	o.does(far, "cairn import old.ndjson", "", "")
	if got := near.ids("a-1", far.head()); strings.Join(got, " ") != "both-have-it after-the-recovery only-the-voter-has-it" {
		t.Errorf("the stream has %q", got)
	}
	o.done()

	o = newOperator(t, "recovery.md", "Report a bug")
	o.does(far, "cd "+dir+" && "+o.next("cairn cluster report")+" --seconds 0", "", "a folder for 2 nodes")
	o.done()
}
