package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// waitNotice calls act when a command reports that it waits for workers.
type waitNotice struct {
	bytes.Buffer
	act func()
}

func (w *waitNotice) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("for workers to finish")) {
		w.act()
	}
	return w.Buffer.Write(p)
}

func TestOffboard_OpenLease(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	definition := client.GroupDefinition{Match: []byte(`{"types":["Ordered"]}`), Start: "beginning", Lease: "1h"}
	if _, err := n.client.DefineGroup(t.Context(), "mailer", definition); err != nil {
		t.Fatal(err)
	}
	for _, tenant := range []string{"globex", "acme"} {
		n.says("append "+tenant+".order-1 --type Ordered --data", `{"to":"ann"}`)
	}
	leased, err := n.client.Lease(t.Context(), "mailer", client.LeaseOptions{Max: 2})
	if err != nil || len(leased) != 2 {
		t.Fatalf("leased %d events, %v, want 2", len(leased), err)
	}

	// A tenant whose event is not leased does not wait.
	n.says("append idle.order-1 --type Ordered --data", `{"to":"bob"}`)
	n.expectNo(n.says("offboard idle. --reason r --yes"), "for workers to finish")

	// The worker stores a copy of acme's data while the command waits, and keeps its lease on the event of globex.
	stderr := &waitNotice{act: func() {
		for _, d := range leased {
			if d.Event.Stream != "acme.order-1" {
				continue
			}
			mail := event.Event{Stream: "acme.mail-1", Type: "Mailed", Data: d.Event.Data}
			if _, err := n.client.AppendMany(t.Context(), event.Append{Events: []event.Event{mail}, Settles: []event.Settlement{d.Settlement()}}); err != nil {
				t.Error(err)
			}
		}
	}}
	args := []string{"offboard", "acme.", "--reason", "r", "--yes", "-o", "text", "--node", n.url}
	if code := cli.Report(run(t.Context(), args, strings.NewReader(""), io.Discard, stderr), stderr); code != 1 {
		t.Fatalf("offboarding with an open lease: got exit %d and %q, want 1", code, stderr)
	}
	n.expect(stderr.String(), "1 consumer group (mailer)")
	n.expect(stderr.String(), "another client wrote 1 event")

	n.expect(n.says("streams --prefix acme."), "acme.mail-1")

	out := n.says("offboard acme. --reason r --yes")
	n.expect(out, "erased the data of 1 event")
	n.expectNo(out, "for workers to finish")

	n.expectNo(n.says("offboard globex. --reason r --yes --ignore-leases"), "for workers to finish")
}

// A workflow's worker holds the tenant's history while it handles a wake-up, which is in a stream that all tenants share.
func TestOffboard_LeasedWakeUp(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("append acme.order-1 --type Ordered --data {}")
	n.add("job", "job.Woken", "job:acme.1")
	n.offboardDuring("job", n.leaseOne("job", `{"types":["job.Woken"]}`, "tag:job"))
}

// offboardDuring runs an offboarding that must wait for the lease d of a group, and then succeed.
func (n *processNode) offboardDuring(group string, d *client.Delivery) {
	t := n.t
	t.Helper()
	stderr := &waitNotice{act: func() {
		done := event.Append{Events: []event.Event{{Stream: "other", Type: "Done"}}, Settles: []event.Settlement{d.Settlement()}}
		if _, err := n.client.AppendMany(t.Context(), done); err != nil {
			t.Error(err)
		}
	}}
	args := []string{"offboard", "acme.", "--reason", "r", "--yes", "-o", "text", "--node", n.url}
	if code := cli.Report(run(t.Context(), args, strings.NewReader(""), io.Discard, stderr), stderr); code != 0 {
		t.Fatalf("got exit %d and %q, want 0", code, stderr)
	}
	n.expect(stderr.String(), "1 consumer group ("+group+")")
}

// leaseOne creates a group with hour-long leases, and leases its first event.
func (n *processNode) leaseOne(group, match, key string) *client.Delivery {
	t := n.t
	t.Helper()
	definition := client.GroupDefinition{Match: []byte(match), Key: key, Start: "beginning", Lease: "1h"}
	if _, err := n.client.DefineGroup(t.Context(), group, definition); err != nil {
		t.Fatal(err)
	}
	leased, err := n.client.Lease(t.Context(), group, client.LeaseOptions{Max: 1})
	if err != nil || len(leased) != 1 {
		t.Fatalf("leased %d events, %v, want 1", len(leased), err)
	}
	return leased[0]
}

func TestOffboard_LeaseOnDeletedEvent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ key, removal string }{
		"deleted stream":       {"stream", "delete acme.order-1 --yes"},
		"unordered event":      {"tag:absent", "delete acme.order-1 --yes"},
		"repeated offboarding": {"stream", "offboard acme. --reason r --yes --ignore-leases"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newProcessNode(t)
			n.says("append acme.order-1 --type Ordered --data", `{"to":"ann"}`)
			d := n.leaseOne("mailer", `{"types":["Ordered"]}`, c.key)
			n.says(c.removal)
			n.offboardDuring("mailer", d)
		})
	}
}

// A workflow's worker holds the tenant's history even if the leased event is in a shared stream, and is not erased.
func TestOffboard_LeasedSharedEvent(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.add("job-acme.1", "job.Begun", "job:acme.1")
	n.add("inbox", "Done", "job:acme.1")
	n.offboardDuring("job", n.leaseOne("job", `{"types":["Done","job.Woken"]}`, "tag:job"))
}

// A worker that leases an event after its erasure receives no data.
func TestOffboard_LeaseAfterErasure(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("append acme.order-1 --type Ordered --data", `{"to":"ann"}`)
	n.says("erase --prefix acme. --reason r --yes")
	n.leaseOne("mailer", `{"types":["Ordered"]}`, "stream")
	n.expectNo(n.says("offboard acme. --reason r --yes"), "for workers to finish")
}
