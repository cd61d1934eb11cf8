package dispatch_test

import (
	"testing"

	"cairn/event"
	"cairn/feature/work/dispatch"
)

// A narrower group drops its unacknowledged event in each of these states, so it must count it once.
func TestAbandoned_EveryState(t *testing.T) {
	states := map[string]func(w *workshop){
		"waiting": func(*workshop) {},
		"leased":  func(w *workshop) { w.hand() },
		"failed":  func(w *workshop) { w.settle(w.hand(), event.ResultRetry) },
		"parked":  func(w *workshop) { w.settle(w.hand(), event.ResultPark) },
		"parked and retried": func(w *workshop) {
			job := w.hand()
			w.settle(job, event.ResultPark)
			w.settle(job, event.ResultRedo)
		},
	}
	for kind, settings := range map[string]string{
		"holding":     `"on_failure":"hold"`,
		"skipping":    `"on_failure":"skip"`,
		"without key": `"key":"tag:customer"`,
	} {
		for state, reach := range states {
			t.Run(kind+"/"+state, func(t *testing.T) {
				w := newGroupModel(t)
				w.apply(systemCommand(t, event.StreamGroups, event.TypeGroupDeleted, event.GroupDeleted{Name: "mailer"}))
				w.define("mailer", `{"match":{"category":"k"},`+settings+`}`)
				w.define("same", `{"match":{"types":["T"]}}`)
				w.define("narrower", `{"match":{"types":["Other"]}}`)
				w.apply(appended(one("k-1")))
				reach(w)
				for name, want := range map[string]int{"same": 0, "narrower": 1} {
					got, err := dispatch.Abandoned(t.Context(), w.m, dispatch.SelectionOf(w.m, w.group()), dispatch.SelectionOf(w.m, w.m.Groups().Find(name)))
					if err != nil || got != want {
						t.Errorf("definition %s abandons %d events, %v, want %d", name, got, err, want)
					}
				}
			})
		}
	}
}
