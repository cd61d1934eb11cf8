package drill

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cairn/jepsen-lite/history"
)

// sound returns a valid history in which a client appends 60 events and reads each back. Other clients append nine events
// between each pair.
func sound() (h *history.History, last uint64) {
	h = &history.History{Nodes: []history.Node{{Name: "a"}}, Followers: []history.Follower{{ID: 1, Prefix: "s", After: 995, Done: true, Through: 2000}}}
	for n := range uint64(60) {
		sent := history.Event{Stream: "s", Type: "T", ID: strconv.FormatUint(n, 10)}
		stored := sent
		stored.Position, stored.Version = 1000+10*n, n+1
		at := time.Duration(n+1) * time.Second
		h.Ops = append(h.Ops, history.Op{Start: at, End: at + 1, Outcome: history.OK, Append: &history.Append{
			Events: []history.Event{sent}, First: stored.Position, Last: stored.Position, Versions: map[string]uint64{"s": n + 1},
		}}, history.Op{Start: at + 2, End: at + 3, Outcome: history.OK, Read: &history.Read{
			After: stored.Position - 3, Position: stored.Position + 4, Events: []history.Event{stored},
		}})
		h.Nodes[0].Events = append(h.Nodes[0].Events, stored)
		h.Deliveries = append(h.Deliveries, history.Delivery{Follower: 1, At: at + 1, Event: stored})
	}
	return h, 1600
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*history.History)
		broken string // a word of the violated guarantee, or "" if none is violated
	}{
		{"beside other programs", func(*history.History) {}, ""},
		{"a proxy has sent an append again", func(h *history.History) { h.Ops[20].Append.Duplicate = true }, ""},
		{"an append arrives after the last read", func(h *history.History) {
			h.Deliveries = append(h.Deliveries, history.Delivery{Follower: 1, Event: history.Event{Stream: "s", ID: "late", Position: 1601}})
		}, ""},
		{"acknowledged at the position of another program's event", func(h *history.History) { h.Ops[20].Append.First++; h.Ops[20].Append.Last++ }, "lost"},
		{"the last event is lost", func(h *history.History) { h.Nodes[0].Events = h.Nodes[0].Events[:59] }, "lost"},
		{"an event is there twice", func(h *history.History) {
			again := h.Nodes[0].Events[3]
			again.Position, again.Version = 1595, 61
			h.Nodes[0].Events = append(h.Nodes[0].Events, again)
		}, "twice"},
		{"a read is as of a moment before an acknowledged append", func(h *history.History) { h.Ops[21].Read.Position, h.Ops[21].Read.Events = 1099, nil }, "stale"},
		{"another cluster refuses a client", func(h *history.History) {
			h.Ops[21] = history.Op{Outcome: history.Refused, Code: "log-changed", Read: &history.Read{}}
		}, "one log"},
		{"a subscriber misses an event", func(h *history.History) { h.Deliveries = slices.Delete(h.Deliveries, 7, 8) }, "Subscribers"},
	} {
		h, last := sound()
		c.change(h)
		var r Result
		r.judge(h, last, nil, []string{"one"})
		found := slices.ContainsFunc(r.Promises, func(p Promise) bool { return p.Verdict == Broken && strings.Contains(p.Text, c.broken) })
		if want := c.broken != ""; found != want || (r.Verdict == Held) == want {
			t.Errorf("%s: got %s, %+v", c.name, r.Verdict, r.Promises)
		}
	}
}

func TestJudge_Unclear(t *testing.T) {
	h, last := sound()
	h.Nodes = nil
	var r Result
	if r.judge(h, last, errors.New("no address responds"), nil); r.Verdict != Unclear || !strings.Contains(r.Summary, "no address responds") {
		t.Errorf("without the events: %s, %s", r.Verdict, r.Summary)
	}
	h, last = sound()
	h.Followers[0].Done, h.Followers[0].Through, h.Deliveries = false, 1095, h.Deliveries[:10]
	r = Result{}
	if r.judge(h, last, nil, nil); r.Verdict != Unclear || !strings.Contains(r.Summary, "Subscribers") {
		t.Errorf("a subscriber is late: %s, %s", r.Verdict, r.Summary)
	}
}

// Text from nodes and proxies is escaped in the report.
func TestResult_WriteHTML(t *testing.T) {
	r := Result{
		Verdict: Broken, Seconds: 60, LongestDelay: 2, Leaders: []Leader{{Node: "<script>"}}, Standstills: []Span{{10, 2}}, delays: []Span{{1, 0.002}, {10, 2}},
		Promises: []Promise{{"promise", Broken, []string{"<script>"}}},
	}
	var page strings.Builder
	if err := r.WriteHTML(&page); err != nil {
		t.Fatal(err)
	}
	if got := page.String(); strings.Contains(got, "<script>") || strings.Count(got, "<rect") != 2 || !strings.Contains(got, "0:10: 2.0 s") {
		t.Errorf("got %s", got)
	}
}
