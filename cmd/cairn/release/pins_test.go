package release

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/internal/testutil/sample"
)

const newest = event.ClusterVersionNewest

// Folders and applications of any version are deployed in any order, between deletions, wipes and erasures. Every release must be
// accepted, and the totals and the limit must keep their meaning. Every second history begins before projections had pins.
func TestPins_RandomDeployments(t *testing.T) {
	for i := range uint64(sample.Size(12, 300)) {
		seed := sample.Seed(t)*1000 + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withShop(t, []uint32{newest, event.ClusterVersionReleases}[i%2], func(_ *testing.T, s shop) {
				m := &shopModel{shop: s, rng: rand.New(rand.NewPCG(seed, 0)), versions: map[string]int{}, limits: map[string]int{}}
				m.run()
			})
		})
	}
}

type payment struct {
	position     uint64
	stream, by   string
	euros, gifts int
	isDeleted    bool
}

type shopModel struct {
	shop
	rng              *rand.Rand
	registered       int            // the latest schema version
	versions, limits map[string]int // by projection
	payments         []payment
}

func (m *shopModel) run() {
	m.deploy("first", 1)
	m.deploy("second", 1)
	for step := range 50 {
		if step == 15 && m.Store.Machine.ClusterVersion() < newest {
			m.upgrade()
			m.deploy("first", 1)
			m.deploy("second", 1)
		}
		switch choice := m.rng.IntN(10); {
		case choice < 4 || len(m.payments) == 0:
			m.addPayment()
		case choice < 6:
			m.remove(&m.payments[m.rng.IntN(len(m.payments))])
		case choice < 7:
			m.t.Log("wipe")
			m.wipe()
		case m.Store.Machine.ClusterVersion() == newest:
			m.deploy([]string{"first", "second"}[m.rng.IntN(2)], 1+m.rng.IntN(min(m.registered+2, len(formats))))
		}
		m.compare()
	}
}

func (m *shopModel) deploy(name string, version int) {
	limit := 500 + m.rng.IntN(2)
	definition := total(name, "event.data.by", version, limit)
	if m.rng.IntN(3) == 0 {
		definition = with(definition, `"ends":{"Closed":true}`)
	}
	m.t.Log("deploy", version, definition)
	if version <= m.registered && m.rng.IntN(2) == 0 {
		m.must(m.define(version, name, definition))
	} else {
		m.must(m.apply(version, definition))
	}
	m.registered = max(m.registered, version)
	m.versions[name], m.limits[name] = version, limit
}

func (m *shopModel) addPayment() {
	p := payment{stream: fmt.Sprint("order-", len(m.payments)), by: fmt.Sprint(m.rng.IntN(2)), euros: []int{1, 70, 500, 501, 502}[m.rng.IntN(5)], gifts: m.rng.IntN(2)}
	answer := m.pay(1+m.rng.IntN(m.registered), p.stream, p.by, p.euros, []string{"", `,"gift":1`}[p.gifts])
	if p.euros > min(m.limits["first"], m.limits["second"]) {
		answer.Check(m.t, 409, "guard-failed")
		return
	}
	answer.Check(m.t, 201)
	p.position = m.Store.Last()
	m.payments = append(m.payments, p)
}

func (m *shopModel) remove(p *payment) {
	m.t.Log("remove", *p)
	switch {
	case p.euros > 0 && m.rng.IntN(4) == 0:
		m.erase(p.position)
		p.euros, p.gifts = 0, 0
	case !p.isDeleted:
		m.Do("DELETE", "/v1/streams/"+p.stream, "").Check(m.t, 200)
		p.isDeleted = true
	}
}

func (m *shopModel) compare() {
	euros, gifts := map[string]int{}, map[string]int{}
	for _, p := range m.payments {
		euros[p.by] += p.euros
		gifts[p.by] += p.gifts
	}
	for name, version := range m.versions {
		for by, sum := range euros {
			answer := m.Get("/v1/projections/" + name + "/rows/" + by)
			if sum == 0 {
				answer.Check(m.t, 404)
			} else {
				answer.Check(m.t, 200, fmt.Sprintf(`{"gifts":%d,"sum":%d}`, gifts[by], sum*formats[version].perEuro))
			}
		}
	}
}

