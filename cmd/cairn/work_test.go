package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// lockedBuffer is a buffer that is safe for concurrent writers.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

// work runs a worker command and interrupts it once done returns true. The command must then exit successfully.
func (n *testNode) work(t *testing.T, done func() bool, args ...string) (stdout, stderr string) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var out, errs lockedBuffer
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, append([]string{"--node", n.url}, args...), strings.NewReader(""), &out, &errs)
	}()
	for !done() {
		select {
		case err := <-ended:
			t.Fatalf("%q: %v, %s", args, err, errs.b.String())
		case <-time.After(5 * time.Millisecond):
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Errorf("%q: %v", args, err)
	}
	return out.b.String(), errs.b.String()
}

// isDone returns a function that reports whether all events of the group mailer are done.
func (n *testNode) isDone(t *testing.T) func() bool {
	return func() bool {
		return strings.Contains(n.ok(t, "", "group", "show", "mailer", "-o", "text"), "0 in flight, 0 waiting, 0 parked")
	}
}

// The handler program receives each event with its delivery details, and its exit code determines the result.
func TestWork_Program(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	for _, id := range []string{"a", "b", "c"} {
		n.append(event.Event{Stream: "order-" + id, Type: "OrderPlaced", ID: id, Data: []byte(`{"to":"` + id + `"}`)})
	}
	n.ok(t, "", "group", "put", "mailer", "--category", "order", "--start", "beginning", "--lease", "24h")
	once := filepath.Join(t.TempDir(), "once")
	script := `read e; echo "$CAIRN_GROUP $CAIRN_KEY $CAIRN_ATTEMPT $((CAIRN_FENCE > 4)) ${#CAIRN_LOG_ID} $e"
		case "$e" in *'"b"'*) if ! test -e "$1"; then touch "$1"; echo busy >&2; exit 75; fi;; esac`
	out, errs := n.work(t, n.isDone(t), "work", "mailer", "--again-in", "1s", "--", "sh", "-c", script, "script", once)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	slices.Sort(lines)
	if len(lines) != 4 || !strings.HasPrefix(lines[0], `mailer order-a 1 1 36 {"position":2,"stream":"order-a",`) || lines[1] != lines[2] || !strings.Contains(lines[3], `"data":{"to":"c"}`) {
		t.Errorf("got %q", lines)
	}
	if !strings.Contains(errs, "(order-b), attempt 1: busy\n") {
		t.Errorf("got %s", errs)
	}
}

// After an interrupt, the running program is allowed to finish.
func TestWork_Interrupted(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.append(event.Event{Stream: "order-a", Type: "OrderPlaced", ID: "a"})
	n.ok(t, "", "group", "put", "mailer", "--category", "order", "--start", "beginning", "--lease", "24h")
	dir := t.TempDir()
	begun := func() bool { _, err := os.Stat(filepath.Join(dir, "begun")); return err == nil }
	out, errs := n.work(t, begun, "work", "mailer", "--", "sh", "-c", `cd "$1"; touch begun; sleep 0.2; echo finished`, "script", dir)
	if out != "finished\n" || errs != "" || !n.isDone(t)() {
		t.Errorf("got %s%s", out, errs)
	}
	// A program that takes too long is terminated, and its event is released.
	n.append(event.Event{Stream: "order-b", Type: "OrderPlaced", ID: "b"})
	if err := os.Remove(filepath.Join(dir, "begun")); err != nil {
		t.Fatal(err)
	}
	out, _ = n.work(t, begun, "work", "mailer", "--grace", "10ms", "--", "sh", "-c", `cd "$1"; touch begun; sleep 60; echo finished`, "script", dir)
	if show := n.ok(t, "", "group", "show", "mailer", "-o", "text"); out != "" || !strings.Contains(show, "0 in flight, 1 waiting") {
		t.Errorf("got %s%s", out, show)
	}
}

