package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	editionLine = "edition: 2027\n"
	accountHead = "name: account\nmatch: {category: account}\ninit: {balance: 0}\nguards: {Withdrawn: [{rule: state.balance >= event.data.amount}]}\n" +
		"when:\n  '*': \"{'last': event.type}\"\n  Deposited: \"{'balance': state.balance + event.data.amount}\"\n"
	accountWithFees = accountHead + "  FeeCharged: \"{'balance': state.balance - event.data.amount}\"\n"
)

func wantParts(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("got %s, want it to contain %q", got, part)
		}
	}
}

func TestEdition_RollbackNeedsConsent(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "projections/account.yaml", accountWithFees)
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "account-1", "--type", "Deposited", "--data", `{"amount":100}`)
	n.ok(t, "", "append", "account-1", "--type", "FeeCharged", "--data", `{"amount":100}`)
	before := len(n.events())

	wantParts(t, n.ok(t, accountHead, "projection", "try", "-f", "-", "--compare", "-o", "text"), "1 changed", "/balance 0 -> 100")
	wantParts(t, n.ok(t, accountWithFees, "projection", "try", "-f", "-", "--compare", "-o", "text"), "would not be rebuilt")
	otherGuard := strings.Replace(accountWithFees, ">=", ">", 1)
	wantParts(t, n.ok(t, otherGuard, "projection", "try", "-f", "-", "--compare", "-o", "text"), "would not be rebuilt")
	putFiles(t, dir, "projections/account.yaml", accountHead)
	n.apply(t, dir, "--dry-run", 0, "warning: it changes values that guards read")
	putFiles(t, dir, "cairn.yaml", editionLine)
	n.apply(t, dir, "--yes --stop-rows --accept other", 1, "/balance 0 -> 100", "--accept account")
	if added := len(n.events()) - before; added > 0 {
		t.Errorf("comparisons added %d events, want none", added)
	}
	n.apply(t, dir, "--yes --accept account", 0, "accepted: it changes values that guards read")
	n.apply(t, dir, "--dry-run --exit-code", 0)
}

func TestEdition_FolderDecidesVersionsAndNames(t *testing.T) {
	t.Parallel()
	const kinds = "name: kinds\nmatch: {category: till}\nkey: event.type\nwhen: {'*': \"{'seen': true}\"}\n"
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "schemas/Paid/1.yaml", "schema: {type: object}", "projections/kinds.yaml", kinds)
	n.apply(t, dir, "--yes", 0)
	putFiles(t, dir, "schemas/Paid/2.yaml", "schema: {type: object}\nrenamed: Charged\nupcast: data\nexamples: [{old: {}, new: {}}]")
	n.apply(t, dir, "--yes", 1, "the folder has several versions of type Paid", "schemas: {Paid: 2}")

	for _, c := range [][2]string{{"2", "Charged"}, {"1", "Paid"}} {
		putFiles(t, dir, "projections/kinds.yaml", kinds+"schemas: {Paid: "+c[0]+"}")
		for _, cluster := range []*testNode{n, newTestNode(t)} {
			cluster.apply(t, dir, "--yes", 0)
			cluster.ok(t, "", "append", "till-1", "--type", "Paid", "--schema", "Paid:1", "--data", "{}")
			wantParts(t, cluster.ok(t, "", "projection", "rows", "kinds"), `"key":"`+c[1]+`"`)
		}
	}

	// A folder without the schemas must state the version too, unless the type never reaches its rules.
	other := t.TempDir()
	for _, match := range []string{"{types: [Paid]}", "{category: till}"} {
		putFiles(t, other, "cairn.yaml", editionLine, "projections/last.yaml", "name: last\nmatch: "+match)
		n.apply(t, other, "--yes", 1, "the cluster has several versions of type Paid")
	}
	putFiles(t, other, "projections/last.yaml", "name: last\nmatch: {category: shelf}")
	n.apply(t, other, "--yes", 0)
}

