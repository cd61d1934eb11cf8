package nodetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/note"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/internal/testutil/eventually"
	"cairn/jepsen-lite/traces"
)

// Names is a projection with a row for each person.
const Names = `{"match":{"category":"person"},"key":"event.stream","when":{"Named":"{'name': event.data.name}"}}`

// GuardedNames is Names with a guard that the tests never violate. The guard makes the projection update synchronously
// in Apply.
const GuardedNames = `{"match":{"category":"person"},"key":"event.stream","when":{"Named":"{'name': event.data.name}"},
 "guards":{"Named":[{"rule":"event.data.name != ''","message":"a person has a name"}]}}`

// Name appends a tagged Named event containing secret to the stream of each given person.
func (w *Node) Name(secret string, tag string, people ...int) {
	w.T.Helper()
	for _, n := range people {
		a := &event.Append{Events: []event.Event{{
			Stream: fmt.Sprintf("person-%d", n), Type: "Named", ID: event.NewID(), IDChosen: true, Tags: []string{tag},
			Data: fmt.Appendf(nil, `{"name":"%s %d","more":"%0300d"}`, secret, n, 0), Meta: []byte(`{"by":"` + secret + `"}`),
		}}}
		eventually.True(w.T, "an append", func() bool {
			ctx, cancel := context.WithTimeout(w.T.Context(), 2*time.Second)
			defer cancel()
			out, err := w.Cluster().Propose(ctx, a)
			return err == nil && out.OK()
		})
	}
}

// Erase begins the erasure of the events with a tag.
func (w *Node) Erase(tag string) api.Erasure {
	w.T.Helper()
	var e api.Erasure
	eventually.True(w.T, "an erasure", func() bool {
		return w.Ask(w.T, "POST", "/v1/erasures", `{"tag":"`+tag+`","reason":"test"}`, &e) < 300
	})
	return e
}

// AwaitGone waits until all nodes report the erasure as complete, and verifies the signed statement.
func (w *Node) AwaitGone(id string, nodes int) {
	w.T.Helper()
	var e api.Erasure
	defer func() {
		if w.T.Failed() {
			w.T.Logf("%+v", e)
		}
	}()
	eventually.True(w.T, "the payloads to be gone", func() bool {
		e = api.Erasure{}
		return w.Ask(w.T, "GET", "/v1/erasures/"+id, "", &e) == 200 && e.Gone && len(e.Nodes) == nodes
	})
	verifier, err := note.NewVerifier(w.key())
	if err != nil {
		w.T.Fatal(err)
	}
	for _, n := range e.Nodes {
		if n.Archive != nil { // the signed statement has an extra line for each archived log
			nodes += 1 + len(n.Archive.EarlierLogs())
		}
	}

	statement, err := note.Open([]byte(e.Statement), note.VerifierList(verifier))
	if err != nil || strings.Count(statement.Text, ": no file has the payloads\n") != nodes {
		w.T.Errorf("the statement %q: %v", e.Statement, err)
	}
}

// key returns the key with which the node signs for its log.
func (w *Node) key() string {
	w.T.Helper()
	var all api.Keys
	eventually.True(w.T, "the keys", func() bool { return w.Ask(w.T, "GET", "/v1/keys", "", &all) == 200 })
	at := slices.IndexFunc(all.Keys, func(k api.NodeKey) bool { return k.Server == w.Server() })
	if at < 0 {
		w.T.Fatalf("the node lacks its own key: %+v", all)
	}
	return all.Keys[at].Key
}

// Delete deletes the given streams in one deletion.
func (w *Node) Delete(streams ...string) {
	w.T.Helper()
	var targets []removal.DeleteTarget
	for _, stream := range streams {
		targets = append(targets, removal.DeleteTarget{Stream: stream})
	}

	eventually.True(w.T, "a deletion", func() bool {
		ctx, cancel := context.WithTimeout(w.T.Context(), 2*time.Second)
		defer cancel()
		p, err := removal.PlanDeletion(ctx, w.Machine(), targets...)
		if err != nil {
			return false
		}
		commands, err := p.Commands(event.History{Log: w.Machine().LogID()}, "test", "")
		if err != nil {
			return false
		}
		for _, c := range commands {
			out, err := w.Cluster().ProposeSystem(ctx, c)
			if err != nil || !out.OK() {
				return false
			}
		}
		return true
	})
}

// AwaitRemoved waits until the payloads of all deleted events are gone from the node's files.
func (w *Node) AwaitRemoved() {
	w.T.Helper()
	eventually.True(w.T, "the payloads of deleted events to be gone from "+w.Options.ID, func() bool {
		_, applied := w.Machine().Applied()
		left, err := removal.FindPermitCandidates(w.T.Context(), w.Machine(), 0, applied, time.Hour)
		through, _ := w.Machine().Storage().WipeTarget()
		return err == nil && len(left.Positions) == 0 && len(left.BlockedByProjection) == 0 && through > 0 && w.Machine().Storage().WipedPosition() >= through
	})
}

// ExpectRows checks that the test projections have a row for the stream left and none for the deleted streams.
func (w *Node) ExpectRows(left string, deleted ...string) {
	w.T.Helper()
	_, position := w.Machine().Applied()
	for _, name := range []string{"names", "guarded"} {
		s, err := rows.NewReader(w.Machine()).Row(w.T.Context(), name, left, rows.Moment{}, position)
		if err != nil || !strings.Contains(string(s.Row.State), "Publica") {
			w.T.Errorf("%s of %s: %s, %v", name, w.Options.ID, s.Row.State, err)
		}
		for _, stream := range deleted {
			if s, err := rows.NewReader(w.Machine()).Row(w.T.Context(), name, stream, rows.Moment{}, position); err == nil {
				w.T.Errorf("%s of %s still has a row: %s", name, w.Options.ID, s.Row.State)
			}
		}
	}
}

// ExpectNowhere fails the test if any file under dir contains secret. It tolerates files that are deleted concurrently.
func ExpectNowhere(t *testing.T, dir, secret string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var b []byte
			b, err = ReadUnpacked(path)
			at := bytes.Index(b, []byte(secret))
			if at >= 0 {
				t.Errorf("%s has %q at %d", path, secret, at)
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// ExpectNoTrace fails the test if a stopped node's files contain secret, even in compressed form.
func ExpectNoTrace(t *testing.T, dir, secret string) {
	t.Helper()
	err := traces.Files(dir, func(path string, b []byte) {
		if bytes.Contains(b, []byte(secret)) {
			t.Errorf("%s has %q", path, secret)
		}
	})
	if err != nil {
		t.Error(err)
	}
}
