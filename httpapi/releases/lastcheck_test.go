package releases_test

import (
	"testing"

	"cairn/feature/rows"
)

// Under an edition, an event stops a row of the new build between the leader's comparison and the activation that it proposes.
func TestRelease_RowStopsAfterComparison(t *testing.T) {
	for amount, want := range []string{"abandoned", "live"} { // a deposit of 0 stops the row
		withBank(t, func(t *testing.T, b bank) {
			b.define("account", account)
			definition := `{"edition":2027,"schemas":{"Deposited":1,"Withdrawn":1},` + sharing(account)[1:]
			path := b.stage(`{"edition":2027,"steps":[` + step("projection", "account", definition) + `]}`)
			catalog := b.Store.Machine.Catalog()
			var check rows.ReleaseCheck
			if why, err := check.Run(t.Context(), b.Store.Machine, catalog); why != "" || err != nil {
				t.Fatalf("check: got %q, %v; want no fault", why, err)
			}

			b.append("Deposited", amount).Check(t, 201)
			got := b.apply(check.LiveCommand(catalog.Staged(), check.Limit(catalog, b.Store.Last()), nil, nil))
			if wantAccepted := want == "live"; got.OK() != wantAccepted {
				t.Errorf("activation after a deposit of %d: got %+v, want accepted = %t", amount, got, wantAccepted)
			}
			b.finish()
			b.Get(path).Check(t, 200, `"`+want+`"`)
		})
	}
}