// withOrder runs a test after the first release and a payment of 70 euros.
func withOrder(t *testing.T, test func(t *testing.T, s shop)) {
	t.Helper()
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.apply(1, orders(1)))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		test(t, s)
	})
}

func TestPins_UnchangedRulesNeedVersion(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.apply(2, orders(1)))
		s.wantError(s.apply(3, orders(1)), `"schemas: {Paid: 1}"`)
		s.wantError(s.apply(3, with(orders(1), `"ends":{"Closed":true}`)), "which version")
		s.must(s.apply(3, with(orders(1), `"schemas":{"Paid":1}`)))
		s.wantError(s.define(3, "orders", orders(1)), "which version")
		s.must(s.define(0, "orders", orders(1)))
		s.wantError(s.define(0, "orders", orders(3)), "which version")
		s.wantError(s.define(0, "orders", with(orders(3), `"schemas":{"Paid":9}`)), "has no schema 9")
		s.must(s.apply(5, orders(1))) // only the earlier version has the field
		s.pay(5, "order-1", "ann", 500, "").Check(t, 201)
		s.wantSum("orders", "order-1", 570)
	})
}

// Clients of release 0.8 send no pins with a definition.
func TestPins_ReturningRulesWithoutPins(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.apply(3, orders(3)))
		s.must(s.apply(0, orders(1)))
		s.wantSum("orders", "order-1", 70)
		s.must(s.define(0, "orders", orders(3)))
		s.wantSum("orders", "order-1", 7000)
		s.must(s.apply(5, orders(5)))
		s.wantError(s.define(0, "orders", orders(3)), "which version")
	})
}

func TestPins_NeedDowncast(t *testing.T) {
	schemas := []string{formats[1].schema, `{"schema":{},"upcast":"{'amount': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]}`}
	const unguarded = `{"name":"last","when":{"Paid":"{'sum': event.data.amount}"}}`
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.apply(1, unguarded))
		s.wantError(s.applyFolder(schemas, orders(3)), "no downcast")
		s.must(s.applyFolder(schemas, orders(3), with(unguarded, `"schemas":{"Paid":2}`)))
		s.wantError(s.apply(1, orders(1)), "no downcast")
		s.wantError(s.apply(1, unguarded), "no downcast")
	})
}

func TestPins_DecisionsKeepTheirUnit(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		check := func(version int, wantAccepted bool) {
			t.Helper()
			_, err := client.Decide(t.Context(), s.client(version), client.Decider[map[string]int]{
				Row:    client.RowKey{Projection: "orders", Key: "order-1"},
				Decide: func(*map[string]int) ([]event.Event, error) { return nil, nil },
			})
			if wantAccepted && err != nil || !wantAccepted && !client.IsSchemaUnknown(err) {
				t.Fatalf("decision with version %d: got %v, want accepted = %t", version, err, wantAccepted)
			}

			// Release 0.8 reads the row without its pins.
			var row struct{ Basis string }
			s.must(json.Unmarshal([]byte(s.Get("/v1/projections/orders/rows/order-1").Body), &row))
			body := `{"events":[{"stream":"order-1","type":"Sent"}],"conditions":[{"projection":"orders","stream":"order-1","basis":"` + row.Basis + `"}]}`
			if answer := s.Post(fmt.Sprint("/v1/append?schema=Paid:", version), body); wantAccepted {
				answer.Check(t, 201)
			} else {
				answer.Check(t, 409, "schema-unknown")
			}
		}
		s.must(s.apply(5, orders(5)))
		for rowVersion, rowFormat := range formats {
			s.must(s.apply(rowVersion, orders(rowVersion)))
			for version, f := range formats {
				check(version, f.perEuro == rowFormat.perEuro)
			}
		}
		s.must(s.apply(3, with(orders(3), `"readers":{"Paid":[1]}`)))
		check(2, true)
		check(5, false)
	})
}

