package removal

import "testing"

func TestIdentifying(t *testing.T) {
	for name, want := range map[string]bool{
		"customer-ann.example@mail.test": true, "ann+shop@mail.test": true, "phone:+47 22 12 34 56": true, "caller-+4722123456": true,
		"iban:NO9386011117947": true, "name:Ann Example": true, "customer-Ann.Example": true, "Åse_Ødegård": true, "Ann B. Example": true,
		"customer:1041": false, "account-42": false, "OrderPlaced": false, "order-2026-05-04": false, "region:EU-North-1": false, "sku:AB12": false,
		"0192f0c1-7c1e-7000-8000-000000000001": false, "": false,
	} {
		if got := len(identifyingNames([]string{name})) > 0; got != want {
			t.Errorf("%q looks personal: %t, want %t", name, got, want)
		}
	}
	if got := identifyingNames([]string{"a@b.cc", "a@b.cc"}, []string{"x"}); len(got) != 1 {
		t.Errorf("named %v", got)
	}
}
