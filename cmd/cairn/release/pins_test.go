package release

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/apitest"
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

			// A plain read returns the row in any unit.
			reader := s.client(version)
			for _, o := range []client.StateOptions{{}, {AtPosition: s.Store.Last()}} {
				if _, err := reader.Row(t.Context(), "orders", "order-1", o); err != nil {
					t.Fatalf("plain read with version %d and %+v: %v", version, o, err)
				}
			}

			// Release 0.8 reads the row without its pins.
			var row struct{ Basis string }
			s.must(json.Unmarshal([]byte(s.Get("/v1/projections/orders/rows/order-1").Body), &row))
			body := `{"events":[{"stream":"order-1","type":"Sent"}],"conditions":[{"projection":"orders","stream":"order-1","basis":"` + row.Basis + `"}]}`
			pins := "none"
			if version > 0 {
				pins = fmt.Sprint("Paid:", version)
			}
			if answer := s.Post("/v1/append", body, "Cairn-Schemas: "+pins); wantAccepted {
				answer.Check(t, 201)
			} else {
				answer.Check(t, 409, "schema-unknown")
			}
		}
		s.must(s.apply(5, orders(5)))
		for rowVersion := 1; rowVersion <= len(formats); rowVersion++ {
			s.must(s.apply(rowVersion, orders(rowVersion)))
			check(0, formats[rowVersion].perEuro == 1) // the default version is 1
			for version, f := range formats {
				check(version, f.perEuro == formats[rowVersion].perEuro)
			}
		}
		s.must(s.apply(1, orders(1)))
		s.must(s.apply(3, with(orders(3), `"readers":{"Paid":[1]}`)))
		check(2, true)
		check(5, false)
		s.must(s.define(0, "orders", strings.Replace(orders(5), "{'sum'", "{'x': 1, 'sum'", 1))) // follows the latest version
		check(1, false)
	})
}

// A correct program of release 0.8 may pin euros, and yet define rules for cents.
func TestPins_OlderClientKeepsMeaning(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(3, orders(3)))
		s.upgrade()
		s.wantError(s.define(1, "orders", total("orders", "event.stream", 3, 600)), "which version")
		for range 2 {
			s.must(s.define(1, "orders", orders(3)))
			s.pay(1, "order-1", "ann", 501, "").Check(t, 409, "guard-failed")
			s.must(s.apply(3, orders(3)))
		}
	})
}

// In release 0.8, a folder's rules received the latest version, even if it was registered outside that folder.
func TestPins_FolderLacksVersion(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(3))
		s.must(s.apply(2, orders(3)))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.upgrade()

		s.wantOpenQuestion(s.plan(schemasThrough(2), orders(3)))
		s.wantError(s.apply(2, total("orders", "event.stream", 3, 600)), "which version")
		s.must(s.apply(2, with(orders(3), `"schemas":{"Paid":3}`)))
		s.wantSum("orders", "order-1", 7000)
		s.pay(1, "order-1", "ann", 501, "").Check(t, 409, "guard-failed")

		s.must(s.apply(2, orders(1))) // the version is recorded now, so this is a rollback
		s.wantSum("orders", "order-1", 70)
	})
}

func TestPins_FolderLacksField(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(4))
		s.must(s.apply(3, orders(4)))
		s.upgrade()
		s.wantOpenQuestion(s.plan(schemasThrough(3), orders(4)))
	})
}

