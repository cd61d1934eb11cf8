package main

import (
	"slices"
)

// This file runs each way to write against each capability of an append. ../README.md shows the resulting table.

// way is one way to write. Every case writes to the stream hold-1.
type way struct {
	name string
	// write returns the steps that append an event, with the further arguments timers and cancel_timers.
	write func(e, more object) []object
	// These steps test what differs between the ways.
	conditions, position []object
	// refusesTimers is set if the design rules timers out. Its steps replace the cases about timers.
	refusesTimers []object
}

var (
	held    = object{"stream": "hold-1", "type": "Held"}
	paid    = object{"stream": "hold-1", "type": "Paid"}
	expiry  = object{"when": "15m", "key": "expiry", "no_later_events": true, "events": []object{{"stream": "hold-1", "type": "Expired"}}}
	expires = object{"timers": []object{expiry}}
	cancels = object{"cancel_timers": []string{"old/0", "unknown/0"}}

	// typedData has the values that JSON libraries tend to change.
	typedData = object{"big": int64(1<<53 + 1), "text": "ü\u2028<😀>", "none": nil, "list": []any{true, 1.5, object{}}}

	ofHold      = object{"streams": []string{"hold-1"}, "below": 1}
	ofHoldRow   = object{"row": object{"projection": "holds", "key": "hold-1"}, "below": 1}
	defineHolds = perform(call("PUT", "/v1/projections/holds", object{
		"match": object{"category": "hold"}, "init": object{"n": 0}, "when": object{"*": "{'n': state.n + 1}"},
	}))

	loadHold   = object{"load": object{"streams": []string{"hold-1"}}}
	pay        = perform(appendOf(paid))
	payFirst   = inject(racing("append", "precede", appendOf(paid)))
	passAnHour = object{"do": object{"advance": "1h"}}
	setOld     = object{"append_at": object{"in": "30m", "key": "old", "stream": "hold-1", "events": []object{{"type": "Expired"}}}}
	noTimers   = object{"timers": object{}, "see": []object{}}
)

// holdHas returns a step that expects exactly these event types in hold-1.
func holdHas(types ...string) object {
	var events []object
	for _, name := range types {
		events = append(events, object{"type": name})
	}
	return object{"read": object{"stream": "hold-1"}, "see": events}
}

func (o object) sees(result any) object   { return o.with(object{"see": result}) }
func (o object) fails(code string) object { return o.with(object{"error": code}) }

func appending(e, more object) object {
	return object{"append": object{"stream": "hold-1", "events": []object{e}}.with(more)}
}

func scheduling(e, more object) object {
	return object{"append_at": object{"in": "15m", "key": "k", "stream": "hold-1", "events": []object{e}}.with(more)}
}

func deciding(state, e, more object) object {
	return object{"decide": state.with(object{"add": e}).with(more)}
}

// ordered precedes steps with a consumer group that has one event to deliver, at position 3.
func ordered(steps ...object) []object {
	group := object{"match": object{"types": []string{"Ordered", "desk.Woken"}}, "key": "tag:order", "start": "beginning"}
	order := object{"stream": "order-1", "type": "Ordered", "tags": []string{"order:1"}}
	return append([]object{perform(call("PUT", "/v1/groups/desk", group)), perform(appendOf(order))}, steps...)
}

func working(handler object) object {
	return object{"work": object{"group": "desk", "take": 1}.with(handler)}
}

// running returns a step that runs a workflow until another step sees its result.
func running(until object, entries ...object) object {
	return object{
		"process":   object{"name": "desk", "key": "order", "begins": "Ordered", "run": entries},
		"meanwhile": []object{until.with(object{"soon": true})},
	}
}

var (
	workflowEnded = object{"read": object{"type": "desk.Ended"}, "see": []object{{"stream": "desk-1"}}}
	orderParked   = perform(call("GET", "/v1/groups/desk/parked", nil)).sees(object{"parked": []object{{"position": 3}}})
	decidingStep  = object{"decide": "Checked", "stream": "hold-1", "unless": "Paid", "event": "Held"}
	decidingWork  = working(deciding(ofHold, held, nil))
)

