package e2e

import (
	"fmt"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// The guarantees are tested for all clients by clients/cases/session.json.

func withSession(cfg *client.Config) {
	cfg.SessionReads = true
	cfg.Fixed = true
}

func TestSession_UsesSharedConnection(t *testing.T) {
	f := newNode(t)
	c := newClient(t, withSession, f.URL)
	clienttest.ShareReads(t, c)
	written, err := c.Append(t.Context(), "a", []event.Event{{Type: "T"}})
	if err != nil {
		t.Fatal(err)
	}
	before := len(f.Requests(""))
	for i, o := range []client.ReadOptions{{}, {AtPosition: written.Last}} {
		f.Add(moved("b", "T", i))
		for _, err := range c.AllOfStream(t.Context(), "a", o) {
			if err != nil {
				t.Fatal(err)
			}
		}
		_, applied := f.Machine.Applied()
		if got, want := c.SessionToken(), fmt.Sprintf("%d@%s", applied, memserver.LogID); got != want {
			t.Errorf("token after read %d = %q, want %q", i, got, want)
		}
	}
	if err := c.ResumeSession(t.Context(), c.SessionToken()); err != nil {
		t.Fatal(err)
	}
	if got := f.Requests("")[before:]; len(got) > 0 {
		t.Errorf("separate requests = %q, want none", got)
	}
}

// The rejection of a pipelined append has no position.
func TestSession_RejectionInPipeline(t *testing.T) {
	f := newNode(t)
	c := newClient(t, withSession, f.URL)
	first := event.Append{
		Events:     []event.Event{{Stream: "a", Type: "T"}},
		Conditions: []event.Condition{{Kind: event.StreamMissing, Stream: "a"}},
	}
	lines := func(yield func(event.Append) bool) { yield(first) }
	for _, want := range []string{"2@" + memserver.LogID, "latest"} {
		for _, err := range c.AppendStream(t.Context(), lines, client.PipelineOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := c.SessionToken(); got != want {
			t.Errorf("token = %q, want %q", got, want)
		}
	}
}
