package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/final"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/traces"
	"cairn/jepsen-lite/workload"
	"cairn/proof"
)

const (
	eraseTime = 2 * time.Minute // timeout for removing erased data; an idle node retries after a minute
	maxTraces = 10              // places that are listed for a node
	oneByOne  = 20              // erased events that are read with every route
)

// awaitErased waits until no node has erased payloads any more.
func (e *trial) awaitErased(ctx context.Context, c *client.Client) error {
	if !e.runs(workload.Erasure, workload.Decisions) {
		return nil // an earlier release may not support erasure
	}
	ctx, cancel := e.others.patience(ctx, eraseTime)
	defer cancel()
	begun := time.Now()
	err := final.AwaitErased(ctx, c)
	if client.IsNotFound(err) && os.Getenv(builtOld) != "" {
		return nil // the nodes still run a release without erasure
	}
	if err == nil {
		e.logger.Info("no node has erased payloads any more", "waited", time.Since(begun).Round(time.Millisecond))
	}
	return err
}

// look searches one node's responses and files for event markers.
// A marker is a unique text that a workload puts in a payload (see workload.Text). Finding the marker of an erased event
// shows that a copy of its payload has survived.
type look struct {
	erased  map[string]*history.Event // by marker
	deleted map[string]string         // likewise, names of streams whose data must be gone
	found   history.Traces
}

// newLook finds the erased events in the log of the node, and the deleted streams whose wiping is permitted up to a position.
func newLook(events []history.Event, released uint64) (l *look, err error) {
	l = &look{erased: map[string]*history.Event{}, found: history.Traces{Kept: map[string]int{}}}
	for i := range events {
		if e := &events[i]; e.Erased && !history.IsLedger(e.Stream) { // ledgers contain no markers
			l.erased[workload.Text(e.ID)] = e
		}
	}
	r, err := final.ReadWipeable(events, released)
	l.deleted = r.Gone
	l.found.Gone = len(r.Gone)
	return l, err
}

// none reports whether there is nothing to search for.
func (l *look) none() bool { return len(l.erased)+len(l.deleted) == 0 }

// add appends a new location to places, up to maxTraces.
func add(places []string, place string) []string {
	if len(places) == maxTraces || slices.Contains(places, place) {
		return places
	}
	return append(places, place)
}

// through searches b for markers. kind and where describe its origin.
func (l *look) through(kind, where string, b []byte) {
	for {
		at := bytes.Index(b, []byte(workload.TextPrefix))
		if at < 0 {
			return
		}
		end := min(len(b), at+len(workload.Text("")))
		text := b[at:end]
		if e := l.erased[string(text)]; e != nil {
			l.found.Erased = add(l.found.Erased, fmt.Sprintf("the event at position %d, in %s", e.Position, where))
		} else if stream := l.deleted[string(text)]; stream != "" {
			l.found.Deleted = add(l.found.Deleted, fmt.Sprintf("%s, in %s", stream, where))
		} else {
			l.found.Kept[kind]++
		}
		b = b[at+len(workload.TextPrefix):]
	}
}

// files searches all files of a node that has stopped.
func (l *look) files(dir string) error {
	if l.none() {
		return nil
	}
	return traces.Files(dir, func(path string, b []byte) {
		kind := "files"
		if filepath.Ext(path) == ".sst" {
			kind = "tables"
		}
		l.through(kind, path, b)
	})
}

// answers searches the node's responses to a client with all permissions.
func (l *look) answers(ctx context.Context, n *lab.Node, projections []string) error {
	if l.none() || !n.Alive() {
		return nil // the history has that already
	}
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	const lines, batch = "accept=application/x-ndjson", "accept=application/cloudevents-batch%2Bjson"
	paths := []string{"/v1/events?" + lines, "/v1/events?raw=true&" + lines}
	single := 0
	for _, e := range l.erased {
		name := url.PathEscape(e.Stream)
		stream := "/v1/streams/" + name
		paths = append(paths, stream+"/events?limit=1000", stream+"/events?limit=1000&"+batch, stream+"/state", "/v1/projections/person-names/rows/"+name+"/history")
		for _, tag := range e.Tags {
			paths = append(paths, "/v1/projections/person-tags/rows/"+url.PathEscape(tag)+"/history")
		}
		single++
		if single <= oneByOne {
			paths = append(paths, fmt.Sprintf("/v1/events/%d", e.Position), fmt.Sprintf("%s/events/%d", stream, e.Version), stream+"/ids/"+url.PathEscape(e.ID))
			if err := l.proofs(ctx, n, e); err != nil {
				return err
			}
		}
	}
	for _, name := range projections {
		paths = append(paths, "/v1/projections/"+name, "/v1/projections/"+name+"/rows?limit=1000")
	}
	var files client.LogFiles // which backups and other nodes fetch
	if err := n.Endpoint().GetJSON(ctx, http.DefaultClient, "/v1/segments", &files); err != nil {
		return err
	}
	for _, s := range files.Segments {
		paths = append(paths, "/v1/segments/"+s.Name)
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		b, err := fetch(ctx, n, path)
		if err != nil {
			return err
		}
		l.through("answers", path, b)
	}
	return nil
}

// proofs searches the proofs of an event, which have its record in base64.
func (l *look) proofs(ctx context.Context, n *lab.Node, e *history.Event) error {
	path := fmt.Sprintf("/v1/events/%d/record", e.Position)
	var record client.Record
	if err := n.Endpoint().GetJSON(ctx, http.DefaultClient, path, &record); err != nil {
		return err
	}
	l.through("answers", path, record.Payload)
	path = fmt.Sprintf("/v1/receipts/%d", e.Position)
	b, err := fetch(ctx, n, path)
	if err != nil {
		return err
	}
	receipt, err := proof.ParseReceipt(b)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	l.through("answers", path, receipt.Record.Payload)
	return nil
}

// fetch returns the response of a node. It is empty if the document no longer exists because of an
// erasure.
func fetch(ctx context.Context, n *lab.Node, path string) ([]byte, error) {
	return n.Endpoint().Get(ctx, http.DefaultClient, path, http.StatusNotFound)
}
