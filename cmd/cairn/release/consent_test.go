package release

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/httpapi/apitest"
)

// These are terms for sums.
const (
	doubling = "event.data.amount * 2"               // changes every row
	withGift = "event.data.amount + event.data.gift" // stops a row at a payment without a gift
)

// sums returns a projection that adds a term for each payment, and whose guard reads the sum.
func sums(term string) string {
	return fmt.Sprintf(`{"name":"sums","match":{"category":"order"},"init":{"sum":0},"when":{"Paid":"{'sum': state.sum + %s}"},
		"guards":{"Paid":[{"rule":"state.sum < 9000"}]}}`, term)
}

// withReleasedSums runs a test after sums was released under the edition, with a row of 5.
func withReleasedSums(t *testing.T, clusterVersion uint32, test func(t *testing.T, s shop)) {
	t.Helper()
	withShop(t, clusterVersion, func(t *testing.T, s shop) {
		s.must(s.editionPlan(sums("event.data.amount")).Apply(t.Context(), quiet))
		s.pay(1, "order-1", "a", 5, `,"gift":0`).Check(t, 201)
		test(t, s)
	})
}

func (s shop) planWith(consent Consent, definition string) *Plan {
	plan, err := NewPlan(s.t.Context(), s.client(0), newest, s.load(schemasThrough(1), definition), consent)
	s.must(err)
	return plan
}

func TestConsent_EveryRoute(t *testing.T) {
	routes := map[string]func(s shop, consents bool) error{
		"definition": func(s shop, consents bool) error {
			_, _, err := s.client(0).DefineProjectionWith(s.t.Context(), "sums", []byte(sums(doubling)), client.DefineOptions{Force: consents})
			return err
		},
		"folder with --stop-rows": func(s shop, consents bool) error {
			return s.planWith(Consent{StopRows: consents, Accept: []string{"other"}}, sums(doubling)).Apply(s.t.Context(), quiet)
		},
		"plan with --accept": func(s shop, consents bool) error {
			var consent Consent
			if consents {
				consent.Accept = []string{"sums"}
			}
			plan := s.planWith(consent, sums(doubling))
			s.must(plan.Compare(s.t.Context()))
			if isRefused := plan.Err() != nil; isRefused == consents {
				s.t.Errorf("got plan error %v with consent = %t, want one exactly without consent", plan.Err(), consents)
			}
			return plan.Apply(s.t.Context(), quiet)
		},
	}
	for name, change := range routes {
		t.Run(name, func(t *testing.T) {
			withReleasedSums(t, newest, func(_ *testing.T, s shop) {
				s.wantError(change(s, false), "guard")
				s.wantSum("sums", "order-1", 5)
				s.must(change(s, true))
				s.wantSum("sums", "order-1", 10)
			})
		})
	}
}

func TestConsent_CorrectedUpcast(t *testing.T) {
	const (
		faulty = `{"schema":{},"upcast":"data.with({'amount': data.amount * 10})","downcast":"data.with({'amount': data.amount / 10})",
			"examples":[{"old":{"amount":5},"new":{"amount":50}}]}`
		fixed = `{"schema":{},"upcast":"data","from":{"1":"data.with({'amount': data.amount * 100})"},
			"downcast":"data.with({'amount': data.amount / 100})",
			"examples":[{"old":{"amount":500},"new":{"amount":500}},{"schema":1,"old":{"amount":5},"new":{"amount":500}}]}`
	)
	withReleasedSums(t, newest, func(t *testing.T, s shop) {
		s.Do("PUT", "/v1/types/Paid/schemas/2", faulty, apitest.IsJSON).Check(t, 201) // the projection keeps version 1
		s.Do("PUT", "/v1/projections/sums?force=true", with(sums("event.data.amount"), `"schemas":{"Paid":2}`), apitest.IsJSON).Check(t, 202)
		s.Do("PUT", "/v1/types/Paid/schemas/3", fixed, apitest.IsJSON).Check(t, 422, "a value in projection sums", "--stop-rows")
		s.wantSum("sums", "order-1", 50)
		s.Do("PUT", "/v1/types/Paid/schemas/3?stop_rows=true", fixed, apitest.IsJSON).Check(t, 201)
		s.wantSum("sums", "order-1", 500)
	})
}

func TestConsent_OutlastsHarmlessRedefinition(t *testing.T) {
	withReleasedSums(t, newest, func(t *testing.T, s shop) {
		s.must(s.define(0, "sums", sums("event.data.amount + 0")))
		s.must(s.define(0, "sums", sums("0 + event.data.amount")))
		s.wantError(s.define(0, "sums", sums(doubling)), "released under an edition")

		v := s.Store.Machine.View(0)
		defer v.Close()
		restored, err := projection.RestoreCatalog(s.Store.Machine.Catalog().Save(), v.Stored)
		s.must(err)
		if !restored.UnderEdition("sums") {
			t.Error("the projection of a restored catalog is not under the edition, want it to be")
		}

		s.must(s.client(0).DeleteProjection(t.Context(), "sums"))
		s.must(s.define(0, "sums", sums("event.data.amount")))
		s.must(s.define(0, "sums", sums(doubling)))
	})
}

