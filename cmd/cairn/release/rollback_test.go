package release

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"cairn/fsm/projection"
	"cairn/httpapi/apitest"
)

const budget = `{"name":"budget","key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"},
	"guards":{"Paid":[{"rule":"state.sum + event.data.amount <= 100"}]}}`

// withRule adds a rule for the type Fee to a definition.
func withRule(definition, rule string) string {
	return strings.Replace(definition, `"when":{`, `"when":{"Fee":"`+rule+`",`, 1)
}

const countFee = "{'sum': state.sum + event.data.amount}"

func (s shop) chargeFee() {
	s.Post("/v1/streams/order-2/events", `{"type":"Fee","data":{"amount":30,"note":"`+strings.Repeat("n", 600)+`"}}`).Check(s.t, 201)
}

func TestRollback_KeepsNewerTypeInGuardedTotal(t *testing.T) {
	for _, wipes := range []bool{false, true} {
		withOrder(t, func(t *testing.T, s shop) {
			s.must(s.apply(1, budget))
			s.must(s.apply(1, withRule(budget, countFee)))
			s.chargeFee()
			if wipes {
				s.Do("DELETE", "/v1/streams/order-2", "").Check(t, 200)
				s.wipe()
			}
			s.wantError(s.apply(1, budget), "first event of type Fee")
			s.wantError(s.define(1, "budget", budget), "first event of type Fee")
			s.pay(1, "order-1", "ann", 1, "").Check(t, 409, "guard-failed")

			s.must(s.apply(1, withRule(budget, "{}")))
			s.must(s.define(1, "budget", budget)) // the previous application starts once the loss is accepted
			s.wantSum("budget", "all", 70)
		})
	}
}

// Any edit ends the check, so one message must name all types. The guard depends on the fee only by way of another field.
func TestRollback_NamesEveryForgottenType(t *testing.T) {
	const first = `{"name":"budget","key":"'all'","init":{"sum":0,"fees":0},"when":{"Paid":"{'sum': state.sum + state.fees}"},
		"guards":{"Paid":[{"rule":"state.sum <= 100"}]}}`
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.apply(1, first))
		s.must(s.apply(1, withRule(first, `{'fees': state.fees + 1}","Tax":"{'sum': state.sum + 1}`)))
		s.chargeFee()
		s.Post("/v1/streams/order-2/events", `{"type":"Tax","data":{}}`).Check(t, 201)
		s.wantError(s.apply(1, first), "type Fee and of type Tax")
	})
}

// These changes also drop a rule, but nothing suggests that a guard would then miss an event by accident.
func TestRollback_AcceptsHarmlessLossOfRule(t *testing.T) {
	stateless := strings.Replace(budget, "state.sum + event.data.amount <=", "event.data.amount <=", 1)
	for name, c := range map[string]struct {
		first, last, rule    string
		feeBefore, feeDuring bool
		erasesFee            bool
	}{
		"no such event":           {first: budget, last: budget},
		"ignored before":          {first: budget, last: budget, feeBefore: true, feeDuring: true},
		"erased":                  {first: budget, last: budget, feeDuring: true, erasesFee: true},
		"guards ignore the rows":  {first: stateless, last: stateless, feeDuring: true},
		"an unguarded field":      {first: budget, last: budget, rule: "{'fees': 1}", feeDuring: true},
		"an edit, not a rollback": {first: budget, last: strings.Replace(budget, "100", "200", 1), feeDuring: true},
	} {
		t.Run(name, func(t *testing.T) {
			withOrder(t, func(t *testing.T, s shop) {
				s.must(s.apply(1, c.first))
				if c.feeBefore {
					s.chargeFee()
				}
				s.must(s.apply(1, withRule(c.first, cmp.Or(c.rule, countFee))))
				if c.feeDuring {
					s.chargeFee()
				}
				if c.erasesFee {
					s.erase(s.Store.Last())
				}
				s.must(s.apply(1, c.last))
				s.wantSum("budget", "all", 70)
			})
		})
	}
}

func TestRollback_NotesLaterSchemas(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.apply(2))
		steps := s.plan([]string{formats[1].schema}).Steps
		if got := steps[1]; got.Name != "Paid/2" || !strings.Contains(strings.Join(got.Notes, ""), "stay in force") {
			t.Errorf("second step = %+v, want Paid/2 with a note that it stays in force", got)
		}
	})
}

// The CLI's question offers this answer, so nodes must accept it although the guards then decide differently.
func TestPins_StatedVersionGivesGuardsNewValues(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.wantError(s.apply(3, orders(1)), `"schemas: {Paid: 3}"`)
		s.must(s.apply(3, with(orders(1), `"schemas":{"Paid":3}`)))
		s.pay(3, "order-1", "ann", 6, "").Check(t, 409, "guard-failed")
	})
}

func TestPins_WarnsOfIdleVersions(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.define(0, "idle", `{"schemas":{"Paid":1},"readers":{"Piad":[1]},"when":{"Sent":"{}"}}`))
		s.Get("/v1/projections/idle").Check(t, 200, "schemas.Paid: has no effect", "readers.Piad: has no effect")
		s.must(s.apply(1, with(orders(1), `"readers":{"Paid":[7]}`)))
		s.Get("/v1/projections/orders").Check(t, 200, "has no schema 7")
	})
}

