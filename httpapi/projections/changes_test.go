package projections_test

import (
	"net/http"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const changesPath = "/v1/projections/counts/changes"

func TestRowChanges(t *testing.T) {
	ts := apitest.ServeProjections(t)
	begin := ts.Get(changesPath)
	begin.Check(t, http.StatusOK, `{"compare":"beginning","checkpoint":"63@`+apitest.LogID+`","as_of":63,"generation":62}`)
	begin.CheckHeader(t, "Cairn-Position", "63", "Cairn-Log", apitest.LogID)
	ts.Get(changesPath+"?after=63@"+apitest.LogID).Check(t, http.StatusOK, `{"rows":[],"ended":[],"checkpoint":"63@`+apitest.LogID+`","as_of":63,"generation":62}`)
	ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "T"}, event.Event{Stream: "new", Type: "T"}, event.Event{Stream: "a-1", Type: "T"})
	ts.Get(changesPath+"?after=63@"+apitest.LogID).Check(t, http.StatusOK,
		`{"rows":[{"key":"a-1","state":{"n":14},"events":14,"position":66},{"key":"new","state":{"n":1},"events":1,"position":65}],"ended":[],"checkpoint":"66@`+apitest.LogID+`","as_of":66,"generation":62}`)
	ts.Get(changesPath+"?limit=1&after=63@"+apitest.LogID).Check(t, http.StatusOK, // empty, because a-1 is reported at its later change
		`{"rows":[],"ended":[],"more":true,"checkpoint":"64@`+apitest.LogID+`","as_of":66,"generation":62}`)
	ts.Get(changesPath+"?after=64").Check(t, http.StatusOK, `"position":66`, `"key":"new"`)
	ts.Get(changesPath+"?after=63&at_position=65").Check(t, http.StatusOK,
		`{"rows":[{"key":"a-1","state":{"n":13},"events":13,"position":64},{"key":"new","state":{"n":1},"events":1,"position":65}],"ended":[],"checkpoint":"65@`+apitest.LogID+`","as_of":65,"generation":62}`)
}

// If the changes since a checkpoint are unavailable, the response tells the client to resynchronize all rows.
func TestRowChanges_Compare(t *testing.T) {
	ts := apitest.ServeProjections(t)
	for _, after := range []string{"63@another", "64", "64@" + apitest.LogID} {
		ts.Get(changesPath+"?after="+after).Check(t, http.StatusOK, `{"compare":"history","checkpoint":"63@`)
	}
	ts.Do("PUT", "/v1/projections/counts", strings.Replace(apitest.Counting, "+ 1", "+ 2", 1), apitest.IsJSON).Check(t, http.StatusAccepted)
	ts.Get(changesPath+"?after=63").Check(t, http.StatusOK, `{"compare":"definition","checkpoint":"65@`)
	ts.Get(changesPath+"?after=65").Check(t, http.StatusOK, `{"rows":[],`)
	for query, want := range map[string]string{"after=x": "after: must be the checkpoint", "wait=2m": "wait: must be", "limit=0": "limit: must be", "at_position=3&wait=1s": "wait: cannot be combined with at_position"} {
		ts.Get(changesPath+"?"+query).Check(t, http.StatusBadRequest, want)
	}
	ts.Get("/v1/projections/none/changes").Check(t, http.StatusNotFound, "no such projection")
}

// A long poll returns as soon as a row changes or its wait expires.
func TestRowChanges_Wait(t *testing.T) {
	ts := apitest.ServeProjections(t)
	ts.Get(changesPath+"?wait=30ms&after=63").Check(t, http.StatusOK, `{"rows":[],"ended":[],"checkpoint":"63@`)
	got := make(chan apitest.Answer)
	go func() { got <- ts.Get(changesPath + "?wait=1m&after=63") }()
	ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "T"})
	a := <-got
	a.Check(t, http.StatusOK, `{"rows":[{"key":"a-1","state":{"n":13}`, `"checkpoint":"64@`)
}