var ways = []way{{
	name:       "an append",
	write:      func(e, more object) []object { return []object{appending(e, more)} },
	conditions: []object{payFirst, appending(held, expires.with(object{"version": 0})).fails("condition-failed")},
	position:   []object{appending(held, nil).sees(object{"last_position": 2})},
}, {
	name:       "a decision",
	write:      func(e, more object) []object { return []object{deciding(ofHold, e, more)} },
	conditions: []object{payFirst, deciding(ofHold, held, expires)},
	position: []object{
		deciding(ofHold, held, nil).sees(object{"state": 0, "position": 2}),
		deciding(ofHold, held, nil).sees(object{"state": 1, "position": 2}), // appends nothing
	},
}, {
	name:       "a decision from a row",
	write:      func(e, more object) []object { return []object{defineHolds, deciding(ofHoldRow, e, more)} },
	conditions: []object{defineHolds, payFirst, deciding(ofHoldRow, held, expires)},
	position:   []object{defineHolds, deciding(ofHoldRow, held, nil).sees(object{"position": 4}), heldAt(4)},
}, {
	name:       "an append on a read",
	write:      func(e, more object) []object { return []object{loadHold, appending(e, onRead.with(more))} },
	conditions: []object{loadHold, pay, appending(held, onRead.with(expires)).fails("condition-failed")},
	position:   []object{loadHold, appending(held, onRead).sees(object{"last_position": 2})},
}, {
	name:       "a worker's answer",
	write:      func(e, more object) []object { return ordered(working(object{"add": e}.with(more))) },
	conditions: ordered(payFirst, decidingWork.sees([]object{{"state": 1}})),
	position:   ordered(decidingWork.sees([]object{{"position": 5}}), heldAt(5)),
}, {
	name: "a step",
	write: func(e, _ object) []object {
		return ordered(running(workflowEnded, object{"do": "Placed", "also": []object{e}}))
	},
	// The first report starts the workflow, and the second has the step's events.
	conditions: ordered(inject(racing("report", "precede", appendOf(paid)).with(object{"skip": 1})), running(workflowEnded, decidingStep)),
	position: ordered(
		// The worker's own definition would activate the workflow's projection at an unpredictable position.
		perform(call("PUT", "/v1/processes/desk", object{"key": "order", "begins": "Ordered"})),
		running(workflowEnded, object{"do": "Placed", "also": []object{held}}, object{"do": "Read"}).sees([]object{{}, {"position": 10}}), heldAt(10)),
	refusesTimers: ordered(running(orderParked, decidingStep.with(object{"timer": true}))),
}, {
	name:       "a timer",
	write:      func(e, more object) []object { return []object{scheduling(e, more), passAnHour} },
	conditions: []object{scheduling(held, object{"no_later_events": true}), pay, passAnHour},
	position:   []object{scheduling(held, nil), passAnHour, {"timer": object{"id": "k/0"}, "see": object{"position": 5}}, heldAt(5)},
	// Not every client can express these requests, so they go to the node directly.
	refusesTimers: []object{rejectedTimer(cancels), rejectedTimer(object{"timers": []object{{"in": "1h", "events": []object{paid}}}})},
}}

func rejectedTimer(more object) object {
	body := object{"in": "15m", "events": []object{held}}.with(more)
	return perform(call("POST", "/v1/append", body).with(object{"status": 400}))
}

func heldAt(position int) object { return holdHas().sees([]object{{"position": position}}) }

