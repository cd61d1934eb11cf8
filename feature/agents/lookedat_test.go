package agents

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
)

var lookedAtPattern = regexp.MustCompile(`looked_at: (\d+@[0-9a-f-]+)`)

// refund appends to refund-7 on a read of ticket-7.
func (a *agent) refund(read string) string {
	a.t.Helper()
	found := lookedAtPattern.FindStringSubmatch(read)
	if found == nil {
		a.t.Fatalf("got %s\nwant a looked_at", read)
	}
	return a.ask("append_events", arguments{
		"as": "ada", "looked_at": found[1], "streams": []string{"ticket-7"}, "tags": []string{"customer:1"},
		"events": []arguments{{"stream": "refund-7", "type": "Refunded"}},
	})
}

func TestAppend_RecordsRead(t *testing.T) {
	n := node(t)
	a := overHTTP(t, n, "?append=refund-*")
	n.Add(event.Event{Stream: "ticket-7", Type: "Requested"})
	read := a.ask("find_events", arguments{"stream": "ticket-7"})
	last := n.Add(event.Event{Stream: "ticket-7", Type: "Reminded"})

	conflict := a.refund(read)
	wantText(t, conflict, "Nothing was appended", "Reminded")
	wantText(t, a.refund(conflict), "Appended at")
	wantText(t, a.ask("read_state", arguments{"before_event": fmt.Sprint(last + 1)}),
		`"streams":["refund-7","ticket-7"]`, `"tags":["customer:1"]`, "Selected events: 2.", "Requested", "Reminded")
}

func TestAppend_AfterErasure(t *testing.T) {
	for _, erased := range []string{"ticket-7", "customer-1"} {
		for _, alsoAppended := range []bool{false, true} {
			n := node(t)
			a := overHTTP(t, n, "?append=refund-*")
			n.Add(event.Event{Stream: "ticket-7", Type: "Requested"}, event.Event{Stream: "customer-1", Type: "Joined", Tags: []string{"customer:1"}})
			read := a.ask("find_events", arguments{"stream": "ticket-7"})
			c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			if _, err := c.Erase(t.Context(), client.ErasureRequest{Stream: erased, Reason: "test"}); err != nil {
				t.Fatal(err)
			}
			if alsoAppended {
				n.Add(event.Event{Stream: "ticket-7", Type: "Reminded"})
			}

			got := a.refund(read)
			if !strings.Contains(got, "Read them again") || lookedAtPattern.MatchString(got) {
				t.Errorf("after erasing %s, got %s\nwant a request to read again, without a looked_at", erased, got)
			}
			wantText(t, a.refund(a.ask("find_events", arguments{"stream": "ticket-7"})), "Appended at")
		}
	}
}