func TestEdition_Groups(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "groups/payouts.yaml", "name: payouts\non_failure: skip\nmatch: {types: [Sold, Refunded, Voided]}")
	n.apply(t, dir, "--yes", 0)
	for _, typ := range []string{"Sold", "Refunded", "Refunded"} {
		n.ok(t, "", "append", "order-1", "--type", typ, "--data", "{}")
	}
	putFiles(t, dir, "groups/payouts.yaml", "name: payouts\nmatch: {types: [Sold]}")
	n.apply(t, dir, "--dry-run", 0, "warning: it abandons 2 waiting events", `the default instead of on_failure "skip"`)
	putFiles(t, dir, "cairn.yaml", editionLine)
	n.apply(t, dir, "--yes", 1, "it abandons 2 waiting events", "--accept payouts")

	putFiles(t, dir, "groups/payouts.yaml", "name: payouts\nmatch: {types: [Sold, Refunded]}")
	n.apply(t, dir, "--yes", 0, `/on_failure "skip" -> "hold"`)
	putFiles(t, dir, "groups/payouts.yaml", "name: payouts\nmatch: {types: [Sold]}")
	n.apply(t, dir, "--yes --accept payouts", 0)
	_, _, warnings := n.run(t, "", "group", "put", "payouts", "--type", "Voided")
	wantParts(t, warnings, "it abandons 1 waiting event ")
}

func TestEdition_MovesFolder(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"amount":2}`)
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents+"\ndowncast: \"{'amount': data.cents / 100}\"", "groups/mail.json", `{"name":"mail"}`)
	n.apply(t, dir, "edition", 1, "run 'cairn apply' first")
	n.apply(t, dir, "--yes", 0, "a new cluster would get schema {Paid: 2} instead of {Paid: 1}")

	n.apply(t, dir, "edition", 0, "added schemas.Paid: 1", `added lease: "2m"`)
	text, err := os.ReadFile(filepath.Join(dir, "projections/till.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	wantParts(t, string(text), "name: till\nschemas: {Paid: 1}\nmatch:")
	n.apply(t, dir, "--yes", 0, "no row changes (1 compared)", "applied 1 step;")
	n.apply(t, dir, "edition", 0, "already has edition 2027")
	newTestNode(t).apply(t, dir, "--yes", 0)
}

func TestEdition_FindsIndirectChanges(t *testing.T) {
	t.Parallel()
	const account = `name: account
init: {balance: 0, fees: 0}
guards: {Withdrawn: [{rule: state.balance > 0}]}
when:
  Opened: "{'balance': 100}"
  Charged: "{'fees': state.fees + 100}"
  Settled: "{'balance': state.balance - state.fees}"
