package httpapi_test

import (
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/client/api"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// Each rejection is counted by its error code, except for failed readiness probes.
func TestMetrics_Refusals(t *testing.T) {
	registry := prometheus.NewRegistry()
	store := apitest.Filled(1)
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.Registerer = registry })
	ts.Get("/v1/nothing")
	ts.Get("/v1/events?limit=x")
	ts.Get("/v1/events?limit=y")
	store.Set(func() { store.NotYet = errors.New("it starts") })
	if a := ts.Get("/readyz"); a.Status != 503 {
		t.Fatalf("readyz: %d", a.Status)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == "cairn_http_refusals_total" {
				got[m.Label[0].GetValue()] = m.Counter.GetValue()
			}
		}
	}
	for code := range request.Problems {
		want := map[request.Code]float64{api.CodeNotFound: 1, api.CodeInvalidRequest: 2}[code]
		if n, there := got[string(code)]; n != want || !there {
			t.Errorf("%s: %v (there: %v), want %v", code, n, there, want)
		}
	}
}
