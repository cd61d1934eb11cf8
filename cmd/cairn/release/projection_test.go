package release

import (
	"context"
	"testing"
	"time"

	"cairn/feature/rows"
	"cairn/httpapi/apitest"
)

// Another team's schema rebuilds a projection that the folder leaves unchanged, and is then abandoned.
func TestApply_IgnoresRebuildForOtherSchema(t *testing.T) {
	withShop(t, newest, func(t *testing.T, s shop) {
		const counts = `{"name":"counts","match":{"category":"order"},"init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`
		s.must(s.apply(1, counts))
		s.Registers(t, "Shipped", formats[1].schema)
		s.Store.Paused.Store(true)
		release := s.Store.Last() + 1
		s.Do("PUT", "/v1/types/Shipped/schemas/2", formats[2].schema, apitest.IsJSON).Check(t, 202)
		s.commit(rows.RedefineCommand(s.Store.Machine, s.Store.Machine.Catalog().Newest("counts")))

		applied := make(chan error)
		go func() { applied <- s.apply(1, counts) }()
		time.Sleep(time.Second) // virtual time
		s.commit(rows.AbandonCommand(release, "a test"))
		if err := <-applied; err != nil {
			t.Errorf("the folder fails with %v, want success, because its definitions are live", err)
		}
	})
}

// Another team's upcast leaves an event without a key in the rebuild. The leader has yet to abandon that schema.
func TestApply_IgnoresRebuildBlockedByOtherSchema(t *testing.T) {
	withShop(t, newest, func(t *testing.T, s shop) {
		const dropsZero = `{"schema":{},"unnamed":1,"upcast":"data.amount == 0 ? {} : {'amount': data.amount * 2}",
			"examples":[{"old":{"amount":5},"new":{"amount":10}}]}`
		byAmount := total("amounts", "string(event.data.amount)", 1, 500)
		s.Registers(t, "Paid", formats[1].schema)
		s.must(s.define(0, "amounts", byAmount))
		s.Store.Paused.Store(true)
		s.Do("PUT", "/v1/types/Paid/schemas/2?stop_rows=true", dropsZero, apitest.IsJSON).Check(t, 202)
		s.commit(rows.RedefineCommand(s.Store.Machine, s.Store.Machine.Catalog().Newest("amounts")))
		s.pay(1, "order-1", "ann", 0, "").Check(t, 201)
		time.Sleep(time.Second) // virtual time
		s.Get("/v1/projections/amounts").Check(t, 200, `"blocked"`)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := s.plan(nil, byAmount).Apply(ctx, Progress{Before: func(*Step, bool) error { return nil }, Waiting: func(string) {}})
		if err != nil {
			t.Errorf("the folder fails with %v, want success, because its definition is live", err)
		}
	})
}
