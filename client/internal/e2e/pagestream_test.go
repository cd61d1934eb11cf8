package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/event/frames"
	"cairn/internal/testutil/sample"
)

// A scan yields each event once and in order, while responses end early at any byte or come from an older node.
func TestIterate_ResumesStreamedPages(t *testing.T) {
	const events = 7300
	f, seed := fill(t, events), sample.Seed(t)
	var requests, streams atomic.Uint64
	c := newClient(t, nil, clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		random := rand.New(rand.NewPCG(seed, requests.Add(1)))
		if random.IntN(5) == 0 {
			r.Header.Del("Accept")
		} else if r.Header.Get(frames.HeaderPages) != "" {
			streams.Add(1)
		}
		response := ask(f, r)
		if random.IntN(2) == 0 {
			response.Header().Del("Content-Length")
			response.Body.Truncate(random.IntN(response.Body.Len()))
		}
		send(w, response)
		_ = http.NewResponseController(w).Flush()
	}))
	*testhook.Of(c).FastPage = time.Hour
	for _, limit := range []int{0, 1001, 3000, 5500, events, 9000} {
		for _, descending := range []bool{false, true} {
			n := 0
			for e, err := range c.AllEvents(clienttest.Context(t), event.Filter{Category: "s"}, client.ReadOptions{Limit: limit, Descending: descending}) {
				want := n + 1
				if descending {
					want = events - n
				}
				if n++; err != nil || string(e.Data) != fmt.Sprintf(`{"n":%d}`, want) {
					t.Fatalf("limit %d: got %s, %v; want event %d", limit, e.Data, err, want)
				}
			}
			if want := min(uint(limit-1), events-1) + 1; uint(n) != want {
				t.Errorf("limit %d: got %d events, want %d", limit, n, want)
			}
		}
	}
	if streams.Load() == 0 {
		t.Error("the client never requested a stream")
	}
}
