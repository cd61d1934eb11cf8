package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
)

// Events that are read and sent again with their server-assigned IDs are deduplicated, on every node and in every append format.
func TestProcess_DeduplicatesAssignedIDs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	const stream, events = "/v1/streams/order-7/events", "/v1/streams/order-7/events?limit=3"
	for _, first := range []struct{ path, body string }{
		{stream, `{"type":"Placed","tags":["a","b"],"correlation_id":"c","data":{"price":10}}`},
		{stream, `[{"type":"Paid","data":{"n":1}},{"type":"Paid","data":{"n":2}}]`},
	} {
		if a := c.nodes[0].insist("POST", first.path, first.body, "Idempotency-Key", rand.Text()); a.status >= 300 {
			t.Fatal(a)
		}
	}
	base := c.nodes[0].head() - 2 // position of the first of these events
	var page struct{ Events []struct{ ID string } }
	if err := json.Unmarshal(c.nodes[1].mustGet(events).body, &page); err != nil || len(page.Events) != 3 {
		t.Fatalf("%+v, %v", page, err)
	}
	id := func(i int) string { return page.Events[i].ID }
	one := fmt.Sprintf(`{"id":%q,"stream":"order-7","type":"Placed","tags":["b","a"],"correlation_id":"c","data":{"price":10.0}}`, id(0))
	plain := strings.Replace(one, `"stream":"order-7",`, "", 1)
	two := fmt.Sprintf(`{"id":%q,"stream":"order-7","type":"Paid","data":{"n":1}},{"id":%q,"stream":"order-7","type":"Paid","data":{"n":2}}`, id(1), id(2))
	cloudEvent := string(c.nodes[1].mustGet(fmt.Sprintf("/v1/events/%d", base), "Accept", "application/cloudevents+json").body)
	var ce struct{ ID, Source, Type, Time, CorrelationID string }
	if err := json.Unmarshal([]byte(cloudEvent), &ce); err != nil || ce.ID != id(0) {
		t.Fatalf("%s, %v", cloudEvent, err)
	}
	lines := []string{"Content-Type", "application/x-ndjson"}
	for name, test := range map[string]struct {
		path, body string
		header     []string
		at         uint64
	}{
		"an event":               {stream, plain, nil, base},
		"a line of a stream":     {stream, plain + "\n", lines, base},
		"an append":              {"/v1/append", `{"events":[` + one + `]}`, nil, base},
		"an append of two":       {"/v1/append", `{"events":[` + two + `]}`, nil, base + 1},
		"a stream of appends":    {"/v1/append", `{"events":[` + one + `]}` + "\n", lines, base},
		"one that may go on":     {"/v1/append?on_error=continue", strings.Repeat(`{"events":[`+one+`]}`+"\n", 3), lines, base},
		"under a condition":      {stream, plain, []string{"If-None-Match", "*"}, base},
		"a CloudEvent":           {stream, cloudEvent, []string{"Content-Type", "application/cloudevents+json"}, base},
		"a batch of CloudEvents": {stream, "[" + cloudEvent + "]", []string{"Content-Type", "application/cloudevents-batch+json"}, base},
		"a CloudEvent in binary mode": {stream, `{"price":10}`, []string{"Ce-Specversion", "1.0", "Ce-Id", ce.ID, "Ce-Source", ce.Source, "Ce-Type", ce.Type,
			"Ce-Time", ce.Time, "Ce-Correlationid", ce.CorrelationID}, base},
	} {
		for _, p := range c.nodes {
			a := p.insist("POST", test.path, test.body, test.header...)
			for line := range strings.Lines(string(a.body)) {
				var o struct {
					Duplicate bool
					First     uint64 `json:"first_position"`
				}
				if err := json.Unmarshal([]byte(line), &o); err != nil || a.status != 200 || !o.Duplicate || o.First != test.at {
					t.Errorf("%s, %s: %s", p.name, name, a)
				}
			}
		}
	}
	for name, test := range map[string]struct{ body, media string }{
		"another event":      {strings.Replace(plain, "10.0", "11", 1), "application/json"},
		"one of two":         {fmt.Sprintf(`{"id":%q,"type":"Paid","data":{"n":2}}`, id(2)), "application/json"},
		"another CloudEvent": {strings.Replace(cloudEvent, `"price":10`, `"price":11`, 1), "application/cloudevents+json"},
	} {
		if a := c.nodes[2].insist("POST", stream, test.body, "Content-Type", test.media); a.status != 409 || a.problem() != "id-reused" {
			t.Errorf("%s: %s", name, a)
		}
	}
	goClient, err := client.New(client.Config{Nodes: []string{"http://" + c.nodes[1].http}})
	if err != nil {
		t.Fatal(err)
	}
	defer goClient.Close()
	read, err := goClient.EventByID(within(t), "order-7", id(0), client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := goClient.Append(within(t), "order-7", []event.Event{read}); err != nil || !r.Duplicate {
		t.Errorf("the Go client: %+v, %v", r, err)
	}
	if head := c.nodes[0].head(); head != base+2 {
		t.Errorf("the log ends at position %d, want %d", head, base+2)
	}
}