`
	const owners = "name: owners\nmatch: {category: account}\nkey: event.data.?owner.orValue(null)\n"
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "projections/all.yaml", account+"---\n"+owners)
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "account-1", "--type", "Opened", "--data", `{"owner":"ann"}`)
	n.ok(t, "", "append", "account-1", "--type", "Charged", "--data", "{}")
	for _, c := range [][3]string{
		{"state.fees + 100", "state.fees", "--accept account"},
		{"balance: 0", "balance: 1000", "--accept account"},
		{"?owner.orValue(null)", "owner", "--accept owners"},
	} {
		putFiles(t, dir, "projections/all.yaml", strings.Replace(account+"---\n"+owners, c[0], c[1], 1))
		n.apply(t, dir, "--dry-run", 1, c[2])
	}
}

func TestEdition_NewUnitNeverReachesGuardSilently(t *testing.T) {
	t.Parallel()
	const (
		limit   = "name: limit\nwhen: {Paid: '{}'}\nguards: {Paid: [{rule: event.data.n <= 500}]}"
		inEuros = "schema: {type: object}\nunnamed: 1\nupcast: \"{'n': data.n / 100}\"\nexamples: [{old: {n: 100}, new: {n: 1}}]"
	)
	n, rules, types := newTestNode(t), t.TempDir(), t.TempDir()
	putFiles(t, rules, "cairn.yaml", editionLine, "projections/limit.yaml", limit)
	putFiles(t, types, "cairn.yaml", editionLine, "schemas/Paid/1.yaml", "schema: {type: object}")
	n.apply(t, types, "--yes", 0)
	n.apply(t, rules, "--yes", 0)
	n.ok(t, "", "append", "till-1", "--type", "Paid", "--data", `{"n":400}`)
	putFiles(t, types, "schemas/Paid/2.yaml", inEuros)
	n.apply(t, types, "--yes", 1, "would decide differently")

	putFiles(t, rules, "schemas/Paid/1.yaml", inEuros) // it converts the events that precede it
	newTestNode(t).apply(t, rules, "--yes", 1, "the folder has several versions of type Paid")
}

func TestEdition_GroupLosesHistory(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "groups/search.yaml", "name: search\nhistory: true",
		"projections/past.yaml", `{"name":"past","when":{"Sold":"{'past': event.history}"}}`)
	n.apply(t, dir, "--yes", 0)
	_, _, effects := n.run(t, `{"stream":"order-1","type":"Sold","id":"1","data":{}}`, "import", "--history", "-")
	wantParts(t, effects, "search receives 1 event")
	putFiles(t, dir, "groups/search.yaml", "name: search")
	n.apply(t, dir, "--yes", 1, "it abandons 1 waiting event ")
	n.apply(t, dir, "--yes --accept search", 0)
}

func TestEdition_InitialStateOfGuards(t *testing.T) {
	t.Parallel()
	const doors = "name: doors\nwhen: {Entered: '{}'}\ninit: {allowed: [ann]}\nguards: {Entered: [{rule: event.data.who in state.allowed}]}"
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "projections/doors.yaml", doors)
	n.apply(t, dir, "--yes", 0)
	putFiles(t, dir, "projections/doors.yaml", strings.Replace(doors, "[ann]", "[ann, ben]", 1))
	n.apply(t, dir, "--dry-run", 1, "guards read changed values in init", "--accept doors")
	putFiles(t, dir, "projections/doors.yaml", strings.NewReplacer("[ann]", "[ann], open: true", "rule: ", "rule: state.open && ").Replace(doors))
	n.apply(t, dir, "--yes", 0)

	n.ok(t, "", "append", "door-1", "--type", "Entered", "--data", `{"who":"ann"}`)
	putFiles(t, dir, "projections/doors.yaml", strings.Replace(doors, "[ann]", "[ann, ben]", 1))
	n.apply(t, dir, "--dry-run", 1, "guards read changed values in init", "guards read changed values in 1 row")
}

func TestEdition_WorkflowWithoutGroupFile(t *testing.T) {
	t.Parallel()
	n, old, adjusted := newTestNode(t), t.TempDir(), t.TempDir()
	const workflow = "name: fulfil\nkey: order\nbegins: Placed"
	putFiles(t, old, "processes/fulfil.yaml", workflow)
	putFiles(t, adjusted, "processes/fulfil.yaml", workflow+"\nhears: [Paid]", "groups/fulfil.yaml", "name: fulfil\non_failure: skip")
	n.apply(t, adjusted, "--yes", 0)
	n.apply(t, old, "--dry-run --exit-code", 0) // without an edition, the setting stays
	n.apply(t, old, "edition", 1, "create groups/fulfil.yaml")

	putFiles(t, old, "cairn.yaml", editionLine, "processes/fulfil.yaml", workflow+"\nhears: [Shipped]")
	n.apply(t, old, "--yes", 0, `/on_failure "skip" -> "hold"`, "applied 2 steps")
	wantParts(t, n.ok(t, "", "group", "show", "fulfil"), `"on_failure":"hold"`, "Shipped")
	n.apply(t, old, "--dry-run --exit-code", 0)
	newTestNode(t).apply(t, old, "--yes", 0, "applied 1 step;")
}
