package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	. "cairn/fsm/fsmtest"
)

// Listing a page of names takes bounded work, however many names are hidden from the caller or newer than the requested position.
func TestNames_BoundedWork(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.SavepointEvents = 1000 }), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(Appended(One("m-1", "T"))))
	_, early := m.Applied()
	for i := 0; i < 2*fsm.MaxLooked; i += event.MaxAppendEvents {
		var a event.Append
		for j := range event.MaxAppendEvents {
			a.Events = append(a.Events, One(fmt.Sprintf("a%d-1", i+j), "T").Events...)
		}
		Decided(t, m, l.Add(Appended(a)))
	}
	Decided(t, m, l.Add(Appended(One("z-1", "T"))))
	m.AwaitSavepoint()
	for _, test := range []struct {
		read  []string
		at    uint64
		want  string
		pages int
	}{
		{[]string{"z-*"}, 0, "[z]", 1},
		{[]string{"z-*", "m*", "a-7"}, 0, "[m z]", 1},
		{[]string{"a7-*", "n-*", "z-*"}, 0, "[a7 z]", 1},
		{[]string{"*"}, early, "[m]", 3},
		{[]string{"z-*", "m-*"}, early, "[m]", 1},
	} {
		c := &access.Caller{Rights: event.Rights{Read: test.read}}
		visited := 0
		q := fsm.NamesQuery{Among: c.Categories(), Limit: 3, May: func(name string) bool {
			visited++
			return c.MayReadCategory(name)
		}}
		v := m.View(test.at)
		var found []string
		pages := 1
		for ; ; pages++ {
			visited = 0
			page, err := fsm.Names["category"].List(t.Context(), v, &q)
			if most := fsm.MaxLooked + 10; err != nil || visited > most || test.pages == 1 && visited > 10 {
				t.Fatalf("%q: a page looks at %d names, %v", test.read, visited, err)
			}
			for _, n := range page.Names {
				found = append(found, n.Text)
			}
			if q.After = page.Next; q.After == "" {
				break
			}
			if !c.MayReadCategory(q.After) {
				t.Errorf("%q: the next page begins after %s", test.read, q.After)
			}
		}
		v.Close()
		if got := fmt.Sprint(found); got != test.want || pages < test.pages {
			t.Errorf("%q: %d pages have %s, want %s", test.read, pages, got, test.want)
		}
	}
}
