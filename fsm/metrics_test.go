package fsm_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

// The machine's metrics register without conflicts and reflect its activity.
func TestMachine_Collectors(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	Define(t, l, m, "broken", `{"match":{"category":"a"},"init":{"n":0},"when":{"T":"{'n': event.data.missing}"}}`)
	Define(t, l, m, "guarded", `{"match":{"category":"c"},"guards":{"*":[{"rule":"true"}]}}`)
	Define(t, l, m, "plain", `{"match":{"category":"c"}}`)
	note := func(bytes int) {
		Decided(t, m, l.Add(Appended(One("c-1", "Noted", func(e *event.Event) { e.Data = []byte(`{"text":"` + strings.Repeat("x", bytes) + `"}`) }))))
		if _, err := StateOf(t, m, "plain", "c-1", rows.Moment{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ bytes, large int }{{fold.LargeRow, 1}, {10, 0}, {projection.MaxState - 100, 1}} {
		note(c.bytes)
		for _, name := range []string{"guarded", "plain"} {
			if got := m.LargeRows().Count(m.Catalog().Newest(name).ID); got != c.large {
				t.Errorf("%s after %d bytes: %d large rows", name, c.bytes, got)
			}
		}
	}
	Decided(t, m, l.Add(Appended(One("a-1", "T"))))
	if _, err := StateOf(t, m, "broken", "a-1", rows.Moment{}); err != nil { // waits until the projection has caught up
		t.Fatal(err)
	}
	if o := Register(t, l, m, "T", 1, `{"schema":{},"upcast":"data","examples":[{"old":{},"new":{}}]}`); !o.OK() {
		t.Fatalf("%+v", o)
	}
	registry := prometheus.NewPedanticRegistry()
	for _, c := range append(m.Collectors(), rows.Collector(m.Machine)) {
		if err := registry.Register(c); err != nil {
			t.Fatal(err)
		}
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, metric := range f.GetMetric() {
			got[f.GetName()] += metric.GetCounter().GetValue() + metric.GetGauge().GetValue()
		}
	}
	for name, least := range map[string]float64{
		"cairn_applied_commands_total": 1, "cairn_log_segments": 1, "cairn_log_bytes": 1, "cairn_index_overlay_bytes": 1,
		"cairn_index_write_stalls_total": 0, "cairn_index_compaction_debt_bytes": 0,
		"cairn_projection_lag_events": 0, "cairn_projection_stopped_rows": 1, "cairn_projection_large_rows": 2, "cairn_pending_schemas": 1,
	} {
		if value, ok := got[name]; !ok || value < least {
			t.Errorf("%s is %v, %t; want at least %v", name, value, ok, least)
		}
	}
}
