package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// billing is a workflow that counts its charges. If its tag ends in "open", it then waits.
func billing(charges *atomic.Int32) process.Definition {
	return process.Definition{Name: "bill", Key: "order", Begins: "Placed", Hears: []string{"Paid"}, Run: func(p *process.Process) error {
		_, err := process.Do(p, "Charged", func(context.Context, *process.Step) (string, error) {
			charges.Add(1)
			return "receipt of " + p.Begun.Stream, nil
		})
		if err == nil && strings.HasSuffix(p.Begun.Tags[0], "open") {
			p.WaitFor(time.Hour, "Paid")
		}
		return err
	}}
}

// billedSource returns a node with two finished workflows and a waiting one.
func billedSource(t *testing.T) *processNode {
	n := newProcessNode(t)
	n.work(billing(new(atomic.Int32)))
	for range 20 { // the events get other positions in the destination
		n.add("other", "Noted")
	}
	n.add("acme.notes", "Noted")
	for _, id := range []string{"1", "2", "open"} {
		n.add("acme.order-"+id, "Placed", "order:acme."+id)
	}
	n.soon("read bill-acme.1", "bill.Ended")
	n.soon("read bill-acme.2", "bill.Ended")
	n.soon("read bill-acme.open", "bill.Waiting")
	return n
}

// awaitHandled waits until the group has acknowledged or parked all events, and returns the number of parked ones. It allows for
// the wake-up that follows the drop of a parked event. A node appends it up to half a second later, so it can end up waiting behind
// another parked event of the same workflow.
func (n *processNode) awaitHandled(group string) (parked int) {
	n.t.Helper()
	eventually.True(n.t, "the group has no work", func() bool {
		wakeups := strings.Count(n.says("export"), `"id":"dropped/`)
		g, err := n.client.Group(n.t.Context(), group)
		parked = g.Parked
		return err == nil && g.UnderWay+g.Delayed == 0 && g.Waiting <= min(wakeups, parked)
	})
	return parked
}

func TestImport_WorkflowHistories(t *testing.T) {
	t.Parallel()
	exported := billedSource(t).ok(t, "", "export", "--tenant", "acme.")
	file := writeFile(t, "acme.ndjson", exported)
	for _, input := range []string{file, "-"} {
		n := newProcessNode(t)
		var charges atomic.Int32
		n.work(billing(&charges))
		refuses := func(args ...string) {
			t.Helper()
			code, _, errs := n.run(t, exported, append([]string{"import"}, args...)...)
			if code != 1 || !strings.Contains(errs, "'cairn group pause bill'") || strings.Contains(errs, "already imported") {
				t.Errorf("import %q: got exit %d, %s, want 1 and the next step", args, code, errs)
			}
		}
		refuses(file, "--dry-run")
		refuses(input)
		refuses(input, "--continue-on-error")
		streams := n.says("streams")
		n.expectNo(streams, "acme.order")
		if input == file {
			n.expectNo(streams, "acme.")
		}

		n.says("group pause bill")
		_, notes := n.succeeds(t, exported, "import", input)
		n.expect(notes, "1 unfinished workflow,", "bill-acme.open")
		n.says("group resume bill")
		if parked := n.awaitHandled("bill"); parked != 1 {
			t.Errorf("%d events are parked, want only the start of the unfinished workflow", parked)
		}
		n.expect(n.says("group parked bill"), "acme.order-open", "its history was imported")
		n.says("workflow end bill order:acme.open")
		n.succeeds(t, exported, "import", input) // everything is in the log, so the group may be active
		if parked := n.awaitHandled("bill"); parked != 0 || charges.Load() != 0 {
			t.Errorf("got %d parked events and %d charges, want none", parked, charges.Load())
		}
	}

	_, notes := newTestNode(t).succeeds(t, "", "import", file, "--data", filepath.Join(t.TempDir(), "data"))
	if strings.Count(notes, "1 unfinished workflow,") != 1 {
		t.Errorf("import --data printed %q, want one warning", notes)
	}
}

func TestImport_WorkflowStartedByStep(t *testing.T) {
	t.Parallel()
	source := newProcessNode(t)
	startUnprefixed(source)
	n := newProcessNode(t)
	n.work(mailing)
	code, _, errs := n.run(t, source.ok(t, "", "export"), "import")
	if code != 1 || !strings.Contains(errs, "'cairn group pause mail'") || strings.Contains(errs, "pause bill") {
		t.Errorf("got exit %d, %s, want a refusal for mail only", code, errs)
	}
}

