package release

import (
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