// A version that the folder lacks matters only if the rules would read something else without it.
func TestPins_FolderLacksConversion(t *testing.T) {
	for name, test := range map[string]struct {
		conversions, converted string
		asks                   bool
	}{
		"identity": {`"upcast":"data"`, `{"amount":5}`, false},
		"unread field": {
			`"upcast":"{'amount': data.amount, ?'gift': data.?gift, 'note': ''}"`, `{"amount":5,"note":""}`, false,
		},
		"default":                                {`"upcast":"{'amount': data.amount, 'gift': data.?gift.orValue(1)}"`, `{"amount":5,"gift":1}`, true},
		"downcast drops a field":                 {`"upcast":"data","downcast":"{'amount': data.amount}"`, `{"amount":5}`, true},
		"field of new events":                    {`"upcast":"{'amount': data.amount}","downcast":"{'amount': data.amount}"`, `{"amount":5}`, true},
		"field of new events without a downcast": {`"upcast":"{'amount': data.amount}"`, `{"amount":5}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
				second := fmt.Sprintf(`{"schema":{},%s,"examples":[{"old":{"amount":5},"new":%s}]}`, test.conversions, test.converted)
				s.must(s.applyFolder([]string{formats[1].schema, second}, orders(1)))
				s.pay(2, "order-1", "ann", 70, `,"gift":2`).Check(t, 201)
				s.upgrade()

				definition := orders(1)
				if test.asks {
					s.wantOpenQuestion(s.plan(schemasThrough(1), definition))
					definition = with(definition, `"schemas":{"Paid":2}`)
				}
				s.must(s.apply(1, definition))
				s.Get("/v1/projections/orders/rows/order-1").Check(t, 200, `{"gifts":2,"sum":70}`)
			})
		})
	}
}

// A correction from before the upgrade reaches only the readers of its own version, so the folder's version would undo it.
func TestPins_FolderLacksCorrection(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const sum = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
		schemas := []string{
			formats[1].schema,
			`{"schema":{},"upcast":"{'amount': data.amount * 10}","examples":[{"old":{"amount":0},"new":{"amount":0}}]}`,
			`{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100}"},
				"examples":[{"old":{"amount":5},"new":{"amount":5}}]}`,
		}
		s.must(s.apply(1, sum))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.must(s.applyFolder(schemas))
		s.upgrade()
		s.wantSum("orders", "order-1", 7000)

		s.wantOpenQuestion(s.plan(schemas[:2], sum))
		s.wantError(s.define(2, "orders", strings.Replace(sum, "{'sum'", "{'x': 1, 'sum'", 1)), "which version")
		s.must(s.applyFolder(schemas[:2], with(sum, `"schemas":{"Paid":3}`)))
		s.wantSum("orders", "order-1", 7000)
	})
}

// A missing correction is harmless if it repairs no failure and changes no field that the rules read. So is one that
// also applies to the folder's version.
func TestPins_FolderLacksHarmlessCorrection(t *testing.T) {
	const sum = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
	for name, test := range map[string]struct {
		faulty, corrected string
		afterUpgrade      bool
		want              int
	}{
		"copied field":      {"data.amount", "data.amount", false, 70},
		"computed field":    {"data.amount * 100", "(data.amount*100)", false, 7000},
		"after the upgrade": {"data.amount * 10", "data.amount * 100", true, 7000},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
				schemas := []string{
					formats[1].schema,
					`{"schema":{},"upcast":"{'amount': ` + test.faulty + `, 'currency': 'USD'}",
						"examples":[{"old":{"amount":0},"new":{"amount":0,"currency":"USD"}}]}`,
					`{"schema":{},"upcast":"data","from":{"1":"{'currency': 'EUR', 'amount': ` + test.corrected + `}"},
						"examples":[{"old":{"amount":5},"new":{"amount":5}}]}`,
				}
				s.must(s.apply(1, sum))
				s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
				s.must(s.applyFolder(schemas[:2]))
				if !test.afterUpgrade {
					s.must(s.applyFolder(schemas))
				}
				s.upgrade()
				s.must(s.applyFolder(schemas))

				s.must(s.applyFolder(schemas[:2], sum))
				s.wantSum("orders", "order-1", test.want)
			})
		})
	}
}

// An upcast fails as a whole, so the rules need a correction that repairs it even if they do not read the repaired field.
func TestPins_FolderLacksRepair(t *testing.T) {
	const examples = `"examples":[{"old":{"amount":5,"gift":1},"new":{"amount":5,"gift":1}}]`
	schemas := []string{
		formats[1].schema,
		`{"schema":{},"upcast":"{'amount': data.amount, 'gift': data.gift}",` + examples + `}`,
		`{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount, ?'gift': data.?gift}"},` + examples + `}`,
	}
	for name, summand := range map[string]string{"another field": "event.data.amount", "no field": "70"} {
		t.Run(name, func(t *testing.T) {
			withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
				sum := `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + ` + summand + `}"}}`
				s.must(s.applyFolder(schemas, sum))
				s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
				s.pay(1, "order-2", "ann", 70, `,"gift":1`).Check(t, 201) // the dry run rejects rules that fail for every event
				s.upgrade()

				s.wantOpenQuestion(s.plan(schemas[:2], sum))
				s.wantSum("orders", "order-1", 70)
			})
		})
	}
}

