package node_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/request"
	"cairn/server/node"
)

// recordedCalls lists one call for each way in which cluster version 13 records a key. In a path, @ stands for a prefix.
var recordedCalls = []struct {
	key, method, path, body string
	status, repeatStatus    int
}{
	{"changes", "PUT", "/v1/groups/@called", `{"match":{"category":"unused"}}`, http.StatusCreated, http.StatusOK}, // in the header of its event
	{"finds it done", "POST", "/v1/groups/@called/resume", `{}`, http.StatusOK, http.StatusOK},                     // in $calls
	{"takes steps", "POST", "/v1/groups/@called/seek", `{"position":1}`, http.StatusOK, http.StatusOK},             // in $calls, after its steps
	{"is rejected", "DELETE", "/v1/streams/@kept-1", "", http.StatusNotFound, http.StatusNotFound},                 // in $calls, with its error code
}

// version13InFixture stores the formats of cluster version 13 under names with a prefix: the keys of administrative calls, followed by
// changes that a repeat of those calls must not undo.
func version13InFixture(t *testing.T, n *node.Node, prefix string) {
	t.Helper()
	f := fixtureAPI{t, n}
	for _, call := range recordedCalls {
		path := strings.ReplaceAll(call.path, "@", prefix)
		if got := f.send(call.method, path, call.body, call.key); got.Code != call.status {
			t.Fatalf("%s %s: got %d %s, want %d", call.method, path, got.Code, got.Body, call.status)
		}
	}
	f.do("POST", "/v1/groups/"+prefix+"called/pause", `{}`)
	f.do("POST", "/v1/streams/"+prefix+"kept-1/events", `{"type":"kept"}`)
}

// wantVersion13 checks what version13InFixture has stored, if the fixture has it.
func wantVersion13(t *testing.T, n *node.Node, golden []byte) {
	t.Helper()
	if !bytes.Contains(golden, []byte(event.TypeCallConcluded)) {
		return
	}
	f := fixtureAPI{t, n}
	for _, prefix := range []string{"early_", "late_"} {
		for _, call := range recordedCalls {
			path := strings.ReplaceAll(call.path, "@", prefix)
			got := f.send(call.method, path, call.body, call.key)
			if got.Code != call.repeatStatus || got.Header().Get(request.HeaderRepeated) == "" {
				t.Errorf("%s %s: got %d %s, want a repeat with status %d", call.method, path, got.Code, got.Body, call.repeatStatus)
			}
		}
		for path, want := range map[string]string{"/v1/groups/@called": `"paused":true`, "/v1/streams/@kept-1/events": `"type":"kept"`} {
			path = strings.ReplaceAll(path, "@", prefix)
			if got := f.send("GET", path, "", "").Body.String(); !strings.Contains(got, want) {
				t.Errorf("GET %s = %s, want %s", path, got, want)
			}
		}
	}
}