func writeTableCases() (cases []object) {
	add := func(name string, steps ...[]object) {
		cases = append(cases, object{"name": "writes: " + name, "steps": slices.Concat(steps...)})
	}
	do := func(steps ...object) []object { return steps }
	loseResponse := inject(once("append", "cut"), once("report", "cut").with(object{"skip": 1}))
	for _, w := range ways {
		add(w.name+" stores nothing if its condition fails", w.conditions, do(holdHas("Paid"), noTimers))
		add(w.name+" reports its position", w.position)
		add(w.name+" preserves its data", w.write(held.with(object{"data": typedData}), nil), do(holdHas().sees([]object{{"data": typedData}})))
		add(w.name+" is stored once if its response is lost", do(loseResponse), w.write(held, nil), do(holdHas("Held")))
		add(w.name+" keeps the application's event ID", do(loseResponse), w.write(held.with(object{"id": "own"}), nil), do(holdHas().sees([]object{{"id": "own"}})))
		if w.refusesTimers != nil {
			add(w.name+" cannot change timers", w.refusesTimers, do(noTimers, object{"read": object{"stream": "hold-1"}}.fails("not-found")))
			continue
		}
		add(w.name+" sets one timer, which fires", do(loseResponse), w.write(held, expires),
			do(noTimers.sees([]object{{"id": "expiry/0"}}), passAnHour, holdHas("Held", "Expired")))
		add(w.name+" sets a timer that a later event defeats", w.write(held, expires), do(pay, passAnHour, holdHas("Held", "Paid"),
			object{"refused_timers": object{}, "see": []object{{"id": "expiry/0", "state": "refused"}}},
			object{"refused_timers": object{"unexpected": true}, "see": []object{}}))
		add(w.name+" cancels a timer", do(setOld, loseResponse), w.write(held, cancels), do(noTimers, passAnHour, holdHas("Held")))
	}

	inDefaultStream := object{"timers": []object{expiry.with(object{"events": []object{{"type": "Expired"}}})}}
	add("a timer fires in a stream that was deleted before", do(pay, perform(call("DELETE", "/v1/streams/hold-1", nil)),
		deciding(ofHold, held, inDefaultStream), passAnHour, holdHas("Held", "Expired")))
	add("a decision that conflicts cancels no timer", do(setOld, payFirst, deciding(ofHold, held, cancels), noTimers.sees([]object{{"id": "old/0"}})))
	add("a decision without events cannot change timers", do(
		object{"decide": ofHold.with(expires)}.fails("invalid-request"), object{"decide": ofHold.with(cancels)}.fails("invalid-request"), noTimers))
	add("a worker's answer without events cannot change timers", ordered(working(expires), orderParked, noTimers))
	add("a timer is cancelled through a proxy that decodes paths", do(setOld, inject(object{"do": "decode"}),
		object{"cancel_timer": object{"id": "old/0"}}, object{"timer": object{"id": "old/0"}, "see": object{"state": "cancelled"}}))
	add("a timer is cancelled on a node that rejects its ID in the query", do(setOld,
		inject(refusal("invalid-request", 400).with(object{"on": "read"})), object{"cancel_timer": object{"id": "old/0"}}, noTimers))
	add("the test kit compares and validates timers", testKitSteps(inDefaultStream))
	return slices.Concat(cases, workflowKitCases(), staleStepCases())
}

// staleStepCases lets the first, local read of a deciding step miss a change.
func staleStepCases() (cases []object) {
	add := func(name string, before, missed, entry, want object) {
		start := perform(appendOf(object{"stream": "order-1", "type": "Ordered", "tags": []string{"order:2"}}))
		ended := func(count int) object {
			// This request bypasses the client, so that the fault hits the step's read.
			list := perform(call("GET", "/v1/events?type=desk.Ended", nil))
			return list.sees(object{"events": slices.Repeat([]object{{}}, count)}).with(object{"soon": true})
		}
		// The first workflow shows the client that the nodes support local reads.
		meanwhile := []object{ended(1), before, inject(racing("read", "lag", missed)), start, ended(2)}
		steps := ordered(pay, running(workflowEnded, entry).with(object{"meanwhile": meanwhile}), want)
		cases = append(cases, object{"name": "writes: a step " + name + " because of a stale read", "steps": steps})
	}
	deletion := call("DELETE", "/v1/streams/hold-1", nil)
	add("does not append", perform(deletion), appendOf(paid), decidingStep, holdHas("Paid"))
	add("is not parked for its event", perform(deletion), appendOf(paid), decidingStep.with(object{"event": "Checked"}), holdHas("Paid"))
	add("is not parked for its timer", perform(deletion), appendOf(paid), decidingStep.with(object{"timer": true}), holdHas("Paid"))
	add("is not empty", pay, deletion, decidingStep, holdHas("Held"))
	add("does not fail", pay, deletion, decidingStep.with(object{"fails": "paid"}), holdHas("Held"))
	return cases
}

