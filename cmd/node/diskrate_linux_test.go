package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// Even at the maximum rate, appends are rejected before they use the reserved disk space, and reads continue.
func TestProcess_ReserveHolds(t *testing.T) {
	t.Parallel()
	disk := newSmallDisk(t, "160m")
	c := newCluster(t, 1)
	p := c.nodes[0]
	disk.on(p)
	c.up()
	large := fmt.Sprintf(`{"type":"Large","data":%q}`, strings.Repeat("x", 900<<10))
	var writers sync.WaitGroup
	for range 16 {
		writers.Go(func() {
			for range 200 {
				if a := p.insist(http.MethodPost, "/v1/streams/large/events", large); a.problem() == "disk-full" {
					return
				}
			}
			t.Error("no append is refused")
		})
	}
	writers.Wait()
	p.mustGet("/v1/events?limit=1") // a linearizable read still works
	if out := p.out(); strings.Contains(out, "no space left on the disk") {
		t.Errorf("a write has found the disk full:\n%s", tail(out))
	}
}
