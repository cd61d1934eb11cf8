package release

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/internal/testutil/sample"
)

var quiet = Progress{Before: func(*Step, bool) error { return nil }, Waiting: func(string) {}}

// editionPlan plans a folder with an edition, and with the first schema.
func (s shop) editionPlan(definition string, accept ...string) *Plan {
	set := s.load([]string{formats[1].schema}, definition)
	s.must(set.Adopt(event.Edition2027))
	plan, err := NewPlan(s.t.Context(), s.client(0), newest, set, Consent{Accept: accept, DropDeleted: []string{"sums"}})
	s.must(err)
	return plan
}

type sumRow struct {
	Sum, Count float64
	isStopped  bool
}

func (s shop) sums() map[string]sumRow {
	rows := map[string]sumRow{}
	for row, err := range s.client(0).Rows(s.t.Context(), "sums", client.RowsOptions{}) {
		s.must(err)
		state := sumRow{isStopped: row.Failed != nil}
		s.must(json.Unmarshal(row.State, &state))
		rows[row.Key] = state
	}
	return rows
}

// sumsDefinition varies a projection in ways that keep, change, remove and stop rows.
func sumsDefinition(rng *rand.Rand, key string) string {
	pick := func(options ...string) string { return options[max(0, rng.IntN(2*len(options))-len(options))] }
	return fmt.Sprintf(`{"name":"sums","match":{"category":"order"},"key":%q,"init":{"Sum":0,"Count":0},
		"when":{"Paid":"{'Sum': state.Sum + %s, 'Count': state.Count + %s}"},"ends":{"Paid":%q},"guards":{%s}}`,
		pick(key, "event.data.amount == 3 ? null : "+key),
		pick("event.data.amount", "event.data.amount * 1.0", "math.least(event.data.amount, 3)", "(event.data.amount == 2 ? event.data.gift : event.data.amount)"),
		pick("1", "2"), pick("false", "event.data.amount == 4"),
		pick(`"Paid":[{"rule":"state.Sum < 9999"}]`, "", `"Paid":[{"rule":"event.data.amount > 0"}]`))
}

// differencesOf is the model of a comparison. It works on the listings before and after a release.
func differencesOf(before, after map[string]sumRow, isGuarded, addsGuards bool) (c api.RowComparison) {
	keys := map[string]bool{}
	for _, rows := range []map[string]sumRow{before, after} {
		for key := range rows {
			keys[key] = true
		}
	}
	for key := range keys {
		old, existed := before[key]
		next, exists := after[key]
		switch {
		case next.isStopped && (!old.isStopped || addsGuards):
			c.Stopped++
			continue
		case !existed:
			c.Appeared++
		case !exists:
			c.Vanished++
		case old != next:
			c.Changed++
		default:
			c.Unchanged++
		}
		if isGuarded && old.Sum != next.Sum {
			c.Guarded++
		}
	}
	return c
}

// The plan predicts what a release does to the rows, and the leader demands consent in the same cases.
func TestEdition_ComparisonPredictsRelease(t *testing.T) {
	for i := range uint64(sample.Size(12, 300)) {
		seed := sample.Seed(t)*1000 + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withShop(t, newest, func(_ *testing.T, s shop) {
				rng := rand.New(rand.NewPCG(seed, 0))
				key := []string{"event.stream", "event.data.by"}[i%2]
				live := sumsDefinition(rng, key)
				s.must(s.editionPlan(live).Apply(s.t.Context(), quiet))
				s.pay(1, "order-first", "first", 1, "").Check(s.t, 201) // no definition fails for this event
				for range 8 {
					s.changeHistory(rng)
					next := sumsDefinition(rng, key)
					if next != live {
						s.checkRelease(next, strings.Contains(live+next, "state.Sum <"), !strings.Contains(live, "rule") && strings.Contains(next, "rule"))
					}
					live = next
				}
			})
		})
	}
}

func (s shop) changeHistory(rng *rand.Rand) {
	for range 3 {
		stream := fmt.Sprint("order-", rng.IntN(5))
		if s.pay(1, stream, fmt.Sprint(rng.IntN(4)), 1+rng.IntN(5), "").Status != 201 {
			continue // the row has stopped
		}
		switch rng.IntN(8) {
		case 0:
			s.erase(s.Store.Last())
		case 1:
			s.Do("DELETE", "/v1/streams/"+stream, "").Check(s.t, 200)
		case 2:
			s.wipe()
		}
	}
}

