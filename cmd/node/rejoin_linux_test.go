package main

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// A node rejoins on a disk that is 80 % full, although its events would not fit into the free space a second time. The log is
// too short for the leader to have taken a snapshot, or to have sealed a file of its Raft log.
func TestCorrupt_RejoinsOnTightDisk(t *testing.T) {
	if !sample.Full() {
		t.Skip("the test writes 400 MiB, so it needs TEST_FULL=1")
	}
	t.Parallel()
	const size, events, eventSize = 256 << 20, 112, 384 << 10
	disk := newSmallDisk(t, fmt.Sprint(size))
	c := newCluster(t, 3, "-segment-size", "2MiB")
	p := c.nodes[2]
	disk.on(p)
	c.up()
	post := func(to *process, path, body string) {
		t.Helper()
		eventually.True(t, "POST "+path, func() bool {
			a, err := to.request(within(t), http.MethodPost, path, body, "Content-Type", "application/json")
			return err == nil && a.status < 300
		})
	}
	noise := make([]byte, eventSize)
	for i := range events {
		rand.Read(noise)
		post(p, "/v1/streams/a/events", fmt.Sprintf(`{"type":"T","id":"%d","data":"%s"}`, i, base64.StdEncoding.EncodeToString(noise)))
	}
	const first = "/v1/streams/a/events/1"
	want := string(p.mustGet(first).body)
	for _, n := range c.nodes {
		n.mustGet("/v1/cluster") // the leader keeps the entries that its last poll has found missing on a follower
	}
	p.stop()
	disk.run("truncate", "-s", "0", filepath.Join(p.dir, "raft", "stable.db"))
	disk.leave(size / 5)
	p.start()
	startedAgain(t, p, "moving corrupt data aside")
	votes := func() bool {
		status := string(p.mustGet("/v1/cluster").body)
		return strings.Count(status, `"role":`) == 3 && !strings.Contains(status, `"role":"non-voter"`)
	}
	eventually.TrueOr(t, votes,
		func() string { return "the node does not vote again\n" + tail(p.out()) })
	post(p, "/v1/streams/b/events", `{"type":"T","id":"1","data":1}`)
	if got := string(p.mustGet(first).body); got != want {
		t.Errorf("the first event is %.100s, want %.100s", got, want)
	}
	p.waitLine("deleted the data that a rejoin has replaced")
	_, metric, _ := strings.Cut(string(p.mustGet("/metrics").body), "\ncairn_catch_up_received_bytes_total ")
	var received float64
	if _, err := fmt.Sscan(metric, &received); err != nil || received > 4<<20 {
		t.Errorf("the node has downloaded %.0f bytes (%v), want at most a segment and the state", received, err)
	}
}
