package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

func caused(stream, typ, id, cause string) event.Event {
	return event.Event{Stream: stream, Type: typ, ID: id, CorrelationID: "order-7", CausationID: cause}
}

func TestTrace(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	other := caused("b", "Other", "z", "")
	other.CorrelationID = "order-8"
	f.Add(caused("order-7", "OrderPlaced", "a", ""),
		caused("payment-7", "PaymentAsked", "b", "a"),
		other,
		caused("mail-7", "MailSent", "c", "a"),
		caused("payment-7", "Paid", "d", "b"),
		caused("audit", "Seen", "e", "z"),
		caused("stock-7", "Reserved", "f", "a"),
		caused("mail-7", "MailSent", "g", "d"))
	want := `EVENT                                    STREAM     VERSION  POSITION  TIME                            AFTER  DATA
OrderPlaced                              order-7          1         2  2026-01-02T03:04:02.000000000Z    +0s  null
├─ PaymentAsked                          payment-7        1         3  2026-01-02T03:04:03.000000000Z    +1s  null
│  └─ Paid                               payment-7        2         6  2026-01-02T03:04:06.000000000Z    +4s  null
│     └─ MailSent                        mail-7           2         9  2026-01-02T03:04:09.000000000Z    +7s  null
├─ MailSent                              mail-7           1         5  2026-01-02T03:04:05.000000000Z    +3s  null
└─ Reserved                              stock-7          1         8  2026-01-02T03:04:08.000000000Z    +6s  null
Seen (caused by z, not found before it)  audit            1         7  2026-01-02T03:04:07.000000000Z    +5s  null
`
	if got := f.ok(t, "", "trace", "order-7", "-o", "text"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	var got []string
	for _, line := range strings.Split(strings.TrimSpace(f.ok(t, "", "trace", "order-7")), "\n") {
		head, _, _ := strings.Cut(line, `,"stream"`)
		got = append(got, head)
	}
	wantLines := []string{`{"depth":0,"position":2`, `{"depth":1,"cause_position":2,"position":3`, `{"depth":2,"cause_position":3,"position":6`,
		`{"depth":3,"cause_position":6,"position":9`, `{"depth":1,"cause_position":2,"position":5`, `{"depth":1,"cause_position":2,"position":8`, `{"depth":0,"position":7`}
	if strings.Join(got, "\n") != strings.Join(wantLines, "\n") {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestTrace_Compensates(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	reversed := caused("payment-7", "Reversed", "b", "a")
	reversed.Compensates = "a"
	f.Add(caused("payment-7", "Paid", "a", ""), reversed)
	if got := f.ok(t, "", "trace", "order-7", "-o", "text"); !strings.Contains(got, "└─ Reversed (compensates a)  payment-7") {
		t.Errorf("got\n%s", got)
	}
}

// Mutual and self-references create no cycle, because a cause must precede its effect. An ID that occurs in several streams
// refers to the nearest earlier event.
func TestTrace_Cycles(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Add(caused("a", "Self", "a", "a"), caused("b", "Later", "b", "c"), caused("c", "Earlier", "c", "b"),
		caused("d", "Same", "c", "c"), caused("e", "Effect", "e", "c"))
	var got []string
	for line := range strings.Lines(f.ok(t, "", "trace", "order-7", "-o", "text")) {
		got = append(got, strings.TrimRight(strings.Split(line, "  +")[0], " \n"))
	}
	for i, want := range []string{"EVENT", "Self (caused by a, not found before it)", "Later (caused by c, not found before it)", "└─ Earlier", "   └─ Same", "      └─ Effect"} {
		if i >= len(got) || !strings.HasPrefix(got[i], want) {
			t.Fatalf("line %d of\n%s\nis not %q", i, strings.Join(got, "\n"), want)
		}
	}
}

func TestTrace_Errors(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	tests := []struct {
		args string
		code int
		want string
	}{
		{"trace nothing", cli.ExitError, `cairn: no event has the correlation id "nothing"`},
		{"trace", cli.ExitUsage, `cairn: trace takes one correlation id, not 0; see 'cairn trace --help'`},
		{"trace a b", cli.ExitUsage, `cairn: trace takes one correlation id, not 2; see 'cairn trace --help'`},
	}
	for _, test := range tests {
		if code, _, errs := f.run(t, "", strings.Fields(test.args)...); code != test.code || errs != test.want+"\n" {
			t.Errorf("%s: exit %d, %s", test.args, code, errs)
		}
	}
}

// An event's author is shown next to its type.
func TestTrace_By(t *testing.T) {
	f := newTestNode(t)
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err == nil {
		_, err = f.Apply(f.Now(), required)
	}
	if err != nil {
		t.Fatal(err)
	}
	secret := writeFile(t, "secret", "the secret of the cluster\n")
	t.Setenv("CAIRN_TOKEN", strings.TrimSpace(f.ok(t, "", "token", "create", "billing", "--admin", "--secret-file", secret)))
	f.ok(t, "", "append", "a", "--type", "Paid", "--data", `{"n":1}`, "--correlation-id", "c")
	for _, args := range [][]string{{"trace", "c"}, {"why", "a"}} {
		if got := f.ok(t, "", append(args, "-o", "text")...); !strings.Contains(got, "Paid (by billing)") {
			t.Errorf("%s: %s", args, got)
		}
		if got := f.ok(t, "", append(args, "-o", "json")...); !strings.Contains(got, `"by":"billing"`) {
			t.Errorf("%s: %s", args, got)
		}
	}
}

// A CloudEvent refers to its cause by the sender's ID, which differs from the ID in the log.
func TestTrace_CloudEvents(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for _, e := range []string{
		`{"specversion":"1.0","type":"Asked","source":"/shop","id":"1","correlationid":"c"}`,
		`{"specversion":"1.0","type":"Answered","source":"/desk","id":"2","correlationid":"c","causationid":"1"}`,
	} {
		resp, err := http.Post(f.url+"/v1/streams/a/events", "application/cloudevents+json", strings.NewReader(e))
		if err != nil || resp.StatusCode != 201 {
			t.Fatal(resp, err)
		}
		_ = resp.Body.Close()
	}
	if got := f.ok(t, "", "trace", "c", "-o", "text"); !strings.Contains(got, "└─ Answered") {
		t.Errorf("got\n%s", got)
	}
}

// A worker uses the ID of an event without a correlation ID as the correlation ID of its results.
func TestTrace_IncludesStart(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "group", "put", "mailer", "--type", "OrderPlaced")
	f.Add(event.Event{Stream: "order-7", Type: "OrderPlaced", ID: "placed", IDChosen: true})
	c, err := client.New(client.Config{Nodes: []string{f.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	leased, err := c.Lease(t.Context(), "mailer", client.LeaseOptions{Worker: "w", Wait: time.Minute})
	if err != nil || len(leased) != 1 {
		t.Fatalf("got %d deliveries and %v, want one", len(leased), err)
	}
	if _, err := c.Append(t.Context(), "mail-7", []event.Event{{Type: "MailSent"}}, client.Settles(leased[0])); err != nil {
		t.Fatal(err)
	}
	f.Add(event.Event{Stream: "order-8", Type: "OrderPlaced", ID: "other", IDChosen: true},
		event.Event{Stream: "order-8", Type: "MailSent", CorrelationID: "other", CausationID: "other"})

	f.Add(event.Event{Stream: "order-9", Type: "OrderPlaced", ID: "decided", IDChosen: true})
	for range 1000 {
		f.Add(event.Event{Stream: "clock", Type: "Ticked"})
	}
	f.Add(event.Event{Stream: "mail-9", Type: "MailSent", CorrelationID: "decided", CausationID: "decided", Meta: []byte(`{"decided_on":{"streams":["mail-9","order-9"]}}`)})
	f.Add(event.Event{Stream: "order-10", Type: "OrderPlaced", ID: "recent", IDChosen: true},
		event.Event{Stream: "mail-10", Type: "MailSent", CorrelationID: "recent", CausationID: "recent"})

	for _, id := range []string{"placed", "other", "decided", "recent"} {
		lines := strings.Split(f.ok(t, "", "trace", id, "-o", "text"), "\n")
		if !strings.HasPrefix(lines[1], "OrderPlaced ") || !strings.HasPrefix(lines[2], "└─ MailSent ") {
			t.Errorf("got\n%s\nwant OrderPlaced above MailSent", strings.Join(lines, "\n"))
		}
	}
}

func TestTrace_Timer(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var lead atomic.Int64
	n.Now = func() int64 { return time.Now().UnixNano() + lead.Load() }
	const body = `{"events":[{"stream":"hold-1","type":"Held","id":"held","correlation_id":"c"}],"timers":[{"in":"1h","events":[
		{"stream":"hold-1","type":"Expired","correlation_id":"c","causation_id":"held"},{"stream":"stock-1","type":"Returned"}]}]}`
	resp, err := http.Post(n.url+"/v1/append", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		t.Fatalf("the append has the status %d, want 201", resp.StatusCode)
	}
	positionOf := func(typ string) uint64 {
		all := n.All()
		if at := slices.IndexFunc(all, func(e event.Event) bool { return e.Type == typ }); at >= 0 {
			return all[at].Position
		}
		return 0
	}
	lead.Store(int64(2 * time.Hour))
	eventually.True(t, "the timer fires", func() bool { return n.cluster.FireTimers() == nil && positionOf("Returned") > 0 })

	n.expect(n.says("trace c"), "└─ Expired")
	for _, typ := range []string{"Expired", "Returned"} {
		why := n.says(fmt.Sprint("why --event ", positionOf(typ)))
		n.expect(why, "A timer appended this event", fmt.Sprintf("by the append of event %d.", positionOf("Held")))
		n.expectNo(why, "did not record")
	}
	n.expectNo(n.says(fmt.Sprint("why --event ", positionOf("Held"))), "timer")
}

func TestTrace_RestrictedToken(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	for _, stream := range []string{"acme.order-1", "other.order-1", "mail", "mailbox", "inbox", "mail-1", "acme.order-2"} {
		n.Add(event.Event{Stream: stream, Type: "Noted", CorrelationID: "c"}, event.Event{Stream: stream, Type: "Unrelated"})
	}
	operator, err := n.cluster.Operator()
	if err != nil {
		t.Fatal(err)
	}
	admin := operator.Token(time.Now())
	create := func(flags string) string {
		token, _ := n.succeeds(t, "", strings.Fields("token create "+flags+" -o text --token "+admin)...)
		return strings.TrimSpace(token)
	}
	tokens := map[string]string{
		"acme.order-1 acme.order-2":                   create("tenant --tenant acme."),
		"acme.order-1 mail inbox mail-1 acme.order-2": create("mixed --read acme.* --read acme.order-* --read mail-* --read inbox --read absent"),
	}
	n.append(event.Event{Stream: event.StreamAccess, Type: event.TypeAuthRequired, Data: []byte("{}")})

	for want, token := range tokens {
		out, notes := n.succeeds(t, "", "trace", "c", "--token", token)
		var streams []string
		for line := range strings.Lines(out) {
			var e struct{ Stream string }
			if err := json.Unmarshal([]byte(line), &e); err != nil {
				t.Fatal(err)
			}
			streams = append(streams, e.Stream)
		}
		if got := strings.Join(streams, " "); got != want {
			t.Errorf("the trace has the streams %q, want %q", got, want)
		}
		n.expect(notes, "only the streams that the token may read")
	}
}