// The outcome must not depend on whether the payloads have been wiped yet.
func TestRetained_ConsentOnlyForLoss(t *testing.T) {
	closing := strings.Replace(orders(1), `"when":{`, `"when":{"Opened":"{'sum': event.data.sum}",`, 1)
	readsNote := strings.Replace(closing, "{'sum': state", "{'note': event.data.?note.orValue(''), 'sum': state", 1)
	for _, wipes := range []bool{false, true} {
		withOrder(t, func(t *testing.T, s shop) {
			s.pay(1, "order-1", "ann", 30, "").Check(t, 201)
			s.Do("DELETE", "/v1/streams/order-1?before=2", "").Check(t, 200)
			if wipes {
				s.wipe()
			}
			s.must(s.apply(1, strings.Replace(orders(1), "<= 500", "<= 500 && event.data.by != ''", 1)))
			s.must(s.apply(1, closing))
			s.wantSum("orders", "order-1", 100)
			s.wantError(s.apply(1, readsNote), "--drop-deleted orders")

			s.Post("/v1/streams/order-1/events", `{"type":"Opened","data":{"sum":100}}`).Check(t, 201)
			s.must(s.apply(1, readsNote))
			s.wantSum("orders", "order-1", 100)
		})
	}
}

// A definition and the release of payloads that it needs may be prepared at the same time. The later one must fail.
func TestRetained_RaceWithWiping(t *testing.T) {
	const sum = `{"name":"all","key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
	for _, wipesFirst := range []bool{false, true} {
		withOrder(t, func(t *testing.T, s shop) {
			m := s.Store.Machine
			s.must(s.define(0, "all", sum))
			body, err := rows.Definition(m, "all", []byte(strings.Replace(sum, "event.data.amount", "size(event.data.by)", 1)))
			s.must(err)
			_, err = rows.KeepDeleted(t.Context(), m, &body, false /* mayDrop */)
			s.must(err)
			s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
			found, err := removal.FindUnreleased(t.Context(), m, 0, s.Store.Last(), 0)
			s.must(err)
			if wipesFirst {
				s.wipe()
			}
			s.commit(event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, body))
			s.Store.Enforce()
			if wipesFirst {
				s.Get("/v1/projections/all").Check(t, 200, `"abandoned"`)
				s.wantSum("all", "all", 70)
				return
			}
			release, err := found.Release()
			s.must(err)
			if outcomes, err := s.Store.Apply(s.Store.Now(), release); err != nil || outcomes[0].Code != event.NotNow {
				t.Errorf("outdated release of payloads: got %+v, %v; want a transient refusal", outcomes, err)
			}
		})
	}
}

func TestRetained_CorrectedUpcast(t *testing.T) {
	wrong := strings.NewReplacer("100", "10", "500", "50").Replace(formats[3].schema)
	const corrected = `{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100, 'by': data.by}"},
		"examples":[{"old":{"amount":5,"by":"a"},"new":{"amount":5,"by":"a"}},{"schema":1,"old":{"amount":5,"by":"a"},"new":{"amount":500,"by":"a"}}]}`
	withOrder(t, func(t *testing.T, s shop) {
		s.pay(1, "order-1", "ann", 30, "").Check(t, 201)
		s.must(s.applyFolder([]string{formats[1].schema, wrong}, orders(3)))
		s.Do("DELETE", "/v1/streams/order-1?before=2", "").Check(t, 200)
		s.wipe()
		s.must(s.applyFolder([]string{formats[1].schema, wrong, corrected}, orders(3)))
		s.wantSum("orders", "order-1", 10_000)
		s.must(s.define(2, "orders", orders(3))) // an instance of the previous release does not undo the correction
		s.wantSum("orders", "order-1", 10_000)
	})
}
