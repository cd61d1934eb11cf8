package check

var atomic = checker{
	"atomic",
	"The events of an append are stored contiguously or not at all. No read ended in the middle of an append.",
	checkAtomic,
}

func checkAtomic(v *evidence, _ Options, verdict *Verdict) {
	midAppend := make([]bool, len(v.log)) // by log index: whether the next event belongs to the same append
	multiEvent := 0
	for _, g := range v.groups {
		events := v.events(g)
		if len(events) > 1 {
			multiEvent++
		}
		if g.whole {
			for j := range len(events) - 1 {
				midAppend[g.first+j] = true
			}
			continue
		}
		for j := range events {
			if place, ok := v.at[keyOf(&events[j])]; ok {
				verdict.problem("the %d events of %s are not stored contiguously: %s, number %d, is at position %d", len(events), opName(g.tries[0]), eventName(&events[j]), j+1, place+1)
				break
			}
		}
	}

	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Append != nil || op.State != nil && op.State.Past() {
			continue
		}
		p := reached(op)
		if p > 0 && p <= uint64(len(v.log)) && midAppend[p-1] {
			verdict.problem("%s read as of position %d, in the middle of an append", opName(op), p)
		}
	}
	verdict.Detail = count(multiEvent, "append") + " of several events among " + comma(len(v.groups))
}