func (s shop) checkRelease(definition string, isGuarded, addsGuards bool) {
	ctx := s.t.Context()
	s.t.Log(definition)
	before := s.sums()
	preview := s.editionPlan(definition)
	s.must(errors.Join(preview.Err(), preview.Compare(ctx)))
	got := api.RowComparison{Unchanged: len(before)} // a change of guards alone keeps the rows, and is not compared
	if rows := preview.Steps[1].Rows; rows != nil {
		got = *rows
	}

	err := s.editionPlan(definition).Apply(ctx, quiet) // without Compare, only the leader can object
	isAbandoned := errors.Is(err, client.ErrReleaseAbandoned)
	if isAbandoned {
		err = s.editionPlan(definition, "sums").Apply(ctx, quiet)
	}
	s.must(err)

	want := differencesOf(before, s.sums(), isGuarded, addsGuards)
	want.Projection, want.Through, want.Examples = got.Projection, got.Through, got.Examples
	want.UnderEdition = preview.Steps[1].Rows != nil
	if fmt.Sprint(got) != fmt.Sprint(want) || len(got.Examples) != min(5, want.Differences()) {
		s.t.Fatalf("comparison = %+v, want %+v", got, want)
	}
	if isRefused := preview.Err() != nil; isRefused != want.NeedsConsent() || isAbandoned != want.NeedsConsent() {
		s.t.Fatalf("refused by the plan = %t, by the leader = %t, want %t for %+v", isRefused, isAbandoned, want.NeedsConsent(), want)
	}
}

func TestEdition_LeaderJudgesChangesDuringTheBuild(t *testing.T) {
	const erasure = `{"stream":"order-1","reason":"r"}`
	for name, c := range map[string]struct {
		euros  int // of order-1; the new rules differ only above 100
		during func(s shop)
		want   string
	}{
		"an append that is equal":      {5, func(s shop) { s.pay(1, "order-1", "a", 7, "") }, api.StateLive},
		"an append that differs":       {5, func(s shop) { s.pay(1, "order-1", "a", 200, "") }, api.StateAbandoned},
		"the difference is erased":     {200, func(s shop) { s.Post("/v1/erasures", erasure).Check(s.t, 202) }, api.StateLive},
		"the different row is deleted": {200, func(s shop) { s.Do("DELETE", "/v1/streams/order-1", "").Check(s.t, 200) }, api.StateLive},
		"the difference stays":         {200, func(shop) {}, api.StateAbandoned},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, newest, func(t *testing.T, s shop) {
				const sums = `{"name":"sums","init":{"Sum":0},"when":{"Paid":"{'Sum': state.Sum + %s}"},"guards":{"Paid":[{"rule":"state.Sum >= 0"}]}}`
				s.must(s.editionPlan(fmt.Sprintf(sums, "event.data.amount")).Apply(t.Context(), quiet))
				for n := range 200 { // these precede order-1, and fill more than one batch
					s.pay(1, fmt.Sprint("order-0", n), "a", 1, "").Check(t, 201)
				}
				s.pay(1, "order-1", "a", c.euros, "").Check(t, 201)

				s.Store.Paused.Store(true)
				plan := s.editionPlan(fmt.Sprintf(sums, "math.least(event.data.amount, 100)"))
				status, err := plan.stage(t.Context(), plan.atomicSteps(), quiet)
				s.must(err)
				c.during(s)
				s.Store.Paused.Store(false)
				s.Store.Enforce()
				if status, err = plan.c.WaitRelease(t.Context(), status); status.State != c.want {
					t.Errorf("the release is %s (%v), want %s", status.State, err, c.want)
				}
			})
		})
	}
}

func TestEdition_ClientKeepsIt(t *testing.T) {
	withShop(t, newest, func(t *testing.T, s shop) {
		s.must(s.editionPlan(orders(1)).Apply(t.Context(), quiet))
		withoutSchemas := s.load(nil, total("other", "event.stream", 1, 500))
		s.must(withoutSchemas.Adopt(event.Edition2027))
		s.must(s.define(0, "other", string(withoutSchemas.Projections[0].JSON)))
		before := s.Store.Last()
		s.must(s.define(1, "other", total("other", "event.stream", 1, 500)))
		s.must(s.define(1, "orders", orders(1)))
		s.must(s.define(0, "orders", orders(1)))
		s.must(s.apply(1, orders(1)))
		if added := s.Store.Last() - before; added > 0 {
			t.Errorf("the same definition without an edition added %d events, want none", added)
		}
	})
}

func TestEdition_NeedsClusterVersion(t *testing.T) {
	withShop(t, event.ClusterVersionEditions-1, func(t *testing.T, s shop) {
		s.wantError(s.define(0, "orders", with(orders(1), `"edition":2027`)), "cluster version 12")
		s.Post("/v1/releases", `{"edition":2027,"steps":[]}`).Check(t, 400, "cluster version 12")
	})
}
