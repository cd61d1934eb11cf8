package release

import (
	"slices"
	"strings"
	"testing"
)

// Without the edition, the name that a guard sees after a rename is a guess. The plan shows both guesses, and the verdicts confirm them.
func TestPlan_WarnsOfInferredTypeName(t *testing.T) {
	const before = `{"name":"closed","when":{"Closed":"{}"},"guards":{"*":[{"rule":"!event.type.endsWith('aid')"}]}}`
	otherRule := strings.Replace(before, `"when":{`, `"when":{"Opened":"{}",`, 1)
	for name, test := range map[string]struct {
		edited     string
		from, to   int // the latest schema version before and after the edit
		warning    string
		wantStatus int
	}{
		"a rule with the rename":  {otherRule, 0, 5, "event.type stays Paid", 409},
		"a rule after the rename": {otherRule, 5, 5, "event.type stays Paid", 409},
		"another guard":           {strings.Replace(before, `"*":[`, `"*":[{"rule":"event.type != ''"},`, 1), 5, 5, "changes event.type from Paid to Settled", 201},
		"the guard":               {strings.Replace(before, "'aid'", "'ettled'", 1), 5, 5, "", 409},
		"the name":                {strings.Replace(before, "!event.type.endsWith('aid')", "event.type != 'Settled'", 1), 5, 5, "", 409},
		"no rename":               {otherRule, 0, 1, "", 409},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, newest, func(t *testing.T, s shop) {
				s.must(s.apply(0, before))
				s.must(s.apply(test.from, before))
				steps := s.plan(schemasThrough(test.to), test.edited).Steps
				notes := slices.DeleteFunc(steps[len(steps)-1].Notes, func(note string) bool { return !strings.HasPrefix(note, "guards.*") })
				if got := strings.Join(notes, "\n"); !strings.Contains(got, test.warning) || (got == "") != (test.warning == "") {
					t.Errorf("warnings = %q, want %q", got, test.warning)
				}
				s.must(s.apply(test.to, test.edited))
				s.pay(test.to, "order-1", "ann", 1, "").Check(t, test.wantStatus)
			})
		})
	}
}
