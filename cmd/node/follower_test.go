package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"cairn/internal/testutil/eventually"
)

// follower is a subscription to one node's log, without reconnection.
type follower struct {
	t    *testing.T
	node *process
	at   atomic.Uint64         // position of its newest event
	end  atomic.Pointer[error] // why the subscription ended; nil while it runs
}

// follow subscribes to a node's log after the given position.
func (p *process) follow(after uint64) *follower {
	p.t.Helper()
	req, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, fmt.Sprintf("http://%s/v1/events?follow=true&after=%d", p.http, after), nil)
	must(p.t, err)
	resp, err := httpClient.Do(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		p.t.Fatalf("follow %s after %d: %+v, %v", p.name, after, resp, err)
	}
	f := &follower{t: p.t, node: p}
	f.at.Store(after)
	go func() {
		defer resp.Body.Close()
		err := f.read(bufio.NewReader(resp.Body))
		f.end.Store(&err)
	}()
	return f
}

// read consumes the subscription, and fails if a position is skipped.
func (f *follower) read(from *bufio.Reader) error {
	for {
		line, err := from.ReadBytes('\n')
		if err != nil {
			return err
		}
		var e record
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("%w in %s", err, line)
		}
		if bytes.Contains(line, []byte(`"problem":`)) {
			return fmt.Errorf("the node ended it: %s", line)
		}
		if e.Position == 0 {
			continue // a progress notice
		}
		if at := f.at.Load(); e.Position != at+1 {
			return fmt.Errorf("position %d came after %d", e.Position, at)
		}
		f.at.Store(e.Position)
	}
}

// await waits until the subscription has reached position.
func (f *follower) await(position uint64) {
	f.t.Helper()
	eventually.TrueOr(f.t, func() bool {
		if end := f.end.Load(); end != nil {
			f.t.Fatalf("who follows %s has ended at %d: %v", f.node.name, f.at.Load(), *end)
		}
		return f.at.Load() >= position
	}, func() string {
		return fmt.Sprintf("who follows %s is at %d, not at %d", f.node.name, f.at.Load(), position)
	})
}
