package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cairn/client"
	"cairn/cmd/cairn/cli"
)

const olderNodeHint = "; node b runs 0.8.0 and this CLI is %s, so the command may need newer nodes\n"

// withMember makes the status list a member b with the given release.
func (n *testNode) withMember(release string, alive bool) {
	n.Replace("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"cluster_version":10,"members":[{"id":"b","version":%q,"alive":%t}]}`, release, alive)
	})
}

func TestOlderNode_InvalidRequest(t *testing.T) {
	t.Parallel()
	hint := fmt.Sprintf(olderNodeHint, version)
	tests := []struct {
		release    string
		alive      bool
		code, want string
	}{
		{"0.8.0", true, client.CodeInvalidRequest, hint},
		{"0.8.0", true, client.CodeBadDefinition, hint},
		{"0.8.0", true, client.CodeMethodNotAllowed, hint},
		{"0.8.0", true, client.CodeForbidden, "\n"},
		{"0.8.0", false, client.CodeInvalidRequest, "\n"},
		{version + "+0a1b2c3d", true, client.CodeInvalidRequest, "\n"},
		{"0.100.0", true, client.CodeInvalidRequest, "\n"},
		{"v0.0.0-test", true, client.CodeInvalidRequest, "\n"},
		{"", true, client.CodeInvalidRequest, "\n"},
	}
	for _, test := range tests {
		n := newTestNode(t)
		n.withMember(test.release, test.alive)
		n.Replace("PUT /", func(w http.ResponseWriter, _ *http.Request) { fail(w, http.StatusBadRequest, test.code, "details", "") })
		code, out, errs := n.run(t, "", "cluster", "size", "3", "-o", "json")
		if want := "cairn: size: details" + test.want; code != cli.ExitError || out != "" || errs != want {
			t.Errorf("%q, alive %t, %s: got exit %d, %q and %q, want exit 1 and only %q", test.release, test.alive, test.code, code, out, errs, want)
		}
	}
}

// A node rejects a definition either in its own trial, or in the simulation of the release.
func TestOlderNode_Apply(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	putFiles(t, dir, "projections/p.yaml", `{name: p, match: {category: till}, init: {n: 0}, when: {Paid: "{'n': state.n + 1}"}}`)
	for route, reject := range map[string]http.HandlerFunc{
		"POST /v1/projections/try": func(w http.ResponseWriter, _ *http.Request) {
			fail(w, http.StatusBadRequest, client.CodeBadDefinition, "details", "")
		},
		"POST /v1/releases/try": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"steps":[{"refusal":"details"}]}`)
		},
	} {
		n := newTestNode(t)
		n.withMember("0.8.0", true)
		n.Replace(route, reject)
		code, out, errs := n.run(t, "", "apply", "-f", dir, "--yes", "-o", "json")
		if want := ": details" + fmt.Sprintf(olderNodeHint, version); code != cli.ExitError || !strings.HasSuffix(errs, want) {
			t.Errorf("%s: got exit %d and %q, want exit 1 and the suffix %q", route, code, errs, want)
		}
		if want := `"reason":"details"`; !strings.Contains(out, want) {
			t.Errorf("%s: got the plan %s, want it to contain %s", route, out, want)
		}
	}
}

// A missing route may belong to a later release, but a missing resource does not.
func TestOlderNode_MissingRoute(t *testing.T) {
	t.Parallel()
	for detail, want := range map[string]string{
		"there is no route /v1/timers/t": fmt.Sprintf(olderNodeHint, version),
		"there is no such timer":         "\n",
	} {
		n := newTestNode(t)
		n.withMember("0.8.0", true)
		n.Replace("GET /v1/timers/", func(w http.ResponseWriter, _ *http.Request) {
			fail(w, http.StatusNotFound, client.CodeNotFound, detail, "")
		})
		if _, _, errs := n.run(t, "", "timer", "show", "t"); errs != "cairn: "+detail+want {
			t.Errorf("error = %q, want %q", errs, "cairn: "+detail+want)
		}
	}
}
