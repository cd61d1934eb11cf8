package rows

import (
	"testing"

	"cairn/fsm/projection"
)

// A workflow waits only for rows that exist, so a row's existence matters to it even if no field that it reads changes.
func TestDifferences_AwaitedRowAppearsOrVanishes(t *testing.T) {
	const initial = `{"paid":false,"notes":0}`
	unpaid := projection.Row{Events: 1, State: []byte(initial)}
	noted := projection.Row{Events: 2, State: []byte(`{"paid":false,"notes":1}`)}
	for _, c := range []struct {
		name        string
		pair        rowPair
		wantConsent bool
	}{
		{"the awaited row vanishes", rowPair{key: "awaited", old: unpaid}, true},
		{"the awaited row appears", rowPair{key: "awaited", new: unpaid}, true},
		{"another row vanishes", rowPair{key: "other", old: unpaid}, false},
		{"an unread field changes", rowPair{key: "awaited", old: unpaid, new: noted}, false},
	} {
		var read projection.StateFields
		read.Add([]string{"paid"}, false /* all */)
		d := differences{
			oldInit: []byte(initial),
			newInit: []byte(initial),
			awaited: map[string]*projection.StateFields{"awaited": &read},
		}
		if err := d.add(&c.pair); err != nil {
			t.Fatal(err)
		}
		if got := d.NeedsConsent(); got != c.wantConsent {
			t.Errorf("%s: the release needs consent = %t, want %t", c.name, got, c.wantConsent)
		}
	}
}