// Rules that read no data need a later version only if it repairs an upcast that their folder has.
func TestPins_FolderLacksVersionThatRulesDoNotRead(t *testing.T) {
	const count = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + 1}"}}`
	withCorrection := []string{
		formats[1].schema,
		`{"schema":{},"upcast":"{'amount': data.amount * 100, 'currency': 'USD'}",
			"examples":[{"old":{"amount":5},"new":{"amount":500,"currency":"USD"}}]}`,
		`{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100, 'currency': 'EUR'}"},
			"examples":[{"old":{"amount":5},"new":{"amount":5}}]}`,
	}
	withFactor := []string{
		formats[1].schema,
		`{"schema":{},"upcast":"{'amount': data.amount * 10}","examples":[{"old":{"amount":5},"new":{"amount":50}}]}`,
		`{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100}"},"examples":[{"old":{"amount":5},"new":{"amount":5}}]}`,
	}
	ordinary := []string{formats[1].schema, formats[2].schema, formats[3].schema, formats[4].schema}
	for name, test := range map[string]struct{ registered, folder []string }{
		"same data":                        {ordinary[:2], ordinary[:1]},
		"another unit":                     {ordinary[:3], ordinary[:2]},
		"renamed field without a downcast": {ordinary, ordinary[:3]},
		"corrected constant":               {withCorrection, withCorrection[:2]},
		"corrected factor":                 {withFactor, withFactor[:2]},
		"upcast and its correction":        {withCorrection, withCorrection[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
				s.must(s.applyFolder(test.registered, count))
				s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
				s.pay(len(test.registered), "order-1", "ann", 70, "").Check(t, 201)
				s.upgrade()

				s.must(s.applyFolder(test.folder, count))
				s.Get("/v1/projections/orders").Check(t, 200, fmt.Sprintf(`"schemas":{"Paid":%d}`, len(test.folder)))
				s.wantSum("orders", "order-1", 2)
			})
		})
	}
}

// An upcast cannot fail by copying a field that the previous one always yields, so bypassing both repairs nothing.
func TestPins_FolderLacksCorrectionOfTwoUpcasts(t *testing.T) {
	const sum = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.?total.orValue(0)}"}}`
	for name, test := range map[string]struct {
		entry    string
		isRepair bool
	}{
		"required field": {"'total': data.amount", false},
		"optional field": {"?'total': data.?amount", true},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
				schemas := []string{
					formats[1].schema,
					`{"schema":{},"upcast":"{` + test.entry + `}","examples":[{"old":{"amount":5},"new":{"total":5}}]}`,
					`{"schema":{},"upcast":"{'total': data.total, 'currency': 'USD'}",
						"examples":[{"old":{"total":5},"new":{"total":5,"currency":"USD"}}]}`,
					`{"schema":{},"upcast":"data","from":{"1":"{` + test.entry + `, 'currency': 'EUR'}"},
						"examples":[{"old":{"total":5},"new":{"total":5}}]}`,
				}
				s.must(s.applyFolder(schemas, sum))
				s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
				s.upgrade()

				if test.isRepair {
					s.wantOpenQuestion(s.plan(schemas[:3], sum))
				} else {
					s.must(s.applyFolder(schemas[:3], sum))
				}
				s.wantSum("orders", "order-1", 70)
			})
		})
	}
}

// A correction that repeats an upcast's entry still repairs it if it bypasses an earlier upcast that drops the entry's input.
func TestPins_FolderLacksRepairOfDroppedField(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const sum = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
		const withGift = `"{'amount': data.amount, 'gift': data.gift}"`
		const examples = `"examples":[{"old":{"amount":5,"gift":1},"new":{"amount":5,"gift":1}}]`
		schemas := []string{
			formats[1].schema,
			`{"schema":{},"upcast":"{'amount': data.amount}","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`,
			`{"schema":{},"upcast":` + withGift + `,` + examples + `}`,
			`{"schema":{},"upcast":"data","from":{"1":` + withGift + `},` + examples + `}`,
		}
		s.must(s.applyFolder(schemas, sum))
		s.pay(1, "order-1", "ann", 70, `,"gift":1`).Check(t, 201)
		// The dry run rejects rules that fail for every event.
		s.Post("/v1/streams/order-2/events?schema=Paid:3", `{"type":"Paid","data":{"amount":70,"gift":1}}`).Check(t, 201)
		s.upgrade()

		s.wantOpenQuestion(s.plan(schemas[:3], sum))
		s.wantSum("orders", "order-1", 70)
	})
}

