package main

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/memnode"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/testnode"
)

// reportedCluster is a fake cluster that reports a preset list of members.
type reportedCluster struct {
	*memnode.Node
	members []membership.Member
}

func (c *reportedCluster) Status(ctx context.Context) cluster.Status {
	s := c.Node.Status(ctx)
	s.Members = c.members
	return s
}

// unzipped returns the files of a report, with the profiles unpacked.
func unzipped(t *testing.T, file string) map[string]string {
	t.Helper()
	r, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	files := map[string]string{}
	for _, f := range r.File {
		var in io.Reader
		if in, err = f.Open(); err == nil && path.Ext(f.Name) == ".pprof" {
			in, err = gzip.NewReader(in)
		}
		var b bytes.Buffer
		if err == nil {
			_, err = b.ReadFrom(in)
		}
		if err != nil {
			t.Fatalf("%s: %v", f.Name, err)
		}
		files[f.Name] = b.String()
	}
	return files
}

// All private test data contains the word MARKED, which must not appear in the diagnostic report.
func TestClusterReport(t *testing.T) {
	// This test is not parallel, because the heap profile covers the whole process. With the allocations of the parallel
	// tests, writing it can take longer than the command waits.
	nodes := &reportedCluster{}
	s := memserver.New(t, func(o *httpapi.Options) {
		nodes.Node, o.Cluster = o.Cluster.(*memnode.Node), nodes
		o.Settings = map[string]string{"archive": "s3://MARKED:MARKED/MARKED@backups/orders?key=MARKED", "expect": "3"}
		o.Metrics = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "cairn_leader 1") })
	})
	s.Add(event.Event{Stream: "MARKED-1", Type: "Said", Data: []byte(`"MARKED"`)})
	nodes.members = []membership.Member{
		{ID: memnode.Server, HTTP: s.URL, Role: membership.RoleLeader, Alive: true, Archive: &membership.Archive{
			Failure: "the store doesn't know the key MARKED", Notice: "look at s3://MARKED@backups",
		}},
		{ID: "down~1", HTTP: "http://" + testnode.FreeAddress(t), Role: membership.RoleVoter},
		{ID: "proxied~1", HTTP: s.URL, Role: membership.RoleNonVoter, Standby: true},
	}
	file := filepath.Join(t.TempDir(), "report.zip")
	code, out, errs := runAt(t, s.URL, "", "cluster", "report", file, "--seconds", "0", "-o", "text")
	if code != 0 {
		t.Fatalf("exit %d, %s", code, errs)
	}
	files := unzipped(t, file)
	for name, want := range map[string]string{
		"README.txt": "\n  down: ", "status.json": `"id": "down"`, "node-1/status.json": "omitted", "node-1/metrics.txt": "cairn_leader 1",
		"node-1/settings.json": `{"archive":"s3://REMOVED@backups/orders?REMOVED","expect":"3"}`,
		"node-1/stacks.txt":    "TestClusterReport", "node-1/heap.pprof": "inuse_space",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s lacks %q: %.500s", name, want, files[name])
		}
	}
	if len(files) != 7 || !strings.Contains(out, "proxied, metrics.txt: node-1 responded at its address") {
		t.Errorf("%d files, and it says %s", len(files), out)
	}
	files["the output"] = out
	for name, body := range files {
		if strings.Contains(body, "MARKED") {
			t.Errorf("%s has a secret: %.500s", name, body)
		}
	}
	if code, _, _ := runAt(t, s.URL, "", "cluster", "report", file); code == 0 || len(unzipped(t, file)) != 7 {
		t.Errorf("a second report has overwritten the first: exit %d", code)
	}
}

// Through a port-forward, the advertised address is unreachable.
func TestClusterReport_ForwardedPortToStdout(t *testing.T) {
	nodes := &reportedCluster{members: []membership.Member{
		{ID: memnode.Server, HTTP: "http://" + testnode.FreeAddress(t), Role: membership.RoleLeader, Alive: true},
	}}
	s := memserver.New(t, func(o *httpapi.Options) { nodes.Node, o.Cluster = o.Cluster.(*memnode.Node), nodes })
	code, out, errs := runAt(t, s.URL, "", "cluster", "report", "-", "--seconds", "0")
	r, err := zip.NewReader(strings.NewReader(out), int64(len(out)))
	if code != 0 || err != nil {
		t.Fatalf("got exit code %d and %v, want a zip file: %s", code, err, errs)
	}
	if _, err := r.Open("node-1/stacks.txt"); err != nil {
		t.Errorf("got %v, want the files of the node that responded: %s", err, errs)
	}
}
