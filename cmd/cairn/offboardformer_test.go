package main

import (
	"net/http"
	"testing"

	"cairn/client"
)

func TestOffboard_FormerDefinitions(t *testing.T) {
	t.Parallel()
	for name, successor := range map[string]string{"deleted": "", "other type": "--begins Sold --key order", "other key": "--begins Placed --key sale"} {
		t.Run(name, func(t *testing.T) {
			n := newProcessNode(t)
			stop := startUnprefixed(n)
			n.soon("read bill-open", "bill.Waiting")
			stop()
			n.says("workflow cancel bill order:open --reason acme-reason")
			for _, group := range []string{"bill", "mail"} {
				if err := n.client.DeleteGroup(t.Context(), group); err != nil {
					t.Fatal(err)
				}
			}
			if successor != "" {
				n.says("workflow define bill " + successor)
			}
			n.says("delete acme.order-777 --yes")

			exported, _ := n.succeeds(t, "", "export", "--tenant", "acme.")
			for _, part := range []string{"receipt of acme.order-777", "acme-reason", `"mail-open"`} {
				n.expect(exported, part)
			}
			n.expectNo(exported, `-888"`) // the quote excludes random IDs

			// An interrupted offboarding has erased the histories, but not deleted them.
			if _, err := n.client.Erase(t.Context(), client.ErasureRequest{StreamPrefix: "acme.", Tenant: true, EndProcesses: true, Reason: "r"}); err != nil {
				t.Fatal(err)
			}
			remaining := n.says("read --all -o json")
			n.expectNo(remaining, "receipt of acme")
			n.expectNo(remaining, "acme-reason")
			n.says("offboard acme. --reason r --yes")
			n.expectWorkflowStreams("bill-888 mail-888")
			n.expect(n.says("read bill-888"), "receipt of globex.order-888")
		})
	}
}

func TestOffboard_NestedTenant(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("append acme.eu.order-1 --type Placed")
	n.Replace("GET /v1/tokens", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"tokens":[{"name":"acme","tenants":["acme."]},{"name":"eu","tenants":["acme.eu."]}]}`))
	})
	code, _, errs := n.run(t, "", "offboard", "acme.", "--reason", "r", "--yes")
	if code == 0 {
		t.Fatal("offboarding succeeded, want it to refuse")
	}
	n.expect(errs, `includes the tenant "acme.eu."`)
	n.expect(n.says("offboard acme.eu. --dry-run"), "1 stream will be deleted")
}
