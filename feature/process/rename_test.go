package process_test

import (
	"slices"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/feature/process"
	"cairn/internal/eventtype"
)

func (w *world) rename(names ...string) {
	w.cache = process.Cache{}
	w.group.FollowRenames(renamed(names))
}

// renamed lists the names of the only renamed type, oldest first.
type renamed []string

func (r renamed) Names(name string) []string {
	if slices.Contains(r, name) {
		return r
	}
	return []string{name}
}

func (r renamed) Identity(name string) eventtype.ID { return eventtype.FromOriginal(r.Names(name)[0]) }

func daily(step string) func(calls) {
	return func(p calls) {
		for round := range 4 {
			p.do(step, round)
			sleep(p, day)
		}
	}
}

func TestRename_StepRunsOnce(t *testing.T) {
	w := newWorld(t, daily("Charged"))
	w.work(day)
	w.rename("Charged", "Billed")
	w.deploy(daily("Billed"))
	w.work(day)
	w.deploy(daily("Charged"))
	w.work(2 * day)
	w.want("Charged(0) Charged(1) Billed(2) Charged(3)", "{}")
}

// Releases before 0.7 stored a renamed step again, with the same sequence number.
func TestRename_StepStoredUnderBothNames(t *testing.T) {
	w := newWorld(t, func(p calls) { p.do("Charged", nil); p.do("Billed", nil); sleep(p, day) })
	w.work(0)
	w.rename("Charged", "Billed")
	w.work(day)
	w.want("Charged Billed", "{}")
}

func TestRename_InterruptedAtMostOnceStep(t *testing.T) {
	w := newWorld(t, func(p calls) { p.do("OnceCharged", nil) })
	w.afterEffect = func(_, _ string) { panic(crash) }
	w.turn(w.Clock)
	w.rename("OnceCharged", "OnceBilled")
	w.deploy(func(p calls) { p.do("OnceBilled", nil) })
	if w.work(day); !strings.Contains(w.backlog().Why, "nobody knows whether OnceBilled") {
		t.Fatalf("the workflow is not parked: %v", w.Problems())
	}
	w.mustTell(api.CommandRetry, api.ProcessCommand{Result: []byte("1")})
	w.work(day)
	w.want("OnceCharged", "{}")
}

// A worker that subscribes to both names of a type can receive the event under another name than it waits for.
func TestRename_AwaitedEventIsNoTimeout(t *testing.T) {
	for _, names := range [][2]string{{"Signed", "Approved"}, {"Approved", "Signed"}} {
		awaited, appended := names[0], names[1]
		w := newWorld(t, func(p calls) {
			p.do("Got", p.wait(api.ProcessWait{For: []string{awaited}, Limit: "1h"}))
		})
		w.rename("Signed", "Approved")
		w.work(0)
		w.add(appended, "7")
		w.work(0)
		w.want("Got(7)", "{}")
	}
}
