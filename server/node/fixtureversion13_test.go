package node_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/request"
	"cairn/server/node"
	"cairn/server/node/nodetest"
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

// plannedInFixture is the position up to which the release of consentInFixture was planned.
const plannedInFixture = 7

// consentInFixture releases a projection under an edition, changes it with consent, and redefines it without the edition.
func consentInFixture(t *testing.T, n *node.Node, prefix string) {
	t.Helper()
	f := fixtureAPI{t, n}
	name := prefix + "purses"
	rules := func(step string) string {
		return fmt.Sprintf(`"match":{"category":"%spurse"},"init":{"sum":0},"guards":{"*":[{"rule":"state.sum >= 0"}]},
			"when":{"*":"{'sum': state.sum + %s}"}`, prefix, step)
	}
	steps := func(step string) string {
		return fmt.Sprintf(`"steps":[{"kind":"projection","name":%q,"definition":{"edition":2027,%s}}]`, name, rules(step))
	}

	f.do("POST", "/v1/releases", `{"edition":2027,`+steps("1")+`}`)
	f.do("POST", "/v1/streams/"+prefix+"purse-1/events", `{"type":"filled"}`)
	f.do("POST", "/v1/releases", fmt.Sprintf(`{"edition":2027,"accept":[%q],"planned":%d,%s}`, name, plannedInFixture, steps("2")))
	f.do("PUT", "/v1/projections/"+name, "{"+rules("1 + 1")+"}") // identical rules would have no effect
	if live, _ := n.Machine().Catalog().Find(name); live.Definition().Edition != 0 {
		t.Fatalf("%s still has an edition, want the redefinition without one", name)
	}
}

// wantConsent checks what consentInFixture has stored, if the fixture has it.
func wantConsent(t *testing.T, n *node.Node, golden []byte) {
	t.Helper()
	if !bytes.Contains(golden, []byte("late_purses")) {
		return
	}
	for _, name := range []string{"early_purses", "late_purses"} {
		var p api.Projection
		if status := nodetest.Ask(t, n, "GET", "/v1/projections/"+name, "", &p); !p.UnderEdition {
			t.Errorf("projection %s: got status %d and %+v, want it to remain under its earlier edition", name, status, p)
		}
	}

	planned := 0
	for line := range bytes.Lines(golden) {
		if !bytes.Contains(line, []byte(`"type":"`+event.TypeReleaseStaged+`"`)) {
			continue
		}
		var e struct{ Data event.ReleaseStaged }
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		if e.Data.Planned == plannedInFixture {
			planned++
		}
	}
	if planned != 2 {
		t.Errorf("%d releases were planned up to position %d, want 2", planned, plannedInFixture)
	}
}
