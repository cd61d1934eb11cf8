package check

import (
	"bytes"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

var restore = checker{
	"restore",
	"After a point-in-time restore, workflows repeat their later steps with the same idempotency keys, and all guarantees of the orders checker still hold.",
	checkRestore,
}

func checkRestore(v *evidence, _ Options, verdict *Verdict) {
	log := v.h.Restored
	if len(log) == 0 {
		verdict.Detail = "no process was restored"
		return
	}
	at := slices.IndexFunc(log, func(e history.Event) bool { return e.Stream == event.StreamLog && e.Type == event.TypeLogRestored })
	if at < 0 {
		verdict.problem("the restored log has no event of the type %s", event.TypeLogRestored)
		return
	}
	restored := log[at].Position
	originalOrders := findOrders(v.log, &Verdict{Counts: map[string]int64{}}) // the orders checker reports problems in the original log
	restoredOrders := findOrders(log, verdict)
	for tag, o := range restoredOrders {
		if earlier := originalOrders[tag]; earlier != nil {
			o.checkRepeated(tag, earlier, restored, verdict)
		}
		o.check(v.h, tag, true, verdict)
	}
	if verdict.Counts["repeated"] == 0 {
		verdict.problem("no step was repeated, although the restored moment is before a step")
	}
	verdict.Detail = fmt.Sprintf("%s repeated after position %d; %s finished", count(int(verdict.Counts["repeated"]), "step"), restored-1, count(int(verdict.Counts["ended"]), "order"))
}

// checkRepeated compares the keys of the steps after a restore with those in the original log. The workflow may take a
// different path, because later payments are lost and the newest code version runs. The workload's steps return their
// keys.
func (o *order) checkRepeated(tag string, earlier *order, restored uint64, verdict *Verdict) {
	for _, typ := range slices.Concat([]string{"Charged", "Shipped", "Refunded"}, addedSteps) {
		first, again := earlier.steps(typ), o.steps(typ)
		for n := range min(len(first), len(again)) {
			if again[n].Position < restored {
				continue
			}
			verdict.Counts["repeated"]++
			if !bytes.Equal(first[n].Data, again[n].Data) {
				verdict.problem("%s of %s had the key %s at position %d, and after the restore %s at position %d", typ, tag, first[n].Data, first[n].Position, again[n].Data, again[n].Position)
			}
		}
	}
}
