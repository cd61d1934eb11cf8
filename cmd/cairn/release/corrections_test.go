package release

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"cairn/event"
	"cairn/internal/testutil/sample"
)

// scaled returns a conversion that changes the amount, as in scaled("* 100").
func scaled(operation string) string {
	return "{'amount': data.amount " + operation + ", 'by': data.by}"
}

// The history of Paid is euros, cents with a wrong factor, an optional field, and the correction of that factor.
var correctedSchemas = []string{
	`{"schema":{}}`,
	fmt.Sprintf(`{"schema":{},"unnamed":1,"upcast":%q,"downcast":%q,"examples":[{"old":{"amount":5,"by":"a"},"new":{"amount":50,"by":"a"}}]}`,
		scaled("* 10"), scaled("/ 10")),
	`{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`,
	correction(4, scaled("/ 100")),
}

// correction returns a version of Paid that converts euros to cents.
func correction(number int, downcast string) string {
	return fmt.Sprintf(`{"schema":{"description":"version %d"},"upcast":"data","from":{"1":%q},"downcast":%q,
		"examples":[{"schema":1,"old":{"amount":5,"by":"a"},"new":{"amount":500,"by":"a"}}]}`, number, scaled("* 100"), downcast)
}

func perEuro(version int) int {
	if version == 1 {
		return 1
	}
	return 100
}

// Once a conversion is corrected, every client and projection must receive the right values, whichever version it pins, and
// whichever version an event was stored in. That includes events that were wiped before or after the correction.
func TestCorrection_ReachesEveryVersion(t *testing.T) {
	for i := range uint64(sample.Size(10, 200)) {
		seed := sample.Seed(t)*1000 + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withShop(t, []uint32{newest, event.ClusterVersionReleases}[i%2], func(_ *testing.T, s shop) {
				m := &correctionModel{shopModel: shopModel{shop: s, rng: rand.New(rand.NewPCG(seed, 0))}}
				m.run()
			})
		})
	}
}

type correctionModel struct{ shopModel }

func (m *correctionModel) run() {
	// Before the upgrade, both projections follow the latest version, so the extracts have the faulty values.
	unpinned := strings.Replace(sum, `"all"`, `"pinned1"`, 1)
	m.must(m.applyFolder(correctedSchemas[:1], unpinned, strings.Replace(sum, `"all"`, `"pinned2"`, 1)))
	m.registered = 1
	m.act()
	for m.registered < 3 {
		m.registered++
		m.must(m.applyFolder(correctedSchemas[:m.registered]))
		m.act()
	}
	if m.Store.Machine.ClusterVersion() < newest {
		m.upgrade()
	}
	m.pin(1, 1)
	m.pin(2, 2)
	m.act()

	m.registered++
	m.must(m.applyFolder(correctedSchemas))
	for range 3 {
		m.compareAll(1, 2)
		m.act()
	}
	m.pin(1, 4)
	m.pin(2, 1)
	m.compareAll(4, 1)
}

// pin gives one of the projections a schema version.
func (m *correctionModel) pin(projection, version int) {
	definition := strings.Replace(sum, `"all"`, fmt.Sprintf(`"pinned%d"`, projection), 1)
	m.must(m.applyFolder(correctedSchemas[:m.registered], with(definition, fmt.Sprintf(`"schemas":{"Paid":%d}`, version))))
}

// act appends, removes and wipes some payments.
func (m *correctionModel) act() {
	for range 6 {
		switch choice := m.rng.IntN(6); {
		case choice < 3 || len(m.payments) == 0:
			p := payment{stream: fmt.Sprint("order-", len(m.payments)), euros: 1 + m.rng.IntN(9)}
			version := 1 + m.rng.IntN(m.registered)
			body := fmt.Sprintf(`{"type":"Paid","data":{"amount":%d,"by":%q}}`, p.euros*perEuro(version), strings.Repeat("a", 600))
			m.t.Log("pay", p.euros, "in version", version)
			m.Post(fmt.Sprintf("/v1/streams/%s/events?schema=Paid:%d", p.stream, version), body).Check(m.t, 201)
			p.position = m.Store.Last()
			m.payments = append(m.payments, p)
		case choice < 5:
			m.remove(&m.payments[m.rng.IntN(len(m.payments))])
		default:
			m.t.Log("wipe")
			m.wipe()
		}
	}
}

// compareAll checks the totals of the projections, which pin the given versions, and the events in every version.
func (m *correctionModel) compareAll(pins ...int) {
	euros := 0
	for _, p := range m.payments {
		euros += p.euros
		if p.isDeleted || p.euros == 0 {
			continue
		}
		for version := 1; version <= m.registered; version++ {
			answer := m.Get(fmt.Sprintf("/v1/streams/%s/events?schema=Paid:%d", p.stream, version))
			var page struct {
				Events []struct{ Data struct{ Amount float64 } }
			}
			m.must(json.Unmarshal([]byte(answer.Body), &page))
			if want := float64(p.euros * perEuro(version)); len(page.Events) != 1 || page.Events[0].Data.Amount != want {
				m.t.Fatalf("%s in version %d = %+v, want an amount of %v", p.stream, version, page.Events, want)
			}
		}
	}
	for i, version := range pins {
		if euros > 0 {
			m.wantSum(fmt.Sprint("pinned", i+1), "all", euros*perEuro(version))
		}
	}
}

// The extract of a text field has no stored form. It must still replace the payload once a correction applies.
func TestCorrection_RetainsNoStoredText(t *testing.T) {
	schemas := []string{
		`{"schema":{}}`,
		`{"schema":{},"upcast":"{'by': data.by.substring(1, 2)}","examples":[{"old":{"by":"ann"},"new":{"by":"n"}}]}`,
		`{"schema":{},"upcast":"data","from":{"1":"{'by': data.by.substring(0, 1)}"},"examples":[{"old":{},"new":{}}]}`,
	}
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.applyFolder(schemas, `{"name":"initials","schemas":{"Paid":2},"key":"event.data.by","when":{"Paid":"{}"}}`))
		for _, stream := range []string{"order-1", "order-2"} {
			s.pay(1, stream, "zoe", 1, "").Check(t, 201)
		}
		second := s.Store.Last()
		s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
		s.wipe()
		s.erase(second) // recomputes the row from the extract
		s.Get("/v1/projections/initials/rows/z").Check(t, 200)
		if got := s.Get("/v1/streams/$extracts/events").Body; strings.Contains(got, "zoe") {
			t.Errorf("extracts = %s, want only the initial", got)
		}
	})
}

// A downcast that does not undo the corrected upcast would give version 1 the wrong unit. Only projections record that they use it.
func TestCorrection_NeedsMatchingDowncast(t *testing.T) {
	withoutDowncast := strings.Replace(correction(3, "data"), `,"downcast":"data"`, "", 1)
	for fix, isFaulty := range map[string]bool{correction(3, "data"): true, withoutDowncast: true, correction(3, scaled("/ 100")): false} {
		withShop(t, newest, func(t *testing.T, s shop) {
			schemas := []string{correctedSchemas[0], correctedSchemas[1], fix}
			notes := strings.Join(s.plan(schemas).Steps[2].Notes, "\n")
			if strings.Contains(notes, "downcast") != isFaulty {
				t.Errorf("notes for %s = %q, want a warning: %t", fix, notes, isFaulty)
			}
			s.must(s.applyFolder(schemas[:2], with(sum, `"schemas":{"Paid":1}`)))
			if err := s.applyFolder(schemas); isFaulty {
				s.wantError(err, "no downcast undoes")
			} else {
				s.must(err)
			}
		})
	}
}
