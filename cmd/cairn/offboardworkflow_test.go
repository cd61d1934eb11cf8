package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

// mailing is a workflow that the step of billing starts.
var mailing = process.Definition{Name: "mail", Key: "order", Begins: "Charged", Run: func(p *process.Process) error {
	_, err := process.Do(p, "Mailed", nothing)
	return err
}}

// startUnprefixed starts workflows whose tags have no tenant's prefix. order:777 and order:open are acme's, and order:888 is
// globex's, although one of acme's events has its tag.
func startUnprefixed(n *processNode) (stop func()) {
	stopBilling := n.work(billing(new(atomic.Int32)))
	stopMailing := n.work(mailing)
	for stream, tag := range map[string]string{"acme.order-777": "777", "acme.order-open": "open", "globex.order-888": "888"} {
		n.add(stream, "Placed", "order:"+tag)
		n.soon("read mail-"+tag, "mail.Ended")
	}
	n.add("acme.notes", "Paid", "order:888")
	n.awaitHandled("bill")
	return func() { stopBilling(); stopMailing() }
}

func (n *processNode) expectWorkflowStreams(want string) {
	n.t.Helper()
	var got []string
	for _, prefix := range []string{"bill-", "mail-"} {
		for s, err := range n.client.Streams(n.t.Context(), prefix, "", client.ReadOptions{}) {
			if err != nil {
				n.t.Fatal(err)
			}
			got = append(got, s.Stream)
		}
	}
	if strings.Join(got, " ") != want {
		n.t.Errorf("workflow streams = %q, want %q", got, want)
	}
}

func TestExport_UnprefixedWorkflows(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.work(billing(new(atomic.Int32)))
	n.add("globex.order-open", "Placed", "order:open") // an earlier holder of the tag
	n.soon("read bill-open", "bill.Waiting")
	n.says("workflow cancel bill order:open --reason globex-reason")
	n.soon("read bill-open", "bill.Ended")
	n.awaitHandled("bill")
	n.says("delete bill-open --yes")

	startUnprefixed(n)
	n.says("workflow cancel bill order:open --reason acme-reason")
	n.soon("read bill-open", "bill.Ended")
	n.says("delete acme.order-777 --yes")
	exported := n.ok(t, "", "export", "--tenant", "acme.")
	for _, part := range []string{"receipt of acme.order-777", "receipt of acme.order-open", `"cancel":"acme-reason"`, `"mail-777"`} {
		n.expect(exported, part)
	}
	n.expectNo(exported, "globex")
	n.expectNo(exported, `-888"`) // the quote excludes random IDs

	// In a copy, the histories refer to the positions of other events.
	copied := newProcessNode(t)
	copied.succeeds(t, n.ok(t, "", "export"), "import")
	copied.work(billing(new(atomic.Int32)))
	exported = copied.ok(t, "", "export", "--tenant", "acme.")
	n.expect(exported, "receipt of acme.order-open")
	n.expectNo(exported, "globex")
}

func TestOffboard_UnprefixedWorkflows(t *testing.T) {
	t.Parallel()
	// Each round after the first is a returning tenant, and one of its requests fails.
	n := newProcessNode(t)
	var failing atomic.Value
	failing.Store("")
	for _, route := range []string{"DELETE /v1/streams", "DELETE /v1/streams/{stream}"} {
		n.Replace(route, func(w http.ResponseWriter, r *http.Request) {
			if !r.URL.Query().Has("dry_run") && r.URL.Path == failing.Load() {
				fail(w, 403, "forbidden", "interrupted", "")
				return
			}
			n.API.ServeHTTP(w, r)
		})
	}
	for _, path := range []string{"", "/v1/streams", "/v1/streams/mail-777", "/v1/streams/bill-777"} {
		stop := startUnprefixed(n)
		stop()
		n.add("acme.order-late", "Placed", "order:late") // no worker reaches it
		n.expect(n.says("offboard acme. --dry-run"), "and 4 workflow streams will be deleted")
		if path != "" {
			failing.Store(path)
			if code, _, errs := n.run(t, "", "offboard", "acme.", "--reason", "r", "--yes"); code == 0 {
				t.Fatalf("offboarding succeeded although %s failed: %s", path, errs)
			}
			failing.Store("")
		}
		n.says("offboard acme. --reason r --yes")
		n.expectWorkflowStreams("bill-888 mail-888")
	}

	// Another tenant reuses a tag.
	n.work(billing(new(atomic.Int32)))
	n.add("globex.order-777", "Placed", "order:777")
	n.soon("read bill-777", "bill.Ended")
	n.says("offboard acme. --reason r --yes")
	n.expect(n.says("read bill-777"), "receipt of globex.order-777")
	n.expect(n.says("read bill-888"), "receipt of globex.order-888")
}

func TestOffboard_ManyStreams(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var events []event.Event
	for i := range 1100 {
		id := fmt.Sprintf("%04d", i)
		events = append(events, event.Event{Stream: "acme.x-" + id, Type: "T", ID: id, Tags: []string{"x:acme." + id}, Data: []byte("{}")})
	}
	n.append(events...)
	plan := n.says("offboard acme. --dry-run")
	n.expectNo(plan, "cut short")
	n.expectNo(plan, "what stays")

	n.add("audit-1", "Seen", "x:acme.1099")
	n.append(event.Event{Stream: "audit-2", Type: "Seen", ID: "a", CorrelationID: "1098", Data: []byte("{}")})
	plan = n.says("offboard acme. --dry-run")
	n.expect(plan, "cairn erase --tag x:acme.1099 --dry-run")
	n.expect(plan, "same correlation id", "audit-2")
	n.expectNo(plan, "cut short")

	n.Replace("POST /v1/erasures", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"events":1,"more_left":true}`)
	})
	plan = n.says("offboard acme. --dry-run")
	n.expect(plan, "cut short")
	n.expectNo(plan, "flags above")
}
