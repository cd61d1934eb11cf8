package reads_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"cairn/event"
	"cairn/event/frames"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
	"cairn/internal/testutil/sample"
)

const acceptFrames = "Accept: " + frames.MediaType

// framesAsJSON converts binary pages to the JSON pages that they stand for.
func framesAsJSON(t testing.TB, body string) (pages string) {
	t.Helper()
	r := bufio.NewReader(strings.NewReader(body))
	for left := len(body); left > 0; {
		page, err := frames.ReadPage(nil, r)
		if err != nil {
			t.Fatal(err)
		}
		events, line, err := frames.Decode(nil, page)
		if err != nil || strings.Contains(string(line), `"events":[{`) {
			t.Fatalf("got the line %s, %v", line, err)
		}
		var list []string
		for _, e := range events {
			list = append(list, string(event.AppendJSON(nil, &e)))
		}
		pages += strings.Replace(string(line), `"events":[`, `"events":[`+strings.Join(list, ","), 1)
		left -= len(page)
	}
	return pages
}

// A streamed response has exactly the pages that following the next links in JSON returns.
func TestFrames_StreamedPagesEqualJSONPages(t *testing.T) {
	random := rand.New(rand.NewPCG(sample.Seed(t), 2))
	synctest.Test(t, func(t *testing.T) {
		ts := apitest.ServeInBubble(t, apitest.NewNode())
		h := &cacheHistory{t: t, random: random, leader: twins{Server: ts}, follower: twins{Server: ts}}
		ts.Require()
		h.newToken()
		streamed := 0
		for range 80 {
			h.change()
			target := []string{"/v1/events?system=true", "/v1/events?type=T0", "/v1/events?category=s&preview=3", h.stream() + "/events?raw=false"}[random.IntN(4)]
			target += fmt.Sprintf("&order=%s&limit=%d", []string{"asc", "desc"}[random.IntN(2)], 1+random.IntN(12))
			most, want := 1+random.IntN(6), ""
			got := framesAsJSON(t, ts.Get(target, ts.Operator(), acceptFrames, fmt.Sprint("Cairn-Pages: ", most)).Body)
			for next := target; next != "" && most > 0; most-- {
				var page struct{ Next string }
				body := ts.Get(next, ts.Operator()).Body
				if err := json.Unmarshal([]byte(body), &page); err != nil {
					t.Fatal(err)
				}
				want, next = want+body, page.Next
			}
			if got != want {
				t.Fatalf("%s\nbinary: %.3000s\nJSON:   %.3000s", target, got, want)
			}
			streamed += strings.Count(got, "\n") - 1
		}
		if streamed < 10 {
			t.Errorf("only %d pages followed another", streamed)
		}
		ts.Get("/v1/events", ts.Operator(), acceptFrames, "Cairn-Pages: 0").Check(t, 400, "Cairn-Pages")
	})
}

// overlapping is a leader that reads its state while a quorum is still confirming its leadership (a ReadIndex round).
type overlapping struct {
	request.Cluster
	round func() bool
}

func (o overlapping) BeginRead() func() bool { return o.round }

// An event is committed during each ReadIndex round. If the quorum confirms the leader, the response may omit that event.
// Otherwise the node must discard its result and read again.
func TestRead_DiscardsUnconfirmedResult(t *testing.T) {
	for _, confirmed := range []bool{true, false} {
		for _, existing := range []int{0, 1, 5} { // not found, one chunk, several chunks
			store := apitest.NewNode()
			add := func() {
				store.AddEvents(event.Event{Stream: "a", Type: "T", Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 30_000))})
			}
			for range existing {
				add()
			}
			ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.Cluster = overlapping{o.Cluster, func() bool { add(); return confirmed }} })
			a, want := ts.Get("/v1/streams/a/events"), existing
			if !confirmed {
				want++
			}
			if got := strings.Count(a.Body, `"type":"T"`); got != want || !json.Valid([]byte(a.Body)) || store.Count() != existing+2 {
				t.Errorf("confirmed %t: got %d events, want %d; the log has %d", confirmed, got, want, store.Count())
			}
			a.CheckHeader(t, "Cairn-Position", fmt.Sprint(want+1))
		}
	}
}