// A handler program can acknowledge its event with an append.
func TestWork_Settles(t *testing.T) {
	n := newTestNode(t)
	n.append(event.Event{Stream: "order-a", Type: "OrderPlaced", ID: "a"})
	n.ok(t, "", "group", "put", "mailer", "--category", "order", "--start", "beginning", "--lease", "24h")
	answer := []string{"append", "mail-a", "--type", "MailSent", "--settles"}
	if code, _, errs := n.run(t, "", answer...); code != cli.ExitUsage || !strings.Contains(errs, "CAIRN_GROUP") {
		t.Errorf("exit %d, %s", code, errs)
	}
	c, err := client.New(client.Config{Nodes: []string{n.url}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	leased, err := c.Lease(t.Context(), "mailer", client.LeaseOptions{})
	if err != nil || len(leased) != 1 {
		t.Fatalf("got %v, %v", leased, err)
	}
	t.Setenv("CAIRN_GROUP", "mailer")
	t.Setenv("CAIRN_POSITION", "2")
	t.Setenv("CAIRN_FENCE", fmt.Sprint(leased[0].Fence))
	t.Setenv("CAIRN_LOG_ID", "01a29996-0000-7000-8000-000000000000")
	if code, _, errs := n.run(t, "", answer...); code == 0 || !strings.Contains(errs, "log") || n.isDone(t)() {
		t.Errorf("the delivery is of another log: exit %d, %s", code, errs)
	}
	t.Setenv("CAIRN_LOG_ID", leased[0].Log)
	n.ok(t, "", answer...)
	if !n.isDone(t)() {
		t.Error("the event is not done")
	}
	if code, _, errs := n.run(t, "", answer...); code != cli.ExitConflict || !strings.Contains(errs, "settled") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// A result is accepted even if its token was paused during the job, which would otherwise run again.
func TestWork_SettlesWhilePaused(t *testing.T) {
	n := newTestNode(t)
	n.append(event.Event{Stream: "order-a", Type: "OrderPlaced"})
	n.ok(t, "", "group", "put", "mailer", "--category", "order", "--start", "beginning", "--lease", "24h")
	admin := operatorToken(t, n)
	c, err := client.New(client.Config{Nodes: []string{n.url}, Fixed: true, Token: admin})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	worker := strings.TrimSpace(n.ok(t, "", "token", "create", "worker", "--append", "mail-*", "--work", "mailer", "--token", admin))
	n.append(event.Event{Stream: event.StreamAccess, Type: event.TypeAuthRequired, Data: []byte("{}")})
	leased, err := c.Lease(t.Context(), "mailer", client.LeaseOptions{})
	if err != nil || len(leased) != 1 {
		t.Fatalf("got %v, %v, want one delivery", leased, err)
	}
	t.Setenv(cli.EnvGroup, "mailer")
	t.Setenv(cli.EnvPosition, fmt.Sprint(leased[0].Event.Position))
	t.Setenv(cli.EnvFence, fmt.Sprint(leased[0].Fence))
	t.Setenv(cli.EnvLog, leased[0].Log)
	n.ok(t, "", "token", "pause", "worker", "--token", admin)
	answer := []string{"append", "mail-a", "--type", "MailSent", "--token", worker}
	if code, _, errs := n.run(t, "", append(answer, "--timeout", "2s")...); code == 0 {
		t.Fatalf("an ordinary append of the paused token succeeded, want a failure: %s", errs)
	}
	n.ok(t, "", append(answer, "--settles")...)
}

func TestTimer_ListsRefused(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.append(event.Event{Stream: "hold-1", Type: "Held"})
	n.ok(t, "", "append", "hold-1", "--type", "Expired", "--at", "1ms", "--no-later-events", "--idempotency-key", "k")
	n.append(event.Event{Stream: "hold-1", Type: "Paid"})
	eventually.True(t, "the refusal to be listed", func() bool {
		if err := n.cluster.FireTimers(); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(n.ok(t, "", "timer", "list", "--refused"), "at version 2")
	})
	if got := n.ok(t, "", "timer", "list", "--unexpected"); strings.Contains(got, "k/0") {
		t.Errorf("unexpected refusals = %s, want none", got)
	}
}

func TestWork_Usage(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	for want, args := range map[string][]string{
		"after -- the program":       {"work", "mailer", "true"},
		"executable file not found":  {"work", "mailer", "--", "no-such-program"},
		"must be 1 or more":          {"work", "mailer", "--parallel", "0", "--", "true"},
		`there is no group "mailer"`: {"work", "mailer", "--", "true"},
	} {
		if code, _, errs := n.run(t, "", append([]string{"--node", n.url}, args...)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%q: exit %d, %s", args, code, errs)
		}
	}
}

// A result that can never be appended parks its event immediately. A retry would fail again, and could repeat side effects.
func TestWork_InvalidResults(t *testing.T) {
	n := newTestNode(t)
	n.ok(t, `{"schema":{"required":["to"]}}`, "schema", "put", "MailSent", "1", "-f", "-")
	for _, id := range []string{"a", "b", "c"} {
		n.append(event.Event{Stream: "order-" + id, Type: "OrderPlaced", ID: id, CorrelationID: "shop"})
	}
	n.ok(t, "", "group", "put", "mailer", "--category", "order", "--start", "beginning")
	c, err := client.New(client.Config{Nodes: []string{n.url}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, data := range []string{`{}`, `{"to":`, `{"to":"ann"}`} {
		leased, err := c.Lease(t.Context(), "mailer", client.LeaseOptions{})
		if err != nil || len(leased) != 1 {
			t.Fatalf("got %v, %v", leased, err)
		}
		d := leased[0]
		for name, value := range map[string]string{cli.EnvGroup: d.Group, cli.EnvPosition: fmt.Sprint(d.Event.Position), cli.EnvFence: fmt.Sprint(d.Fence), cli.EnvLog: d.Log,
			cli.EnvID: d.Event.ID, cli.EnvCorrelation: d.Event.CorrelationID} {
			t.Setenv(name, value)
		}
		code, _, errs := n.run(t, "", "append", "mail", "--type", "MailSent", "--settles", "--data", data)
		if (code == 0) != strings.Contains(data, "ann") || (code != 0) != strings.Contains(errs, "is parked") {
			t.Errorf("%s: exit %d, %s", data, code, errs)
		}
	}
	if parked := n.ok(t, "", "group", "parked", "mailer"); strings.Count(parked, "\n") != 2 || !strings.Contains(parked, `is not JSON`) {
		t.Errorf("parked are %s", parked)
	}
	if mail := n.ok(t, "", "read", "mail"); !strings.Contains(mail, `"causation_id":"c"`) || !strings.Contains(mail, `"correlation_id":"shop"`) {
		t.Errorf("the answer is %s", mail)
	}
}
