package removals_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// atBothVersions runs test at the cluster versions of release 0.10 and of this one, because a removal must respect its first
// command even in a cluster that records no calls.
func atBothVersions(t *testing.T, test func(*testing.T, *apitest.Server)) {
	for _, version := range []uint32{12, event.ClusterVersionNewest} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) { test(t, apitest.Serve(t, apitest.NewNodeAt(version))) })
	}
}

// interrupt sends a request whose second command fails.
func interrupt(t *testing.T, ts *apitest.Server, send func() apitest.Answer) {
	t.Helper()
	ts.Store.Set(func() {
		ts.Store.Defining = func() { ts.Store.Set(func() { ts.Store.Undefined = errors.New("interrupted") }) }
	})
	send().Check(t, http.StatusGatewayTimeout, "interrupted")
	ts.Store.Set(func() { ts.Store.Defining, ts.Store.Undefined = nil, nil })
}

// appendMany appends count events without data, to the streams that name returns.
func appendMany(t *testing.T, ts *apitest.Server, count int, name func(i int) string) {
	t.Helper()
	var events []string
	for i := range count {
		events = append(events, fmt.Sprintf(`{"stream":%q,"type":"T"}`, name(i)))
		if len(events) == 5_000 || i == count-1 {
			ts.Post("/v1/append", `{"events":[`+strings.Join(events, ",")+`]}`).Check(t, http.StatusCreated)
			events = nil
		}
	}
}

func note(stream, text string) event.Event {
	return event.Event{Stream: stream, Type: "Noted", Tags: []string{"customer:1"}, Data: []byte(`{"text":"` + text + `"}`)}
}

func TestErase_RepeatKeepsLaterEvents(t *testing.T) {
	for _, selection := range []string{
		`"tag":"customer:1"`, `"stream":"acme.user-1"`, `"stream_prefix":"acme."`, `"projection":"all","row":"ann"`,
		`"positions":[2],"whole_streams":true`,
	} {
		t.Run(selection, func(t *testing.T) {
			atBothVersions(t, func(t *testing.T, ts *apitest.Server) {
				ts.Store.AddEvents(note("acme.user-1", "old"))
				ts.Do("PUT", "/v1/projections/all", `{"match":{"types":["Noted"]},"key":"'ann'"}`, apitest.IsJSON).Check(t, http.StatusAccepted)
				body := `{"reason":"r",` + selection + `}`
				ts.Post("/v1/erasures", body, "Idempotency-Key: k").Check(t, http.StatusAccepted, `"events":1`)
				newer := ts.Store.AddEvents(note("acme.user-1", "newer"))
				ts.Post("/v1/erasures", body, "Idempotency-Key: k").Check(t, http.StatusOK, `"events":1`)
				ts.Get(fmt.Sprint("/v1/events/", newer)).Check(t, http.StatusOK, "newer")
			})
		})
	}
}

func TestErase_ResumptionKeepsLaterEvents(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(12))
	appendMany(t, ts, event.MaxErased+1, func(int) string { return "user-1" })
	erase := func() apitest.Answer {
		return ts.Post("/v1/erasures", `{"stream":"user-1","reason":"r"}`, "Idempotency-Key: k")
	}
	interrupt(t, ts, erase)
	newer := ts.Store.AddEvents(note("user-1", "newer"))
	erase().Check(t, http.StatusAccepted, fmt.Sprintf(`"events":%d`, event.MaxErased+1))
	ts.Get(fmt.Sprint("/v1/events/", newer)).Check(t, http.StatusOK, "newer")
}

func TestDelete_ResumptionKeepsLaterEvents(t *testing.T) {
	atBothVersions(t, func(t *testing.T, ts *apitest.Server) {
		appendMany(t, ts, event.MaxDeleted+1, func(int) string { return "user-1" })
		remove := func() apitest.Answer { return ts.Do("DELETE", "/v1/streams/user-1", "", "Idempotency-Key: k") }
		interrupt(t, ts, remove)
		newer := ts.Store.AddEvents(note("user-1", "newer"))
		remove().Check(t, http.StatusOK, `"events":1`)
		ts.Get(fmt.Sprint("/v1/events/", newer-2)).Check(t, http.StatusNotFound) // the last event before the first command
		ts.Get(fmt.Sprint("/v1/events/", newer)).Check(t, http.StatusOK, "newer")
	})
}

func TestDeletePrefix_ResumptionKeepsLaterEvents(t *testing.T) {
	atBothVersions(t, func(t *testing.T, ts *apitest.Server) {
		appendMany(t, ts, event.MaxDeletedStreams+2, func(i int) string { return fmt.Sprintf("acme.user-%04d", i) })
		remove := func() apitest.Answer { return ts.Do("DELETE", "/v1/streams?prefix=acme.", "", "Idempotency-Key: k") }
		interrupt(t, ts, remove)
		recreated, extended, created := "acme.user-0000", fmt.Sprintf("acme.user-%04d", event.MaxDeletedStreams), "acme.visitor-1"
		ts.Store.AddEvents(note(recreated, "newer"), note(extended, "newer"), note(created, "newer"))
		remove().Check(t, http.StatusOK, `"events":2`)
		for _, stream := range []string{recreated, extended, created} {
			ts.Get("/v1/streams/"+stream+"/events").Check(t, http.StatusOK, "newer")
		}
	})
}
