package main

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// A build whose rows exceed every disk pauses, and says so. Appends continue, also after a crash, and deleting the projection
// gives the space back to a quiet cluster.
func TestProcess_BuildMeetsFullDisk(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	for _, p := range c.nodes {
		newSmallDisk(t, "300m").on(p)
	}
	c.up()
	first := c.nodes[0]
	expect := func(want int, method, path, body string) {
		t.Helper()
		if a := first.insist(method, path, body); a.status != want {
			t.Fatalf("%s %s: status %d, want %d: %s", method, path, a.status, want, a.body)
		}
	}
	// Each event of 32 kB is copied into 64 rows, so the rows need 400 MB.
	text := make([]byte, 24<<10)
	for i := range 200 {
		_, _ = rand.Read(text) // it never fails
		keys := make([]string, 64)
		for k := range keys {
			keys[k] = fmt.Sprintf("%q", rand.Text())
		}
		data := fmt.Sprintf(`{"text":%q,"keys":[%s]}`, base64.StdEncoding.EncodeToString(text), strings.Join(keys, ","))
		expect(http.StatusCreated, http.MethodPost, "/v1/streams/large-1/events", fmt.Sprintf(`{"type":"Large","id":"large-%d","data":%s}`, i, data))
	}
	expect(http.StatusAccepted, http.MethodPut, "/v1/projections/copies",
		`{"match":{"category":"large"},"parts":{"Large":"event.data.keys"},"key":"part","when":{"Large":"{'text': event.data.text}"}}`)

	pausedNodes := func() int {
		a, err := first.get("/v1/attention?consistency=local")
		if err != nil {
			return -1
		}
		return strings.Count(string(a.body), `"task":"build"`)
	}
	appendSmall := func() {
		a, isAnswered := first.appendOnce("small", rand.Text(), time.Second)
		if isAnswered && a.status == http.StatusInsufficientStorage {
			t.Fatalf("an append was rejected during the build: %s", a.body)
		}
	}
	awaitPaused := func() {
		eventually.True(t, "all nodes report the paused build", func() bool {
			appendSmall()
			return pausedNodes() == len(c.nodes)
		})
	}
	awaitPaused()
	if status := string(first.mustGet("/v1/projections/copies").body); !strings.Contains(status, `"paused":true`) {
		t.Errorf("the status does not show the pause: %s", status)
	}
	c.nodes[2].kill()
	c.nodes[2].start()
	c.nodes[2].waitReady()
	expect(http.StatusCreated, http.MethodPost, "/v1/streams/small/events", `{"type":"Small","id":"after-the-crash","data":{}}`)
	expect(http.StatusCreated, http.MethodPost, "/v1/snapshots", "{}") // its files must not keep the space

	expect(http.StatusNoContent, http.MethodDelete, "/v1/projections/copies", "")
	for _, p := range c.nodes {
		eventually.True(t, p.name+" gives the space back", func() bool { return p.metrics()["cairn_disk_free_bytes"] > 190<<20 })
	}
	eventually.True(t, "no node reports a paused build", func() bool { return pausedNodes() == 0 })
}
