package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Several agents share a budget, and one has crashed after its claim. Each affordable task is charged and completed once.
func TestTaskboard(t *testing.T) {
	node := testnode.Start(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	do := func(args ...string) (string, error) {
		var out bytes.Buffer
		err := run(ctx, append([]string{"-node", node, "-pace", "10ms"}, args...), &out)
		return out.String(), err
	}
	for _, tenant := range []string{"acme", "acme2"} {
		must(do("-tenant", tenant, "setup"))
		must(do("-tenant", tenant, "fund", "100"))
		for i := range 20 {
			must(do("-tenant", tenant, "add", fmt.Sprint(i), "8", fmt.Sprint("Übersetze ", i)))
		}
	}
	for _, wrong := range []string{"add 7 1 again", "rest", "fund -1", "-tenant a.b list"} {
		if _, err := do(strings.Fields(wrong)...); err == nil {
			t.Errorf("%s: got no error, want one", wrong)
		}
	}
	c := must(client.New(client.Config{Nodes: []string{node}}))
	defer c.Close()
	b := must(newBoard(c, "acme"))
	lost := must(c.Lease(ctx, b.group, client.LeaseOptions{Worker: "zed"}))
	must(b.claim(ctx, lost[0].Event.Stream, "zed"))
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	for i := range 5 {
		working.Go(func() {
			if _, err := do("work", fmt.Sprint("agent-", i)); !errors.Is(err, context.Canceled) {
				t.Errorf("agent %d: got %v, want a cancellation", i, err)
			}
		})
	}
	ofType := func(typ string) []event.Event {
		return must(c.Query(ctx, event.Query{Items: []event.QueryItem{{Types: []string{typ}}}}, client.ReadOptions{})).Events
	}
	eventually.True(t, "all tasks are handled", func() bool { return must(c.Group(ctx, b.group)).First == 0 })
	must(do("refund", "zed"))
	must(do("refund", "zed"))
	for typ, want := range map[string]int{"TaskClaimed": 12, "TaskCompleted": 12, "TaskDeclined": 8, "CostRefunded": 1} {
		if got := len(ofType(typ)); got != want {
			t.Fatalf("got %d %s events, want %d", got, typ, want)
		}
	}
	why := must(c.EventDecision(ctx, ofType("TaskDeclined")[0].Position, client.DecisionOptions{}))
	if got := len(why.Events); got != 14 {
		t.Errorf("a task was declined on %d events, want 14: the task, the funding and 12 claims", got)
	}
	if got := must(do("list", "übersetze")); !strings.HasSuffix(got, "15 of 20\n") {
		t.Errorf("got %s, want 15 of 20", got)
	}
	checkLivePage(t, b, node)
}

// The task changes while its agent thinks.
func TestTaskboard_SlowAgent(t *testing.T) {
	ctx := t.Context()
	c := must(client.New(client.Config{Nodes: []string{testnode.Start(t)}}))
	defer c.Close()
	b := must(newBoard(c, "acme"))
	if err := errors.Join(b.setUp(ctx), b.fund(ctx, 10)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		id, want  string
		meanwhile func() error
	}{
		{"1", "TaskCompleted", func() error { return b.refund(ctx, "ann") }},
		{"2", "TaskWithdrawn", func() error { return b.withdraw(ctx, "2") }},
	} {
		if err := b.add(ctx, test.id, 1, "Think"); err != nil {
			t.Fatal(err)
		}
		var leased []*client.Delivery
		eventually.True(t, "the task is delivered", func() bool {
			leased = must(c.Lease(ctx, b.group, client.LeaseOptions{Worker: "ann"}))
			return len(leased) > 0
		})
		d := leased[0]
		must(b.claim(ctx, d.Event.Stream, "ann"))
		if err := b.complete(ctx, d, "ann", test.meanwhile); err != nil {
			t.Fatal(err)
		}
		if got := must(c.ReadStream(ctx, d.Event.Stream, client.ReadOptions{Descending: true})).Events[0].Type; got != test.want {
			t.Errorf("the task ends with %s, want %s", got, test.want)
		}
	}
}

func checkLivePage(t *testing.T, b board, node string) {
	server := httptest.NewServer(routes(b.c, node))
	defer server.Close()
	response := must(http.Get(server.URL + "/tasks?tenant=acme&search=REVIEW"))
	defer response.Body.Close()
	lines := bufio.NewReader(response.Body)
	if got, want := must(lines.ReadString('\n')), "data: {\"total\":0}\n"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	if err := b.add(t.Context(), "new", 1, "Review it"); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the page shows the new task", func() bool { return strings.Contains(must(lines.ReadString('\n')), `"total":1`) })
}
