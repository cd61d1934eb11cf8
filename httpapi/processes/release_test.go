package processes_test

import (
	"fmt"
	"testing"
)

func TestRelease_ProtectsAwaitedValues(t *testing.T) {
	t.Parallel()
	s := serveShop(t)
	definition := func(n, other int) string {
		return fmt.Sprintf(`{"match":{"types":["T"]},"when":{"T":"{'n': %d, 'other': %d}"}}`, n, other)
	}
	release := func(n, other int) string {
		return `{"edition":2027,"steps":[{"kind":"projection","name":"counts","definition":` + definition(n, other) + `}]}`
	}
	s.put("/v1/projections/counts", definition(1, 1)).Check(t, 202)
	s.Store.Enforce()
	s.Post("/v1/append", `{"events":[{"stream":"tea","type":"T"},{"stream":"coffee","type":"T"}]}`).Check(t, 201)
	s.sleeps(1, `{"row":{"projection":"counts","key":"tea","where":"state.n >= 100"}}`)

	s.Post("/v1/releases/compare", release(1, 100)).Check(t, 200, `"changed":2`, `"awaited":0`)
	s.Post("/v1/releases/compare", release(100, 1)).Check(t, 200, `"changed":2`, `"awaited":1`, `"examples":[{"key":"tea"`)
	s.Post("/v1/releases", release(100, 1)).Check(t, 202)
	s.Store.Enforce()
	s.Get("/v1/projections/counts").Check(t, 200, "a waiting workflow reads")

	s.tell("end", "").Check(t, 200)
	s.Post("/v1/releases/compare", release(100, 1)).Check(t, 200, `"awaited":0`)
}