// An upcast that reads the data as a whole renames no field, so rules that read one more field are not a rollback.
func TestPins_FolderLacksDefaultBesideWholeData(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const second = `{"schema":{},"upcast":"{'amount': data.amount, 'gift': data.?gift.orValue(1), 'raw': data}",
			"examples":[{"old":{"amount":5},"new":{"amount":5,"gift":1,"raw":{"amount":5}}}]}`
		s.must(s.applyFolder([]string{formats[1].schema, second}, orders(1)))
		s.upgrade()
		s.wantError(s.apply(1, strings.Replace(orders(1), "{'sum'", "{'coupon': event.data.?coupon.orValue(0), 'sum'", 1)), "which version")
	})
}

// Rules that return to a field's old name are a rollback, even if the later version also has a default for another field.
func TestPins_FirstApplyRollsBackRenameWithDefault(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const second = `{"schema":{},"upcast":"{'total': data.amount, 'gift': data.?gift.orValue(0)}",
			"examples":[{"old":{"amount":5},"new":{"total":5,"gift":0}}]}`
		s.must(s.applyFolder([]string{formats[1].schema, second}, strings.ReplaceAll(orders(1), "amount", "total")))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.upgrade()
		s.must(s.apply(1, orders(1)))
		s.wantSum("orders", "order-1", 70)
	})
}

// An older client must not change the unit while a definition records its version, or after one that had an unrelated edit.
func TestPins_ResubmissionAroundRecording(t *testing.T) {
	const sum = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
	for name, isBuilding := range map[string]bool{"building": true, "live": false} {
		t.Run(name, func(t *testing.T) {
			withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
				s.must(s.apply(1, sum))
				s.must(s.apply(1, with(sum, `"ends":{"Closed":true}`)))
				s.must(s.apply(1, sum))
				s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
				s.must(s.apply(3))
				s.upgrade()

				edited := with(sum, `"ends":{"Archived":true}`)
				if isBuilding {
					s.Store.Paused.Store(true)
					s.Do("PUT", "/v1/projections/orders", edited, apitest.IsJSON, "Cairn-Schemas: Paid:3").Check(t, 202)
					s.Do("PUT", "/v1/projections/orders", sum, apitest.IsJSON, "Cairn-Schemas: Paid:1").Check(t, 202)
					s.Store.Paused.Store(false)
					s.Store.Enforce()
				} else {
					s.must(s.apply(3, edited))
				}
				s.must(s.define(1, "orders", sum))
				s.wantSum("orders", "order-1", 7000)
			})
		})
	}
}

// An optional field that no version has does not hide the default of another field.
func TestPins_FolderLacksDefaultBesideAbsentField(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const sum = `{"name":"orders","init":{"sum":0},
			"when":{"Paid":"{'sum': state.sum + event.data.?gift.orValue(0) - event.data.?refund.orValue(0)}"}}`
		const second = `{"schema":{},"upcast":"{'amount': data.amount, 'gift': data.?gift.orValue(1)}",
			"examples":[{"old":{"amount":5},"new":{"amount":5,"gift":1}}]}`
		s.must(s.applyFolder([]string{formats[1].schema, second}, sum))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.upgrade()

		s.wantOpenQuestion(s.plan(schemasThrough(1), sum))
		s.wantSum("orders", "order-1", 1)
	})
}

// Rules that read a field which only the folder's version has can only be written for that version.
func TestPins_FirstApplyRollsBackRename(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(4, orders(4)))
		s.pay(4, "order-1", "ann", 70, "").Check(t, 201)
		s.upgrade()
		s.must(s.apply(3, orders(3)))
		s.wantSum("orders", "order-1", 7000)
	})
}