func TestImport_StartEventsWithoutHistories(t *testing.T) {
	t.Parallel()
	source := billedSource(t)
	source.append(event.Event{Stream: "acme.scan", Type: "Scanned", ID: "empty", ContentType: "image/png", Data: []byte{}})
	source.says("append acme.notes --type Noted --meta", `{"by":"Ann"}`)
	exported := source.ok(t, "", "export", "--prefix", "acme.")
	for _, input := range []string{writeFile(t, "acme.ndjson", exported), "-"} {
		n := newProcessNode(t)
		var charges atomic.Int32
		n.work(billing(&charges))
		n.succeeds(t, exported, "import", input)
		n.awaitHandled("bill")
		if got := charges.Load(); got != 3 {
			t.Errorf("%s: got %d charges, want 3", input, got)
		}
		sameEvents(t, applicationEvents(t, n.ok(t, "", "export", "--prefix", "acme.")), applicationEvents(t, exported), false)
	}

	n := newProcessNode(t)
	n.work(billing(new(atomic.Int32)))
	code, _, errs := n.run(t, exported+"{\"type\":\"Lost\"}\n", "import")
	if code != 1 || !strings.Contains(errs, "line 7: it has no stream") {
		t.Errorf("an invalid line after held ones: got exit %d, %s", code, errs)
	}
}

// A pipe that stays open is imported, also if an exported event may start a workflow.
func TestImport_EndlessPipeWithWorkflows(t *testing.T) {
	t.Parallel()
	const origin = `,"origin":"7@0192f0c1-7c1e-7000-8000-000000000001"`
	for flag, line := range map[string]string{
		"--encoding=utf-8":    `"type":"Placed"` + origin,
		"--continue-on-error": `"type":"Noted"` + origin,
		"--from-line=1":       `"type":"Placed"`,
	} {
		n := newProcessNode(t)
		n.work(billing(new(atomic.Int32)))
		in, pipe := io.Pipe()
		var importing sync.WaitGroup
		importing.Go(func() {
			if err := run(t.Context(), []string{"import", flag, "--node", n.url}, in, io.Discard, io.Discard); err != nil {
				t.Errorf("%s: %v", flag, err)
			}
		})
		fmt.Fprintf(pipe, `{"stream":"order-1","id":"a","tags":["order:1"],%s}`+"\n", line)
		n.soon("read order-1", "order:1")
		fmt.Fprintf(pipe, `{"stream":"order-2","id":"b","tags":["order:2"],%s}`+"\n", strings.Replace(line, "7@", "8@", 1))
		n.soon("read order-2", "order:2")
		pipe.Close()
		importing.Wait()
	}
}

// A history arrives after the import has stopped holding the pipe back, and a worker has repeated its step.
func TestImport_HistoryAfterHold(t *testing.T) {
	t.Parallel()
	exported := billedSource(t).ok(t, "", "export", "--tenant", "acme.")
	start := strings.Index(exported, `"acme.order-1"`)
	afterStart := start + strings.Index(exported[start:], "\n") + 1
	n := newProcessNode(t)
	var charges atomic.Int32
	n.work(billing(&charges))
	in, pipe := io.Pipe()
	refusal := make(chan error, 1)
	go func() {
		defer in.Close()
		refusal <- run(t.Context(), []string{"import", "--node", n.url}, in, io.Discard, io.Discard)
	}()
	fmt.Fprint(pipe, exported[:afterStart])
	n.soon("read bill-acme.1", "bill.Ended")
	fmt.Fprint(pipe, exported[afterStart:])
	pipe.Close()
	n.expect(fmt.Sprint(<-refusal), "may have run recorded steps again", "'cairn group pause bill' now")

	n.says("group pause bill")
	n.expect(n.says("read --category bill"), "bill-acme.1", "Charged")
	otherResult := strings.Replace(exported, "receipt of acme.order-1", "first receipt", 1)
	if code, out, errs := n.run(t, otherResult, "import", "--continue-on-error"); code != 1 || !strings.Contains(out, `"failed":1,`) {
		t.Errorf("with another result of the repeated step: got exit %d, %s, %s, want one failed line", code, out, errs)
	}
	n.succeeds(t, exported, "import")
}

func TestImport_TokenCannotSeeWorkflows(t *testing.T) {
	t.Parallel()
	source := billedSource(t)
	n := newProcessNode(t)
	if err := billing(nil).Define(t.Context(), n.client); err != nil {
		t.Fatal(err)
	}
	operator, err := n.cluster.Operator()
	if err != nil {
		t.Fatal(err)
	}
	admin := writeFile(t, "admin", operator.Token(time.Now()))
	var tokens []string
	for _, rights := range []string{"writer --append *", "team --append * --define team*"} {
		out, _ := n.succeeds(t, "", strings.Fields("token create --token-file "+admin+" "+rights)...)
		tokens = append(tokens, writeFile(t, "token", out))
	}
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err != nil {
		t.Fatal(err)
	}
	if o, err := n.ProposeSystem(t.Context(), required); err != nil || !o.OK() {
		t.Fatalf("require authentication: %+v, %v", o, err)
	}

	for _, token := range tokens {
		code, _, errs := n.run(t, source.ok(t, "", "export"), "import", "--token-file", token)
		if code != 1 || !strings.Contains(errs, "--workflows-paused or with a token that may read all streams") {
			t.Errorf("with histories: got exit %d, %s, want a refusal", code, errs)
		}
	}
	n.succeeds(t, source.ok(t, "", "export", "--prefix", "acme."), "import", "--token-file", tokens[0])

	n.succeeds(t, "", "group", "pause", billing(nil).Name, "--token-file", admin)
	n.succeeds(t, source.ok(t, "", "export"), "import", "--workflows-paused", "--token-file", tokens[0])
}
