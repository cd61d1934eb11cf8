package httpapi_test

import (
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// Accepts weak entity tags, which proxies produce, and lists of tags.
func TestETag_Append(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`).Check(t, 201)
	for _, c := range []struct {
		header string
		status int
	}{
		{`If-Match: "2"`, 412}, {`If-Match: W/"1"`, 201}, {`If-Match: "1", "2"`, 201}, {`If-Match: "1" , W/"3"`, 201}, {`If-Match: "1", "2"`, 412},
		{`If-Match: "9",,"4"`, 201}, {`If-Match: "5-gzip"`, 201}, {`If-Match: "5-br"`, 412}, {`If-Match: "6-other"`, 400},
	} {
		if a := ts.Post("/v1/streams/a/events", `{"type":"T"}`, c.header); a.Status != c.status {
			t.Errorf("%s: %d %s", c.header, a.Status, a.Body)
		}
	}
	ts.Post("/v1/streams/a/events", `{"type":"T"}`, `If-Match: "7"`, `If-Match: "6"`).Check(t, 201)
}

func TestETag_Head(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	for _, c := range []struct {
		header string
		status int
	}{
		{`If-None-Match: "6"`, 304}, {`If-None-Match: W/"6"`, 304}, {`If-None-Match: "5", "6"`, 304}, {`If-None-Match: *`, 304}, {`If-None-Match: "5"`, 200},
		{`If-Match: "6"`, 200}, {`If-Match: "5"`, 412}, {`If-Match: *`, 200}, {`If-Match: six`, 400},
	} {
		if a := ts.Do("HEAD", "/v1/streams/b", "", c.header); a.Status != c.status || c.status != 400 && a.Header.Get("ETag") != `"6"` {
			t.Errorf("%s: %d, %s", c.header, a.Status, a.Header.Get("ETag"))
		}
	}
}

// Every GET route supports HEAD, with the same headers and no body. HEAD on a subscription returns immediately.
func TestHead_MatchesGet(t *testing.T) {
	store := apitest.Filled(9)
	store.AddEvents(event.Event{Stream: "a", Type: "T"})
	ts := apitest.Serve(t, store)
	for _, path := range []string{"/v1/events", "/v1/events/3", "/v1/streams", "/v1/cluster", "/v1/openapi.json", "/v1/streams/none/events", "/v1/events?follow=true"} {
		get := apitest.Answer{Status: 200, Header: map[string][]string{"Content-Type": {"application/json"}}}
		if path != "/v1/events?follow=true" {
			get = ts.Get(path)
		}
		a := ts.Do("HEAD", path, "")
		if a.Status != get.Status || a.Body != "" || a.Header.Get("Content-Length") != get.Header.Get("Content-Length") {
			t.Errorf("HEAD %s: %d, %q, %v; GET %d, %v", path, a.Status, a.Body, a.Header, get.Status, get.Header)
		}
	}
	if a := ts.Do("DELETE", "/v1/events", ""); a.Header.Get("Allow") != "GET, HEAD" {
		t.Errorf("it allows %s", a.Header.Get("Allow"))
	}
}