// An application that submits its current definition again is not rolling back, even if the projection's history has its rules.
func TestPins_ResubmissionKeepsUnit(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const sum = `{"name":"orders","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
		s.must(s.apply(1, sum))
		s.must(s.apply(1, with(sum, `"ends":{"Closed":true}`)))
		s.must(s.apply(1, sum))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.must(s.apply(3))
		s.upgrade()
		s.wantSum("orders", "order-1", 7000)

		s.must(s.define(1, "orders", sum))
		s.wantSum("orders", "order-1", 7000)

		s.must(s.apply(3, sum)) // records the version
		s.wantSum("orders", "order-1", 7000)
		s.must(s.define(1, "orders", sum))
		s.wantSum("orders", "order-1", 7000)
	})
}

// An application that defines its projections at startup must not rebuild them merely because the cluster version has advanced.
func TestPins_ResubmissionWithoutPinsBuildsNothing(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(3, orders(3)))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.upgrade()

		before := s.Store.Last()
		s.must(s.define(0, "orders", orders(3)))
		if got := s.Store.Last(); got != before {
			t.Errorf("an unchanged definition appended %d events, want none", got-before)
		}
		s.wantSum("orders", "order-1", 7000)
	})
}

// Recording the version that a projection receives changes no row, so it needs no force even if all rows have stopped.
func TestPins_RecordedForStoppedRows(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		const failing = `{"name":"orders","when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`
		s.must(s.apply(1, failing))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.upgrade()

		s.must(s.apply(1, failing))
		s.Get("/v1/projections/orders").Check(t, 200, `"schemas":{"Paid":1}`)
		s.wantError(s.apply(1, strings.Replace(failing, "state.sum", "state.total", 1)), "fails for every event")
		s.wantError(s.apply(3, with(failing, `"schemas":{"Paid":3}`)), "fails for every event")
	})
}

func TestPins_UnrelatedEditKeepsMeaning(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.wantError(s.define(3, "orders", orders(3)), "register that version")
		s.must(s.apply(3))
		s.wantError(s.apply(3, strings.Replace(orders(1), "{'sum'", "{'x': 1, 'sum'", 1)), "which version")
		s.must(s.apply(4, total("orders", "event.stream", 1, 600))) // only the earlier version has the field
		s.pay(4, "order-1", "ann", 600, "").Check(t, 201)
		s.wantSum("orders", "order-1", 670)
	})
}

func TestPins_DefaultNeedsNoDowncast(t *testing.T) {
	for _, upcast := range []string{
		"{'amount': data.amount, 'gift': data.?gift.orValue(0)}",
		"has(data.gift) ? data : {'amount': data.amount, 'gift': 0}",
	} {
		withOrder(t, func(t *testing.T, s shop) {
			s.must(s.applyFolder([]string{formats[1].schema, `{"schema":{},"upcast":"` + upcast + `","examples":[{"old":{"amount":5},"new":{"amount":5,"gift":0}}]}`}))
			s.pay(2, "order-1", "ann", 1, `,"gift":2`).Check(t, 201)
			s.Get("/v1/projections/orders/rows/order-1").Check(t, 200, `{"gifts":2,"sum":71}`)
		})
	}
}

// An application may define its projections without waiting for its schema.
func TestPins_PendingSchema(t *testing.T) {
	for _, abandons := range []bool{false, true} {
		withOrder(t, func(t *testing.T, s shop) {
			s.must(s.apply(2))
			s.Store.Paused.Store(true)
			s.Do("PUT", "/v1/types/Paid/schemas/3", formats[3].schema, apitest.IsJSON).Check(t, 202)
			s.Do("PUT", "/v1/projections/orders", orders(3), apitest.IsJSON, "Cairn-Schemas: Paid:3").Check(t, 202)
			wantSum := 7000
			if abandons {
				s.Do("DELETE", "/v1/releases/pending", "").Check(t, 204)
				wantSum = 70
			}
			s.Store.Paused.Store(false)
			s.Store.Enforce()
			s.wantSum("orders", "order-1", wantSum)
			s.pay(1, "order-1", "ann", 501, "").Check(t, 409, "guard-failed")
		})
	}
}

