package main

import (
	"os"
	"path/filepath"
	"testing"

	"cairn/feature/work/dispatch"
)

func (n *testNode) appendOrders(t *testing.T, types ...string) {
	t.Helper()
	for _, typ := range types {
		n.ok(t, "", "append", "order-1", "--type", typ, "--tag", "order:1", "--data", "{}")
	}
}

func TestApplyWork_WiderGroup(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "groups/mail.yaml", "name: mail\nmatch: {types: [Voided]}")
	n.appendOrders(t, "Shipped")
	n.apply(t, dir, "--yes", 0)
	n.appendOrders(t, "Shipped", "Voided", "Shipped", "Sold")
	putFiles(t, dir, "groups/mail.yaml", "name: mail")
	n.apply(t, dir, "--dry-run", 0, "newly act on 3 existing events")
	putFiles(t, dir, "groups/mail.yaml", "name: mail\nmatch: {types: [Voided, Shipped]}")
	n.apply(t, dir, "--yes", 0, "newly act on 2 existing events")
	_, _, warnings := n.run(t, "", "group", "put", "mail", "--type", "Voided", "--type", "Shipped", "--type", "Sold")
	wantParts(t, warnings, "newly act on 1 existing event")
}

func TestApplyWork_RenamedType(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	n.ok(t, "", "group", "put", "mail", "--type", "Charged")
	n.appendOrders(t, "Paid")
	wantParts(t, n.ok(t, "", "group", "show", "mail"), `"waiting":0`) // the node has now searched past the event
	putFiles(t, dir, "schemas/Paid/1.yaml", "schema: {}", "schemas/Paid/2.yaml", "schema: {}\nrenamed: Charged\nupcast: data\nexamples: [{old: {}, new: {}}]")
	n.apply(t, dir, "--yes", 0, "newly act on 1 existing event")
	wantParts(t, n.ok(t, "", "group", "show", "mail"), `"waiting":1`)
	lease, err := n.Lease(t.Context(), "mail", dispatch.Request{Max: 1, Run: 1}, 0)
	if lease == nil || err != nil {
		t.Errorf("got lease %v and error %v, want the event that the plan has counted", lease, err)
	}
}

func TestApplyWork_RenamedGroup(t *testing.T) {
	t.Parallel()
	const match = "\nmatch: {types: [Sold]}"
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "groups/old.yaml", "name: old"+match)
	n.apply(t, dir, "--yes", 0)
	n.appendOrders(t, "Sold", "Sold")
	putFiles(t, dir, "groups/new.yaml", "name: new"+match)
	n.apply(t, dir, "--dry-run", 0) // the old group is still in the folder

	if err := os.Remove(filepath.Join(dir, "groups/old.yaml")); err != nil {
		t.Fatal(err)
	}
	n.apply(t, dir, "--dry-run", 0, "warning: it does not take over 2 waiting events of old") // it may be another application's
	putFiles(t, dir, "groups/new.yaml", "name: new\nmatch: {types: [Voided]}")
	n.apply(t, dir, "--dry-run", 0, "it keeps 2 waiting events")
	putFiles(t, dir, "groups/new.yaml", "name: new\nstart: beginning"+match)
	n.apply(t, dir, "--yes", 0, "newly act on 2 existing events")
}

func TestApplyWork_Workflow(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "processes/fulfil.yaml", "name: fulfil\nkey: order\nbegins: Placed\nhears: [Paid]")
	n.apply(t, dir, "--yes", 0)
	n.appendOrders(t, "Placed", "Paid", "Paid")
	putFiles(t, dir, "processes/fulfil.yaml", "name: ship\nkey: order\nbegins: Placed\nhears: [Paid]")
	n.apply(t, dir, "--dry-run", 0, "warning: it does not take over 3 waiting events of fulfil")
	putFiles(t, dir, "processes/fulfil.yaml", "name: fulfil\nkey: order\nbegins: Paid\nhears: [Placed]")
	n.apply(t, dir, "--yes", 1, "newly act on 2 existing events", "abandons 1 waiting event that would have started", "--accept fulfil")
	n.apply(t, dir, "--yes --accept fulfil", 0)
}
