package removals_test

import (
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/cloudevent"
	"cairn/httpapi/apitest"
)

func TestErase(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(20))
	before := ts.Store.Count()
	ts.Post("/v1/erasures?dry_run=true", `{"tag":"mod:1"}`).Check(t, 200, `{"events":3,"erased":0,"first":3,"last":17,`, `"streams":3`, `"mixed":[`)
	if n := ts.Store.Count(); n != before {
		t.Errorf("a dry run wrote %d events", n-before)
	}
	a := ts.Post("/v1/erasures", `{"tag":"mod:1","reason":"request 17","by":"ann"}`)
	a.Check(t, 202, `"events":3,"reason":"request 17","by":"ann","tag":"mod:1","nodes":[{"node":"node-1","hidden":true,`)
	one := ts.Get(a.Header.Get("Location"))
	one.Check(t, 200, `"events":3`, `"statement":"cairn erasure of log `+apitest.LogID)
	ts.Post("/v1/erasures", `{"tag":"mod:1","reason":"again"}`).Check(t, 200, `"reason":"request 17"`)
	ts.Post("/v1/erasures", `{"tags":["mod:2","mod:3"],"streams":["c"],"reason":"r"}`).Check(t, 202, `"streams":["c"],"tags":["mod:2","mod:3"]`)
	for _, position := range []string{"4", "5"} {
		ts.Get("/v1/events/"+position).Check(t, 200, `"data":null,"erased":true`)
	}
	ts.Post("/v1/erasures", `{"tags":[""],"reason":"r"}`).Check(t, 400, "no empty name")
	ts.Post("/v1/erasures", `{"tag":"none","reason":"r"}`).Check(t, 404, "there is nothing to erase")
	ts.Get("/v1/events/3").Check(t, 200, `"data":null,"erased":true`)
}

// A dry run lists the groups that have not processed an event yet, because their workers will receive it without data.
func TestErase_NamesGroups(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.AddEvents("order-1")
	dry := func() string {
		return w.Want(200, w.Post("/v1/erasures?dry_run=true", `{"stream":"order-1"}`)).Body
	}
	if plan := dry(); !strings.Contains(plan, `"groups":["mailer"]`) {
		t.Errorf("while it waits: %s", plan)
	}
	if code := w.Settled(w.Lease(`{}`)[0], apitest.Done); code != "" {
		t.Fatal(code)
	}
	if plan := dry(); strings.Contains(plan, `"groups"`) {
		t.Errorf("after it is done: %s", plan)
	}
}

func TestErase_Rejected(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(1))
	for body, want := range map[string]string{
		`{"tag":"x:1"}`:                     "reason: is missing",
		`{"reason":"r"}`:                    "must have positions, a stream, a stream_prefix, a tag or a row",
		`{"reason":"r","positions":[0]}`:    "whole numbers from 1",
		`{"reason":"r","positions":["7"]}`:  "whole numbers from 1",
		`{"reason":"r","positions":[1.5]}`:  "whole numbers from 1",
		`{"reason":"r","positions":["7@"]}`: "whole numbers from 1",
		`{"reason":"r","positions":[99]}`:   "there is no event at position 99",
		`{"reason":"r","everything":true}`:  "everything",
	} {
		if a := ts.Do("POST", "/v1/erasures", body, apitest.IsJSON); a.Status != 400 || !strings.Contains(a.Body, want) || !strings.Contains(a.Body, api.CodeInvalidRequest) {
			t.Errorf("%s: %d %s, want %q", body, a.Status, a.Body, want)
		}
	}
}

// Every encoding marks an erased event.
func TestErased_InEveryFormat(t *testing.T) {
	e := event.Event{Position: 3, Version: 1, Stream: "s", Type: "T", ID: "1", Data: []byte("null"), Erased: true}
	if got := string(event.AppendJSON(nil, &e)); !strings.Contains(got, `"data":null,"erased":true`) {
		t.Errorf("JSON: %s", got)
	}
	if got := string(cloudevent.Append(nil, &e, false)); !strings.Contains(got, `"cairnerased":true`) || strings.Contains(got, `"data"`) {
		t.Errorf("CloudEvent: %s", got)
	}
}