// A schema that was registered without a release stays in the log if it is abandoned. Its number is then free again.
func TestPlan_IgnoresAbandonedSchema(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(1, sum))
		s.Store.Paused.Store(true)
		s.Do("PUT", "/v1/types/Paid/schemas/2", formats[3].schema, apitest.IsJSON).Check(t, 202)
		s.upgrade()
		pending, _, _ := s.Store.Machine.Catalog().Pending()
		s.commit(rows.AbandonCommand(pending.ID, "it is blocked"))
		s.Store.Paused.Store(false)
		s.must(s.apply(2, sum))
	})
}

// A guard may test event.type without spelling out the name, so it must see the name that it was written for.
func TestPins_GuardSeesItsTypeName(t *testing.T) {
	closed := func(rule string) string {
		return `{"name":"closed","when":{"Closed":"{}"},"guards":{"*":[{"rule":"` + rule + `"}]}}`
	}
	earlier, later := closed("!event.type.endsWith('aid')"), closed("!event.type.endsWith('ettled')")
	withShop(t, newest, func(t *testing.T, s shop) {
		for _, release := range []struct {
			version    int
			definition string
		}{{1, earlier}, {5, later}, {1, earlier}, {5, earlier}, {5, later}, {1, closed("event.type != 'Paid'")}} {
			s.must(s.apply(release.version, release.definition))
			s.pay(1, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")
			s.pay(release.version, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")
		}
	})
}

// Editing another part of the definition does not show that such a guard was written for the new name.
func TestPins_UnchangedGuardKeepsItsTypeName(t *testing.T) {
	const before = `{"name":"closed","when":{"Closed":"{}"},"guards":{"*":[{"rule":"!event.type.endsWith('aid')"}]}}`
	edits := map[string]string{
		"rule":  strings.Replace(before, `"when":{`, `"when":{"Opened":"{}",`, 1),
		"match": with(before, `"match":{"category":"order"}`),
		"guard": strings.Replace(before, `"*":[`, `"*":[{"rule":"event.stream != ''"},`, 1),
	}
	// The projection precedes the first schema, so it has recorded no version.
	releases := map[string]func(s shop, edited string){
		"with the rename": func(s shop, edited string) { s.must(s.apply(5, edited)) },
		"after the rename": func(s shop, edited string) {
			s.must(s.apply(5, before))
			s.must(s.apply(5, edited))
		},
		"by a client": func(s shop, edited string) {
			s.must(s.apply(5, before))
			s.must(s.define(0, "closed", edited))
		},
	}
	for part, edited := range edits {
		for when, release := range releases {
			t.Run(part+" "+when, func(t *testing.T) {
				withShop(t, newest, func(t *testing.T, s shop) {
					s.must(s.apply(0, before))
					release(s, edited)
					s.pay(1, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")
					s.pay(5, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")

					s.must(s.apply(5, strings.Replace(edited, "'aid'", "'ettled'", 1)))
					s.pay(5, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")
				})
			})
		}
	}
}

// A new unit does not concern a projection that never reads the converted field. Its folder needs no version and no downcast,
// and the clients of both versions can decide from its rows.
func TestPins_UnreadFieldNeedsNoDeclaration(t *testing.T) {
	const payments = `{"name":"payments","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + 1}"},"guards":{"Paid":[{"rule":"event.data.by != ''"}]}}`
	schemas := []string{
		formats[1].schema,
		`{"schema":{},"upcast":"{'amount': data.amount * 100, 'by': data.by}","examples":[{"old":{"amount":5,"by":"a"},"new":{"amount":500,"by":"a"}}]}`,
	}
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.applyFolder(schemas[:1], payments))
		s.pay(1, "order-1", "ann", 70, "").Check(t, 201)
		s.must(s.applyFolder(schemas, payments))
		s.pay(2, "order-1", "ann", 500, "").Check(t, 201)
		s.wantSum("payments", "order-1", 2)

		for version := range 3 {
			_, err := client.Decide(t.Context(), s.client(version), client.Decider[map[string]int]{
				Row: client.RowKey{Projection: "payments", Key: "order-1"},
				Decide: func(*map[string]int) ([]event.Event, error) {
					return []event.Event{{Stream: "order-1", Type: "Sent"}}, nil
				},
			})
			if err != nil {
				t.Errorf("decision with version %d: %v", version, err)
			}
		}
		s.must(s.applyFolder(schemas[:1], payments))
		s.wantSum("payments", "order-1", 2)
	})
}
