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
