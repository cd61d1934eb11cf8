package release

import (
	"context"
	"strings"
	"testing"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
)

const sum = `{"name":"all","key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`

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
	for _, wipesFirst := range []bool{false, true} {
		withOrder(t, func(t *testing.T, s shop) {
			m := s.Store.Machine
			s.must(s.define(0, "all", sum))
			body, err := rows.Definition(m, "all", []byte(strings.Replace(sum, "event.data.amount", "size(event.data.by)", 1)))
			s.must(err)
			_, err = rows.KeepDeleted(t.Context(), m, &body, false /* mayDrop */)
			s.must(err)
			s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
			found, err := removal.FindPermitCandidates(t.Context(), m, 0, s.Store.Last(), 0)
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
			release, err := found.PermitCommand()
			s.must(err)
			if outcomes, err := s.Store.Apply(s.Store.Now(), release); err != nil || outcomes[0].Code != event.NotNow {
				t.Errorf("outdated release of payloads: got %+v, %v; want a transient refusal", outcomes, err)
			}
		})
	}
}

// A search of the deleted events that runs out of time must not decide the outcome, even if their loss is accepted.
func TestRetained_LeaderFinishesSearch(t *testing.T) {
	for rule, wantSum := range map[string]int{"2 * event.data.amount": 142, "size(event.data.by)": 3} {
		withOrder(t, func(t *testing.T, s shop) {
			s.must(s.define(0, "all", sum))
			s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
			s.wipe()
			s.pay(1, "order-2", "ann", 1, "").Check(t, 201)
			s.must(s.apply(2))

			m := s.Store.Machine
			edited := with(strings.Replace(sum, "event.data.amount", rule, 1), `"schemas":{"Paid":1}`)
			body, err := rows.Definition(m, "all", []byte(edited))
			s.must(err)
			expired, cancel := context.WithTimeout(t.Context(), 0)
			defer cancel()
			_, err = rows.KeepDeleted(expired, m, &body, true /* mayDrop */)
			s.must(err)
			s.commit(event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, event.CheckedDefinition{ProjectionDefined: body, MayDropDeleted: true}))
			s.Store.Enforce()
			s.wantSum("all", "all", wantSum)
		})
	}
}

func TestRetained_CorrectedUpcast(t *testing.T) {
	const corrected = `{"schema":{},"upcast":"data","from":{"1":"{'amount': data.amount * 100, 'by': data.by}"},
		"examples":[{"old":{"amount":5,"by":"a"},"new":{"amount":5,"by":"a"}},{"schema":1,"old":{"amount":5,"by":"a"},"new":{"amount":500,"by":"a"}}]}`
	wrongFactor := strings.NewReplacer("100", "10", "500", "50").Replace(formats[3].schema)
	for name, c := range map[string]struct {
		clusterVersion uint32
		wrong          string
		predatesSchema bool
	}{
		"wrong factor":        {newest, wrongFactor, false},
		"lost precision":      {newest, strings.Replace(formats[3].schema, "data.amount *", "int(data.amount) *", 1), false},
		"before first schema": {newest, wrongFactor, true},
		"earlier extract":     {event.ClusterVersionReleases, wrongFactor, false},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, c.clusterVersion, func(t *testing.T, s shop) {
				if !c.predatesSchema {
					s.must(s.apply(1))
				}
				s.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":70.5,"by":"`+strings.Repeat("a", 600)+`"}}`).Check(t, 201)
				s.must(s.applyFolder([]string{formats[1].schema, c.wrong}, sum))
				s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
				s.wipe()
				if c.clusterVersion < newest {
					s.upgrade()
				}
				s.must(s.applyFolder([]string{formats[1].schema, c.wrong, corrected}, sum))
				s.wantSum("all", "all", 7050)
				s.must(s.define(2, "all", sum)) // an instance of the previous release does not undo the correction
				s.wantSum("all", "all", 7050)
			})
		})
	}
}

// The default that an upcast supplies must not stand in for the value that a deleted event had.
func TestRetained_InventsNoValue(t *testing.T) {
	schemas := []string{formats[1].schema, `{"schema":{},"upcast":"{'amount': data.amount, 'fee': 0}","examples":[{"old":{"amount":5},"new":{"amount":5,"fee":0}}]}`}
	for version := 1; version <= 2; version++ {
		withOrder(t, func(t *testing.T, s shop) {
			s.must(s.apply(1, sum))
			s.must(s.applyFolder(schemas, sum))
			s.pay(version, "order-2", "ann", 100, `,"fee":7`).Check(t, 201)
			s.Do("DELETE", "/v1/streams/order-2", "").Check(t, 200)
			s.wipe()
			err := s.applyFolder(schemas, strings.Replace(sum, "data.amount", "data.amount + event.data.fee", 1))
			if version == 1 {
				s.must(err)
			} else {
				s.wantError(err, "--drop-deleted all")
			}
			s.wantSum("all", "all", 170)
		})
	}
}

func TestRetained_NewRules(t *testing.T) {
	const open = `{"name":"open","when":{"Paid":"{'sum': event.data.amount}"}}`
	for _, wipesFirst := range []bool{false, true} {
		withOrder(t, func(t *testing.T, s shop) {
			s.must(s.apply(1, sum, open))
			s.Post("/v1/streams/order-1/events", `{"type":"Shipped","data":{}}`).Check(t, 201)
			s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
			if wipesFirst {
				s.wipe()
			}
			s.must(s.apply(1, strings.Replace(sum, `"when":{`, `"when":{"Shipped":"{'sum': state.sum + 1}",`, 1), with(open, `"key":"'other'"`)))
			s.wantSum("all", "all", 71)
			s.Get("/v1/projections/open/rows/other").Check(t, 404) // the row has ended with its stream
		})
	}
}

// An upcast may reduce personal data to what a projection needs. The extract must not retain the original.
func TestRetained_OmitsStoredText(t *testing.T) {
	const initial = `{"schema":{},"upcast":"{'by': data.by.substring(0, 1)}","examples":[{"old":{"by":"ann"},"new":{"by":"a"}}]}`
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.applyFolder([]string{formats[1].schema, initial}, `{"name":"initials","key":"event.data.by","when":{"Paid":"{}"}}`))
		s.pay(1, "order-1", "zoe", 1, "").Check(t, 201)
		s.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
		s.wipe()
		if got := s.Get("/v1/streams/$extracts/events").Body; strings.Contains(got, "zoe") || !strings.Contains(got, `"by":"z"`) {
			t.Errorf("extracts = %s, want only the initial", got)
		}
	})
}
