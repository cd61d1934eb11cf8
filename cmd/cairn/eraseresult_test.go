package main

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/event"
)

// goneAfter makes erasures complete at the second status request, and calls meanwhile during the first.
func (n *processNode) goneAfter(meanwhile func()) {
	var asked atomic.Bool
	n.Replace("GET /v1/erasures/{id}", func(w http.ResponseWriter, _ *http.Request) {
		gone := asked.Swap(true)
		if !gone {
			meanwhile()
		}
		fmt.Fprint(w, strings.Replace(fakeErasure, `"gone":false`, fmt.Sprint(`"gone":`, gone), 1))
	})
}

func (n *testNode) eraseFails(t *testing.T, flags, want string) {
	t.Helper()
	if code, _, errs := n.run(t, "", strings.Fields("erase --reason r "+flags)...); code != 1 || !strings.Contains(errs, want) {
		t.Errorf("%s: got exit %d and %q, want 1 and %q", flags, code, errs, want)
	}
}

func TestErase_WaitForProcesses(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.goneAfter(func() {})
	stop := n.work(n.fulfil())
	n.place(1)
	stop()
	n.expect(n.says("erase --tag customer:1 --end-processes --dry-run"), "1 unfinished workflow will be ended without compensation")
	n.eraseFails(t, "--tag customer:1 --yes --wait", "are unfinished (1)")
	n.eraseFails(t, "--tag customer:1 --end-processes", "--yes")
	out := n.says("erase --tag customer:1 --end-processes --reason r --yes --wait")
	for _, want := range []string{"ended 1 workflow", "verified", "backups"} {
		n.expect(out, want)
	}
}

func TestErase_WaitFindsDataWrittenBack(t *testing.T) {
	t.Parallel()
	for _, selection := range []string{"--tag customer:1", "--projection mail --row bo"} {
		n := newProcessNode(t)
		n.ok(t, "", "append", "user-1", "--type", "Registered", "--tag", "customer:1", "--data", `{"mail":"bo"}`)
		n.ok(t, `{"name":"mail","match":{"types":["Registered"]},"key":"event.data.mail"}`, "projection", "apply", "-f", "-")
		n.goneAfter(func() {
			if _, err := n.client.Append(t.Context(), "user-1", []event.Event{{Type: "Mailed", Data: []byte(`"bo"`)}}); err != nil {
				t.Error(err)
			}
		})
		n.eraseFails(t, selection+" --whole-streams --yes --wait", "still have data (1,")
	}
}

func TestErase_WaitGivesUp(t *testing.T) {
	t.Parallel()
	locked := fakeErasure[:strings.Index(fakeErasure, `"archive"`)] + `"archive":{"place":"/b","gone":false,"kept_until":"2099-01-01T00:00:00Z"}}]}`
	serve := func(status string) *processNode {
		n := newProcessNode(t)
		n.add("user-1", "Registered")
		n.Replace("GET /v1/erasures/{id}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, status) })
		return n
	}
	serve(locked).eraseFails(t, "--stream user-1 --yes --wait", "in the archive until 2099")

}

func TestErase_WaitByRow(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.goneAfter(func() {})
	stop := n.work(n.fulfil())
	n.place(1)
	stop()
	n.ok(t, `{"name":"mail","match":{"types":["OrderPlaced"]},"key":"'ann'"}`, "projection", "apply", "-f", "-")
	const row = "--projection mail --row ann --yes --wait"
	n.eraseFails(t, row, "nothing was erased: these events started 1 unfinished workflow")
	n.expect(n.says("erase --reason r --end-processes "+row), "ended 1 workflow")
	n.eraseFails(t, row, "pass the positions")
	n.eraseFails(t, row, "erasures with this reason")
}

func TestErase_WaitQualifiesResult(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.goneAfter(func() {})
	n.ok(t, "", "append", "user-1", "--type", "Registered", "--tag", "customer:1", "--data", "1")
	n.ok(t, "", "append", "user-1", "--type", "Moved", "--data", "2")
	n.expect(n.says("erase --tag customer:1 --reason r --yes --wait"), "verified for the selection only")
	n.expect(n.says("erase --stream user-1 --reason r --yes --wait"), "verified: ")
}

func TestErase_WaitCannotVerify(t *testing.T) {
	t.Parallel()
	none := &client.StartedProcesses{}
	for name, test := range map[string]struct {
		plan    string
		erasure client.Erasure
	}{
		"older node plans":  {`{}`, client.Erasure{ID: "e", Started: none}},
		"older node erased": {`{"started":{"count":0}}`, client.Erasure{ID: "e"}},
		"truncated streams": {`{"started":{"count":0}}`, client.Erasure{ID: "e", Started: none, Whole: make([]string, 1000)}},
	} {
		n := newProcessNode(t)
		n.goneAfter(func() {})
		n.Replace("POST /v1/erasures", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, test.plan) })
		_, err := n.client.AwaitErasure(t.Context(), client.ErasureRequest{Projection: "mail", Row: "ann"}, test.erasure)
		if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "has committed") {
			t.Errorf("%s: got %v, want a committed but unverified erasure", name, err)
		}
	}
}

func TestErase_WaitRejectsOlderNode(t *testing.T) {
	t.Parallel()
	n, asked := newErasures(t)
	n.eraseFails(t, "--tag x:1 --yes --wait", "upgrade all nodes")
	if *asked != "" {
		t.Errorf("erased %s", *asked)
	}
}

func TestErase_StatusNamesArchiveAndOtherPhases(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.Replace("GET /v1/erasures/{id}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"id":"e","nodes":[{"node":"a","gone":true,"phase":"archive","waiting":"an upload"},{"node":"b","phase":"repair","failure":"corrupt"}]}`)
	})
	out := n.says("erase --status e")
	n.expect(out, "phase archive: an upload")
	n.expect(out, "phase repair: removal keeps failing: corrupt")
}
