package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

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
	n := newProcessNode(t)
	n.goneAfter(func() {})
	stop := n.work(n.fulfil())
	n.place(1)
	stop()
	n.expect(n.says("erase --tag customer:1 --end-processes --dry-run"), "1 unfinished process will be ended without compensation")
	n.eraseFails(t, "--tag customer:1 --yes --wait", "are unfinished (1)")
	n.eraseFails(t, "--tag customer:1 --end-processes", "--yes")
	out := n.says("erase --tag customer:1 --end-processes --reason r --yes --wait")
	for _, want := range []string{"ended 1 process", "verified", "backups"} {
		n.expect(out, want)
	}
}

func TestErase_WaitFindsDataWrittenBack(t *testing.T) {
	for _, selection := range []string{"--tag customer:1", "--projection mail --row ann"} {
		n := newProcessNode(t)
		n.ok(t, "", "append", "user-1", "--type", "Registered", "--tag", "customer:1", "--data", `{"mail":"ann"}`)
		n.ok(t, `{"name":"mail","match":{"types":["Registered"]},"key":"event.data.mail"}`, "projection", "apply", "-f", "-")
		n.goneAfter(func() {
			if _, err := n.client.Append(t.Context(), "user-1", []event.Event{{Type: "Mailed", Data: []byte(`"ann"`)}}); err != nil {
				t.Error(err)
			}
		})
		n.eraseFails(t, selection+" --whole-streams --yes --wait", "still have data (1,")
	}
}

func TestErase_WaitGivesUp(t *testing.T) {
	locked := fakeErasure[:strings.Index(fakeErasure, `"archive"`)] + `"archive":{"place":"/b","gone":false,"kept_until":"2099-01-01T00:00:00Z"}}]}`
	for _, test := range []struct{ status, flags, want string }{
		{fakeErasure, "--timeout 500ms", "not verified within"},
		{locked, "", "in the archive until 2099"},
	} {
		n := newProcessNode(t)
		n.add("user-1", "Registered")
		n.Replace("GET /v1/erasures/{id}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, test.status) })
		n.eraseFails(t, "--stream user-1 --yes --wait "+test.flags, test.want)
	}
}

func TestErase_WaitRefusesOlderNode(t *testing.T) {
	n, asked := newErasures(t)
	n.eraseFails(t, "--tag x:1 --yes --wait", "upgrade all nodes")
	if *asked != "" {
		t.Errorf("erased %s", *asked)
	}
}
