package appends

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/semaphore"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/memnode"
	"cairn/httpapi/request"
)

// A streaming append request remembers only a bounded number of appends that were neither accepted nor rejected.
func TestNDJSON_BoundsUndecidedLines(t *testing.T) {
	l := &lineAppends{link: event.KindAppend, newest: map[string]*pending{}}
	undecided := func(stream string) (after []*pending) {
		p := &pending{append: event.Append{Events: []event.Event{{Stream: stream}}}, done: make(chan struct{}), undone: true}
		l.order(p)
		close(p.done)
		return p.after
	}
	undecided("a")
	for i := range 10 * WindowLines {
		undecided(fmt.Sprint("b-", i%WindowLines))
	}
	if len(l.since) > 2*WindowLines || l.newest["c"] != nil || len(undecided("c")) > 0 {
		t.Errorf("%d lines are remembered, and one of another stream depends on them", len(l.since))
	}
	for i := range 10 * maxLost {
		undecided(fmt.Sprint("b-", i))
	}
	if len(l.newest) > 2*maxLost {
		t.Errorf("%d streams are remembered", len(l.newest))
	}
	if after := undecided("a"); len(after) == 0 || !after[0].undone {
		t.Error("a line may overtake one of its stream that was not decided")
	}
}

// A token is revoked while one append of an NDJSON request waits for an earlier one. The client can still read the responses, and
// none reports the waiting append as stored.
func TestLines_TokenRevokedWhileLineWaits(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	end()
	store, err := memnode.Open(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	n := request.NewNode(request.Options{Reads: store.Machine, Cluster: store, Logger: slog.New(slog.DiscardHandler)})
	defer n.Close()
	l := &lineAppends{s: &Service{Node: n}, budget: n.BudgetOf(0), ctx: ctx, bytes: semaphore.NewWeighted(1)}
	p := &pending{after: []*pending{{done: make(chan struct{})}}, done: make(chan struct{})}
	l.run(&lineGroup{lines: []*pending{p}}, p)
	if answer := string(p.appendAnswer(nil)); !strings.Contains(answer, api.CodeNotAttempted) {
		t.Errorf("got %s", answer)
	}
}