func TestConsent_SparesProjectionThatLeftEditionEarlier(t *testing.T) {
	withShop(t, event.ClusterVersionConsent-1, func(t *testing.T, s shop) {
		s.must(s.define(0, "sums", with(sums("event.data.amount"), `"edition":2027`)))
		s.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
		s.must(s.define(0, "sums", sums(doubling)))
		s.upgrade()
		s.must(s.define(0, "sums", sums("event.data.amount")))
		s.wantSum("sums", "order-1", 5)
	})
}

// redefineBehindSchema pauses activations, submits a schema and then a redefinition of sums, and returns the latter's position.
func (s shop) redefineBehindSchema() uint64 {
	s.Store.Paused.Store(true)
	s.Do("PUT", "/v1/types/Paid/schemas/2", formats[2].schema, apitest.IsJSON).Check(s.t, 202)
	s.Do("PUT", "/v1/projections/sums", sums(doubling), apitest.IsJSON).Check(s.t, 202)
	return s.Store.Machine.Catalog().Newest("sums").Defined
}

// A redefinition that would go live with another client's schema must neither escape the check nor make that schema fail.
func TestConsent_RedefinitionWaitsForSchema(t *testing.T) {
	withReleasedSums(t, newest, func(t *testing.T, s shop) {
		defined := s.redefineBehindSchema()
		s.Store.Paused.Store(false)
		s.Store.Enforce()
		if err := s.client(0).WaitLive(t.Context(), "sums", defined, nil); !errors.Is(err, client.ErrReleaseAbandoned) {
			t.Errorf("waiting for the redefinition: got error %v, want %v", err, client.ErrReleaseAbandoned)
		}
		s.wantSum("sums", "order-1", 5)
		if got := s.Store.Machine.Catalog().Types().Newest("Paid"); got != 2 {
			t.Errorf("active schema version = %d, want 2", got)
		}
	})
}

// Nodes of release 0.10 reject this command, so all nodes must do so while one of them may be running.
func TestConsent_WaitingRedefinitionNeedsClusterVersion(t *testing.T) {
	withShop(t, event.ClusterVersionConsent-1, func(t *testing.T, s shop) {
		s.must(s.apply(1, sums("event.data.amount")))
		defined := s.redefineBehindSchema()
		command, err := rows.AbandonCommand(defined, "test")
		s.must(err)
		outcomes, err := s.Store.Apply(s.Store.Now(), command)
		s.must(err)
		if outcomes[0].OK() {
			t.Errorf("got outcome %+v, want a rejection", outcomes[0])
		}
	})
}

func TestConsent_FirstGuardsOverStoppedRows(t *testing.T) {
	guarded := sums(withGift)
	unguarded := strings.Replace(guarded, `"Paid":[{"rule":"state.sum < 9000"}]`, "", 1)
	for name, live := range map[string]string{"new projection": total("other", "event.stream", 1, 500), "new guards": unguarded} {
		t.Run(name, func(t *testing.T) {
			withShop(t, newest, func(t *testing.T, s shop) {
				s.must(s.editionPlan(live).Apply(t.Context(), quiet))
				s.pay(1, "order-1", "a", 5, `,"gift":0`).Check(t, 201)
				s.pay(1, "order-2", "a", 5, "").Check(t, 201)

				plan := s.editionPlan(guarded)
				s.must(plan.Compare(t.Context()))
				s.wantError(plan.Err(), "it stops rows")
				s.wantError(s.editionPlan(guarded).Apply(t.Context(), quiet), "would stop a row") // without Compare, only the leader can object
				s.pay(1, "order-2", "a", 5, `,"gift":0`).Check(t, 201)
				s.must(s.editionPlan(guarded, "sums").Apply(t.Context(), quiet))
			})
		})
	}
}

func TestConsent_CoversOnlyPlannedStops(t *testing.T) {
	withReleasedSums(t, newest, func(t *testing.T, s shop) {
		applyAfterStop := func(stream string) error {
			plan := s.editionPlan(sums(withGift+" + 1"), "sums")
			s.must(plan.Compare(t.Context()))
			s.pay(1, stream, "a", 5, "").Check(t, 201)
			return plan.Apply(t.Context(), quiet)
		}
		s.wantError(applyAfterStop("order-2"), "newer than the plan")
		s.must(applyAfterStop("order-3")) // this plan has shown a stopped row
	})
}