// Only the selected events matter, so changes to the other events of the log cause no conflict.
func TestAppend_IgnoresChangesOutsideItsRead(t *testing.T) {
	n := node(t)
	a := overHTTP(t, n, "?append=refund-*")
	n.Add(event.Event{Stream: "ticket-7", Type: "Requested"}, event.Event{Stream: "customer-1", Type: "Joined", Tags: []string{"customer:1"}})
	n.Add(event.Event{Stream: "customer-2", Type: "Joined", Tags: []string{"customer:2"}}, event.Event{Stream: "ticket-8", Type: "Requested"})
	read := a.ask("find_events", arguments{"stream": "ticket-7"})
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)

	if _, err := c.Erase(t.Context(), client.ErasureRequest{Stream: "customer-2", Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Delete(t.Context(), "ticket-8", client.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for i, schema := range []string{`{"schema":{}}`, `{"schema":{},"upcast":"{'ms': data.s * 1000}","examples":[{"old":{"s":1},"new":{"ms":1000}}]}`} {
		if _, err := c.RegisterSchema(t.Context(), "Viewed", uint32(i+1), []byte(schema)); err != nil {
			t.Fatal(err)
		}
	}
	wantText(t, a.refund(read), "Appended at")
}

func TestAppend_AdvancesOnlyItsSources(t *testing.T) {
	n := node(t)
	a := overHTTP(t, n, "?append=task-*")
	claim := func(stream, answer string) string {
		t.Helper()
		return a.ask("append_events", arguments{
			"as": "ada", "looked_at": value(t, answer, "looked_at"), "events": []arguments{{"stream": stream, "type": "Claimed"}},
		})
	}
	for _, stream := range []string{"task-1", "task-2", "task-3"} {
		n.Add(event.Event{Stream: stream, Type: "Added"})
	}
	read := a.ask("find_events", arguments{"stream": "task-*"})
	n.Add(event.Event{Stream: "task-2", Type: "ClaimedByBob"})
	n.Add(event.Event{Stream: "task-1", Type: "ClaimedByCy"})

	conflict := claim("task-1", read)
	wantText(t, conflict, "Nothing was appended", "ClaimedByCy")
	wantText(t, claim("task-2", conflict), "Nothing was appended", "ClaimedByBob")

	appended := claim("task-3", conflict)
	wantText(t, appended, "Appended at")
	wantText(t, claim("task-2", appended), "Nothing was appended", "ClaimedByBob")

	// What an earlier result has shown, including the agent's own events, causes no second conflict.
	appended = claim("task-1", appended)
	wantText(t, appended, "Appended at")
	appended = claim("task-3", appended)
	wantText(t, appended, "Appended at")

	missed := a.ask("find_events", arguments{"after": value(t, appended, "looked_at")})
	if !strings.Contains(missed, "ClaimedByBob") || strings.Count(missed, "Claimed") != 1 {
		t.Errorf("got %s\nwant only Bob's claim", missed)
	}
	wantText(t, a.ask("find_events", arguments{"after": value(t, missed, "looked_at")}), "No such event")
}

func TestFind_OmitsOwnEventOnLaterPage(t *testing.T) {
	n := node(t)
	a := overHTTP(t, n, "?append=task-*")
	n.Add(event.Event{Stream: "task-1", Type: "Added"})
	read := a.ask("find_events", nil)
	for range maxLines + 1 {
		n.Add(event.Event{Stream: "task-2", Type: "Noted"})
	}
	page := a.ask("append_events", arguments{"as": "ada", "looked_at": value(t, read, "looked_at"), "events": []arguments{{"stream": "task-1", "type": "Asked"}}})
	for _, want := range []int{maxLines, 1} {
		page = a.ask("find_events", arguments{"after": value(t, page, "looked_at")})
		if strings.Count(page, "Noted") != want || strings.Contains(page, "Asked") {
			t.Errorf("got %s\nwant %d notes and no question", page, want)
		}
	}
}

func TestSettle_ChecksAndRecordsRead(t *testing.T) {
	n := board(t, nodeAt(t, func() int64 { return 1 << 60 }), "task-1")
	a := overHTTP(t, n, "?append=refund-*")
	work := a.ask("take_work", arguments{"as": "ada", "group": "agents"})
	settle := func(read string) string {
		t.Helper()
		return a.ask("settle_work", arguments{
			"as": "ada", "delivery": value(t, work, "delivery"), "result": "done", "looked_at": value(t, read, "looked_at"),
			"streams": []string{"task-1"}, "events": []arguments{{"stream": "refund-1", "type": "Refunded"}},
		})
	}
	n.Add(event.Event{Stream: "task-1", Type: "Withdrawn"})

	conflict := settle(work)
	wantText(t, conflict, "Nothing was appended", "Withdrawn", "still yours")
	last := n.All()[len(n.All())-1].Position
	wantText(t, settle(conflict), "Appended at", "Settled.")
	wantText(t, a.ask("read_state", arguments{"before_event": fmt.Sprint(last + 1)}), `"streams":["refund-1","task-1"]`, "Withdrawn")
	wantText(t, settle(conflict), "settled already")
}

func TestSettle_RejectsReadWithoutEvents(t *testing.T) {
	a := overHTTP(t, board(t, nodeAt(t, func() int64 { return 1 << 60 }), "task-1"), "?append=task-*")
	work := a.ask("take_work", arguments{"as": "ada", "group": "agents"})
	for _, result := range []string{"done", "retry", "park", "extend"} {
		for name, given := range map[string]any{"looked_at": value(t, work, "looked_at"), "streams": []string{"task-1"}, "tags": []string{"a:1"}} {
			got, failed := a.try("settle_work", arguments{"as": "ada", "delivery": value(t, work, "delivery"), "result": result, name: given})
			if !failed || !strings.Contains(got, "only together with events") {
				t.Errorf("%s with %s: got %s, want a rejection", result, name, got)
			}
		}
	}
	wantText(t, a.ask("settle_work", arguments{"as": "ada", "delivery": value(t, work, "delivery"), "result": "done", "looked_at": ""}), "Settled.")
}

func TestMarker_IsBounded(t *testing.T) {
	m := marker{logPosition: logPosition{position: 5, log: event.NewID()}, readPosition: 5}
	for i := range uint64(100) {
		var err error
		m, err = parseMarker(m.afterAppend([]string{streamDigest(fmt.Sprint("task-", i))}, 10+i, 10+i).String() + ", for your next append.")
		if err != nil {
			t.Fatal(err)
		}
	}
	newest, forgotten := m.seenThrough(streamDigest("task-99")), m.seenThrough(streamDigest("task-0"))
	if len(m.advanced) != maxOlderSources+1 || newest != 109 || forgotten != 5 {
		t.Errorf("got %s, which has task-99 at %d and task-0 at %d; want 109 and 5", m, newest, forgotten)
	}
}

func TestSettle_AdvancesOnlyUnchangedStreams(t *testing.T) {
	for _, withdrawn := range []bool{false, true} {
		n := board(t, nodeAt(t, func() int64 { return 1 << 60 }), "task-1")
		a := overHTTP(t, n, "?append=task-*")
		work := a.ask("take_work", arguments{"as": "ada", "group": "agents"})
		want := "Appended at"
		if withdrawn {
			n.Add(event.Event{Stream: "task-1", Type: "Withdrawn"})
			want = "Withdrawn"
		}
		settled := a.ask("settle_work", arguments{
			"as": "ada", "delivery": value(t, work, "delivery"), "result": "done", "events": []arguments{{"stream": "task-1", "type": "Planned"}},
		})
		wantText(t, a.ask("append_events", arguments{
			"as": "ada", "looked_at": value(t, settled, "looked_at"), "events": []arguments{{"stream": "task-1", "type": "Done"}},
		}), want)
	}
}