// workflowKitCases runs a step against each capability in the workflow test kit, which replays the function after every step.
func workflowKitCases() (cases []object) {
	order := object{"stream": "order-1", "type": "Ordered", "tags": []string{"order:1"}}
	add := func(name string, more, want object, entries ...object) {
		test := object{"name": "desk", "key": "order", "begins": "Ordered", "run": entries, "events": []object{order}}.with(more)
		step := object{"process_test": test}.sees(object{"failed": false}.with(want))
		cases = append(cases, object{"name": "writes: a step in the test kit " + name, "steps": []object{step}})
	}
	placing := func(e object) object { return object{"do": "Placed", "also": []object{e}} }
	stores := func(e object) object { return object{"hold": []object{e}} }
	rejected := object{"failed": true, "hold": []object{}}
	typed := held.with(object{"data": typedData})
	own := held.with(object{"id": "own"})

	add("appends what it decides", nil, stores(held), decidingStep)
	add("decides on earlier events", object{"events": []object{paid, order}}, stores(paid), decidingStep)
	add("stores nothing if its condition fails", object{"racing": paid}, stores(paid), decidingStep)
	add("reports its position", nil, stores(object{"position": 4}).with(object{"steps": []object{{}, {"position": 4}}}), placing(held), object{"do": "Read"})
	add("preserves its data", nil, stores(typed), placing(typed))
	add("keeps the application's event ID", nil, stores(own), placing(own))
	add("cannot reuse an ID", object{"events": []object{paid.with(object{"id": "own"}), order}}, rejected.with(stores(paid)), placing(own))
	add("cannot change timers", nil, rejected, decidingStep.with(object{"timer": true}))
	return cases
}

// testKitSteps runs a decision in the given/when/then kit, with right and wrong expectations.
func testKitSteps(inDefaultStream object) []object {
	all := object{"add": held.with(object{"id": "own", "data": typedData})}.with(expires).with(cancels)
	withTimer := func(change object) object { return all.with(object{"timers": []object{expiry.with(change)}}) }
	test := func(when, then object, passes bool) object {
		return object{"given": object{"when": when, "then": then}, "see": passes}
	}
	empty := withTimer(object{"events": []object{}})
	unless := func(e object) object { return withTimer(object{"unless": []object{e}}) }
	byData := unless(object{"type": "Paid", "data": typedData})
	sameKey := all.with(object{"timers": []object{expiry, expiry}})
	return []object{
		test(all, all, true),
		test(all.with(inDefaultStream), withTimer(object{"when": "900s"}), true),
		test(all, all.with(object{"timers": []object{}}), false),
		test(all, all.with(object{"cancel_timers": []string{}}), false),
		test(all, withTimer(object{"when": "16m"}), false),
		test(all, withTimer(object{"key": "other"}), false),
		test(all, withTimer(object{"no_later_events": false}), false),
		test(all, withTimer(object{"events": []object{paid}}), false),
		test(unless(object{"type": "Paid"}), unless(object{"type": "Paid", "stream": "hold-1"}), true),
		test(unless(object{"type": "Paid"}), unless(object{"type": "Extended"}), false),
		test(byData, byData, false),
		test(expires, expires, false),
		test(empty, empty, false),
		test(sameKey, sameKey, false),
	}
}

// deletedIDCase decides again with the ID of a deleted event: first on the same event, and then on another one.
func deletedIDCase() object {
	own := object{"id": "own"}
	return object{"name": "writes: only a redelivery can repeat the ID of a deleted event", "steps": []object{
		appending(held.with(own), nil),
		perform(call("DELETE", "/v1/streams/hold-1", nil)),
		deciding(ofHold, held.with(own), nil),
		deciding(ofHold, paid.with(own), nil).fails("id-reused"), // it would append nothing if the stream had an event
	}}
}