// The CLI of release 0.8 rejects a definition with an unknown member, and pipelines that roll back may still use it.
func TestPins_StatusKeepsEarlierDefinitionFormat(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		status, err := s.client(0).Projection(t.Context(), "orders")
		s.must(err)
		if strings.Contains(string(status.Definition), "schemas") {
			t.Errorf("definition = %s, want no member schemas", status.Definition)
		}
		full, err := status.FullDefinition()
		s.must(err)
		d, err := projection.ParseDefinition("orders", full)
		s.must(err)
		if !s.Store.Machine.Catalog().Defines(d) {
			t.Errorf("full definition = %s, want the stored one", full)
		}
		s.Get("/v1/projections/orders?accept=application/yaml").Check(t, 200, "schemas:")
	})
}

func TestRollback_WarnsOfTypeWithoutEvents(t *testing.T) {
	withOrder(t, func(t *testing.T, s shop) {
		s.must(s.apply(1, budget))
		s.must(s.apply(1, withRule(budget, countFee)))
		notes := s.plan([]string{formats[1].schema}, budget).Steps[1].Notes
		if !strings.Contains(strings.Join(notes, ""), "Fee no longer count") {
			t.Errorf("notes = %q, want one about Fee", notes)
		}
	})
}

// The earlier rule takes every kind except a credit for a debit, so it would turn a bonus into one.
func TestRollback_WidenedEnum(t *testing.T) {
	const example = `"examples":[{"old":{"kind":"credit","amount":1},"new":{"kind":"credit","amount":1}}]`
	schemas := []string{
		`{"schema":{"properties":{"kind":{"enum":["credit","debit"]}}}}`,
		`{"schema":{},"upcast":"data",` + example + `}`,
		`{"schema":{},"upcast":"data","downcast":"{'kind': data.kind == 'bonus' ? 'credit' : data.kind, 'amount': data.amount}","from":{"1":"data"},` + example + `}`,
	}
	earlier := strings.Replace(budget, "+ event.data.amount}", "+ (event.data.kind == 'credit' ? 1 : -1) * event.data.amount}", 1)
	later := strings.Replace(earlier, "== 'credit'", "!= 'debit'", 1)
	for _, kind := range []string{"credit", "bonus"} {
		withShop(t, newest, func(t *testing.T, s shop) {
			s.must(s.applyFolder(schemas[:1], earlier))
			s.must(s.applyFolder(schemas[:2], later))
			s.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"kind":"`+kind+`","amount":30}}`).Check(t, 201)
			if kind == "bonus" {
				s.wantError(s.applyFolder(schemas[:1], earlier), `in the field "kind"`)
				s.must(s.applyFolder(schemas))
			}
			s.must(s.applyFolder(schemas[:1], earlier))
			s.wantSum("budget", "all", 30)
		})
	}
}

// During a deployment, a message may be delivered to the code of one version, and again to that of another.
func TestRedelivery_AcrossSchemaVersions(t *testing.T) {
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.apply(len(formats)))
		send := func(id string, version, euros int) apitest.Answer {
			f := formats[version]
			body := fmt.Sprintf(`{"id":%q,"type":%q,"data":{%q:%d,"by":"ann"}}`, id, f.typ, f.field, euros*f.perEuro)
			return s.Post(fmt.Sprintf("/v1/streams/order-1/events?schema=Paid:%d", version), body)
		}
		for first := range formats {
			id := fmt.Sprint("message-", first)
			send(id, first, 7).Check(t, 201)
			for again := range formats {
				send(id, again, 7).Check(t, 200, `"duplicate":true`)
				send(id, again, 8).Check(t, 409, "id-reused")
			}
		}
	})
}

// Only a text on which a guard depends prevents a rollback, however deeply it is nested.
func TestRollback_FindsGuardedText(t *testing.T) {
	schemas := []string{
		`{"schema":{"properties":{"note":{"maxLength":2},"payment":{"properties":{"kind":{"enum":["credit"]}}}}}}`,
		`{"schema":{},"upcast":"data","examples":[{"old":{"note":"","payment":{"kind":"credit"},"amount":1},"new":{"note":"","payment":{"kind":"credit"},"amount":1}}]}`,
	}
	earlier := strings.Replace(budget, "+ event.data.amount}", "+ (event.data.payment.kind == 'credit' ? 1 : -1), 'note': event.data.note}", 1)
	for _, kind := range []string{"credit", "bonus"} {
		withShop(t, newest, func(t *testing.T, s shop) {
			s.must(s.applyFolder(schemas[:1], earlier))
			s.must(s.applyFolder(schemas, strings.Replace(earlier, "== 'credit'", "!= 'debit'", 1)))
			s.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"note":"long","payment":{"kind":"`+kind+`"},"amount":1}}`).Check(t, 201)
			if err := s.applyFolder(schemas[:1], earlier); kind == "bonus" {
				s.wantError(err, `in the field "payment"`)
			} else {
				s.must(err)
			}
		})
	}
}

// The downcast drops the currency, so only the upcast of the original shows whether an event in the new version repeats it.
func TestRedelivery_LossyDowncast(t *testing.T) {
	const priced = `{"schema":{},"upcast":"{'amount': data.amount, 'currency': 'EUR'}","downcast":"{'amount': data.amount}",
		"examples":[{"old":{"amount":3},"new":{"amount":3,"currency":"EUR"}}]}`
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.applyFolder([]string{formats[1].schema, priced}))
		s.Post("/v1/streams/order-1/events?schema=Paid:1", `{"id":"x","type":"Paid","data":{"amount":3}}`).Check(t, 201)
		s.Post("/v1/streams/order-1/events?schema=Paid:2", `{"id":"x","type":"Paid","data":{"amount":3,"currency":"EUR"}}`).Check(t, 200, `"duplicate":true`)
		s.Post("/v1/streams/order-1/events?schema=Paid:2", `{"id":"x","type":"Paid","data":{"amount":3,"currency":"USD"}}`).Check(t, 409, "id-reused")
	})
}
