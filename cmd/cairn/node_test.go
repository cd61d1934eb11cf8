package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/memnode"
	"cairn/httpapi/memserver"
)

func run(ctx context.Context, args []string, in io.Reader, stdout, stderr io.Writer) error {
	return execute(ctx, new(cli.App), args, in, stdout, stderr)
}

// testNode is a node that commands run against: the real HTTP API over a log in memory.
type testNode struct {
	*memserver.Server
	url     string // the address that commands connect to
	cluster *twoMembers
}

func newTestNode(t *testing.T) *testNode {
	t.Helper()
	n := &testNode{}
	n.Server = memserver.New(t, func(o *httpapi.Options) {
		n.cluster = &twoMembers{Node: o.Cluster.(*memnode.Node), url: &n.url}
		o.Cluster = n.cluster
	})
	n.url = n.URL
	return n
}

// twoMembers is a cluster whose second node is dead.
type twoMembers struct {
	*memnode.Node
	url        *string
	leaderless atomic.Bool
}

func (c *twoMembers) Status(ctx context.Context) cluster.Status {
	s := c.Node.Status(ctx)
	s.Size, s.Term = 3, 3
	s.Members = []membership.Member{
		{ID: memnode.Server, HTTP: *c.url, Role: membership.RoleLeader, Alive: true, Applied: 12, Version: "v1"},
		{ID: "node-2~5f3a01bc", HTTP: *c.url, Role: membership.RoleVoter, Applied: 9, Lag: 3, Version: "v1"},
	}
	if c.leaderless.Load() {
		s.Leader = ""
	}
	return s
}

func (c *twoMembers) Remove(_ context.Context, id string) (string, error) {
	switch id {
	case "node-2":
		return "node-2~5f3a01bc", nil
	case memnode.ID: // as if the node had been removed before
		return "", wire.NotPossible("specify its server ID")
	case memnode.Server:
		return id, nil
	}
	return "", cluster.ErrUnknownMember
}

func (c *twoMembers) Resize(_ context.Context, size int) error {
	if size > 9 {
		return wire.NotPossible("a cluster has 1 to 9 voters")
	}
	return nil
}

// run executes a command line against the node. It returns the exit code and the output.
func (n *testNode) run(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return runAt(t, n.url, stdin, args...)
}

// runAt executes a command line against the node at url. In stderr, it replaces the address with NODE.
func runAt(t *testing.T, url, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out, errs bytes.Buffer
	err := run(ctx, append(args, "--node", url), strings.NewReader(stdin), &out, &errs)
	code = cli.Report(err, &errs)
	return code, out.String(), unusedNode.ReplaceAllString(strings.ReplaceAll(withoutStalls(errs.String()), url, "NODE"), "")
}

var stallNotice = regexp.MustCompile(`(?m)^cairn: no response yet from .* sent nothing for .*; trying for up to .*\n`)

var slowQueryNotice = regexp.MustCompile(`(?m)^([█░].* %  )?(cairn: a query is slow |updating the table |indexing the events |running the query).*\n`)

// withoutStalls removes the progress lines that a command prints when a busy machine delays its first request or its SQL query.
func withoutStalls(stderr string) string {
	return slowQueryNotice.ReplaceAllString(stallNotice.ReplaceAllString(stderr, ""), "")
}

// unusedNode is the note that offline commands print about the --node flag that runAt adds.
var unusedNode = regexp.MustCompile(`cairn: --node had no effect on .*\n`)

// ok runs a command that must succeed without output on stderr.
func (n *testNode) ok(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	code, out, errs := n.run(t, stdin, args...)
	if code != 0 || errs != "" {
		t.Fatalf("%q: exit %d, %s", args, code, errs)
	}
	return out
}

// append appends events whose ids were chosen by clients.
func (n *testNode) append(events ...event.Event) {
	for _, e := range events {
		e.IDChosen = true
		n.Add(e)
	}
}

// events returns all events except the log's creation event.
func (n *testNode) events() []event.Event { return n.All()[1:] }

// hang makes all mutating requests block without a response.
func (n *testNode) hang() {
	for _, method := range []string{"POST", "PUT", "DELETE"} {
		n.Replace(method+" /", func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // otherwise the server does not notice that the client has gone
			<-r.Context().Done()
		})
	}
}

// bodies records the bodies of the requests that match a pattern. The node responds as usual.
func (n *testNode) bodies(pattern string) *[]string {
	list := new([]string)
	n.Replace(pattern, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		*list = append(*list, string(body))
		r.Body = io.NopCloser(bytes.NewReader(body))
		n.API.ServeHTTP(w, r)
	})
	return list
}

// growOld makes the node return the cluster status in the format of the first release.
func (n *testNode) growOld() {
	n.Replace("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"log":%q,"leader":"node-1","term":3,"members":[{"id":"node-1","http":%q,"role":"leader","alive":true}]}`, memserver.LogID, n.url)
	})
}

// bornAs makes the node report that its log was created at this cluster version.
func (n *testNode) bornAs(version uint32) {
	n.Replace("GET /v1/streams/$log/events/1", func(w http.ResponseWriter, _ *http.Request) {
		e := n.All()[0]
		e.Data = fmt.Appendf(nil, `{"cluster_version":%d}`, version)
		_, _ = w.Write(event.AppendJSON(nil, &e))
	})
}

// fail responds with a problem document. members contains additional JSON fields.
func fail(w http.ResponseWriter, status int, code, detail, members string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type":"urn:cairn:error:%s","status":%d,"detail":%q%s}`, code, status, detail, members)
}
