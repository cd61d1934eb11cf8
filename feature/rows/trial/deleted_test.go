package trial

import (
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/feature/removal"
)

// The build for a schema converts the deleted events of a total, so its dry run must too, before and after they are wiped.
func TestPreviewSchema_FoldsDeletedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so that no time limit ends the dry run
		m := newNode(t)
		commit := func(commands []event.Command, err error) {
			t.Helper()
			if err != nil || len(commands) != 1 {
				t.Fatalf("got %d commands, %v; want 1", len(commands), err)
			}
			if o := m.apply(commands[0], nil); !o.OK() {
				t.Fatalf("outcome = %+v, want success", o)
			}
		}
		m.register("Paid", 1, inEuros)
		m.define("pay", `{"key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"},
			"guards":{"Paid":[{"rule":"state.sum < 100"}]}}`)
		var kept uint64
		for _, a := range []event.Append{amount("a-1", "Paid", `5,"note":"private"`), amount("a-2", "Paid", "20")} {
			a.Events[0].Schema = 1
			kept = m.append(a).First
		}
		expect := func(when string) {
			t.Helper()
			e, r := schemaEvent(t, m, "Paid", 2, inCents+`,"unnamed":1}`)
			got, err := PreviewSchema(t.Context(), m.Machine, e, r)
			const want = `row "all" is {"sum":5} now, and would be {"sum":500}`
			if err != nil || len(got.Changed) != 1 || got.Changed[0].Reason != want {
				t.Errorf("%s: changes = %+v, %v; want %s", when, got.Changed, err, want)
			}
			if len(got.Refused) != 1 || got.Refused[0].Position != kept {
				t.Errorf("%s: rejections = %+v, want position %d", when, got.Refused, kept)
			}
		}
		expect("before the deletion")

		plan, err := removal.PlanDeletion(t.Context(), m.Machine, removal.DeleteTarget{Stream: "a-1"})
		if err != nil {
			t.Fatal(err)
		}
		commit(plan.Commands(event.History{Log: m.LogID()}, "", ""))
		expect("after the deletion")

		_, through := m.Applied()
		found, err := removal.FindPermitCandidates(t.Context(), m.Machine, 0, through, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		commit(found.ExtractCommands())
		permit, err := found.PermitCommand()
		commit([]event.Command{permit}, err)
		expect("after the wipe")
	})
}
