package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/event"
)

func TestOffboard(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	stop := n.work(n.fulfil())
	n.add("acme.order-1", "OrderPlaced", "order:acme.1")
	n.soon("process list fulfil", "order:acme.1", "waits for Paid until")
	stop()
	n.ok(t, `{"name":"total","match":{"types":["Sold"]},"key":"'all'","init":{"n":0},"when":{"Sold":"{'n': state.n + 1}"}}`, "projection", "apply", "-f", "-")
	for _, command := range []string{
		"append acme.sale-1 --type Sold --tag shop:1", "append acme.sale-2 --type Sold", "append acme2.sale-1 --type Sold",
		"append acme.old-1 --type Sold",
	} {
		n.says(command)
	}
	for _, stream := range []string{"acme.later", "acme2.later"} {
		if _, err := n.client.AppendIn(t.Context(), time.Hour, event.Append{Events: []event.Event{{Stream: stream, Type: "Sold"}}}); err != nil {
			t.Fatal(err)
		}
	}
	operator, err := n.cluster.Operator()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(operator.Token(time.Now())), 0o600); err != nil {
		t.Fatal(err)
	}
	admin := func(command string) string { return n.says(command, "--token-file", file) }
	admin("token create leaving --read acme.* --projection *:acme.*")
	admin("token create leaving2 --tenant acme. --read catalog-* --work agents")
	n.expect(admin("token list"), "leaving2", "tenant acme.", "append acme.*", "projection *:acme.*")
	for _, category := range []string{"acme.session", "acme2.session"} {
		if _, err := n.client.Expire(t.Context(), category, "30d"); err != nil {
			t.Fatal(err)
		}
	}
	admin("token create staying --read acme2.*")
	admin("token create support --read acme.* --read acme2.*")
	n.expect(n.says("offboard acme. --dry-run"), "no token is revoked")
	if got := n.says("export --prefix acme. --tag shop:1"); strings.Count(got, `"stream"`) != 1 {
		t.Errorf("export by tag = %s, want one event", got)
	}
	n.expect(n.says("delete --prefix acme.old- --yes"), "deleted 1 stream with 1 event")
	for command, want := range map[string]int{
		"offboard acme --dry-run": 2, "offboard acme.* --dry-run": 2, "offboard acme. --yes": 2, "delete a --prefix a": 2, "delete --prefix= --yes": 2,
		"offboard acme_ --dry-run": 2, "offboard acme.sale- --dry-run": 2,
		"offboard typo. --dry-run": 1, "offboard acme. --reason unconfirmed": 1, "delete --prefix acme.": 1,
	} {
		if got, _, errs := n.run(t, "", strings.Fields(command)...); got != want {
			t.Errorf("%s: got exit %d, %s, want %d", command, got, errs, want)
		}
	}
	n.expect(admin("offboard acme. --dry-run"), "outside the prefix", "support")
	n.expect(n.says("projection rows total --where state.n==4 --count"), "1")

	out := admin("offboard acme. --reason r --yes")
	for _, want := range []string{"revoked 2 tokens", "ended 1 ", "deleted 3 streams and 1 workflow stream", "removed 1 expiry rule"} {
		n.expect(out, want)
	}
	n.expect(n.says("offboard acme. --reason r --yes"), "deleted 0 streams")
	n.expect(n.says("projection rows total"), `{"n":1}`)
	n.expect(n.says("erase --stream acme.later --dry-run"), "no such events") // the timer is erased
	n.expect(n.says("erase --prefix acme2. --dry-run"), "2 events")
	if expiry, err := n.client.Expiry(t.Context()); err != nil || len(expiry.Rules) != 1 || expiry.Rules[0].Category != "acme2.session" {
		t.Errorf("expiry rules = %+v, %v, want only that of acme2", expiry.Rules, err)
	}
	tokens := admin("token list")
	n.expectNo(tokens, "leaving")
	n.expect(tokens, "staying")
	n.expect(tokens, "support")
}

func TestImport_TenantPrefix(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	for tenant, wanted := range map[string][]string{
		"acme":      {`"acme.s-1"`, `"student:acme.17"`},
		"*DEFAULT*": {`"_default.s-1"`, `"student:_default.17"`},
		"acme.eu":   {"of its own"},
		"org-1":     {"of its own"},
	} {
		row := martenRow("a", 1, `,"tags":["student:17"],"tenant_id":"`+tenant+`"`)
		_, out, errs := n.run(t, row, "import", "--print", "--from", "marten", "--tenant-prefix")
		for _, want := range wanted {
			if !strings.Contains(out+errs, want) {
				t.Errorf("%s: got %s%s, want %s", tenant, out, errs, want)
			}
		}
	}
}
