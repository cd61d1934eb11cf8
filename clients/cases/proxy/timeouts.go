package main

// timeoutCases extends the hold of the manual by one step each.
func timeoutCases() (cases []object) {
	add := func(name string, steps ...object) {
		cases = append(cases, object{"name": "timeouts: " + name, "steps": steps})
	}
	setting := func(timers ...object) object { return object{"timers": timers} }
	expired := object{"stream": "hold-1", "type": "Expired"}
	returning := []object{{"stream": "stock-1", "type": "Returned"}, expired}
	payment := []object{{"stream": "hold-1", "type": "Paid"}}
	restocking := setting(object{"when": "15m", "events": returning, "unless": payment})
	unlessPaid := object{"when": "15m", "events": []object{expired}, "unless": payment}
	takeStock := perform(appendOf(object{"stream": "stock-1", "type": "Taken"}))
	reminder := object{"when": "5m", "events": []object{{"stream": "hold-1", "type": "Reminded"}}, "unless": payment}

	for _, w := range ways {
		if w.refusesTimers != nil {
			continue
		}
		then := func(more object, steps ...object) []object { return append(w.write(held, more), steps...) }
		add(w.name+" expires a hold and returns its item, although the stock has changed",
			then(restocking, takeStock, passAnHour, holdHas("Held", "Expired"))...)
		add(w.name+" does not return the item of a paid hold", then(restocking, pay, passAnHour, holdHas("Held", "Paid"))...)
		add(w.name+" expires a hold after a reminder", then(setting(reminder, unlessPaid), passAnHour, holdHas("Held", "Reminded", "Expired"))...)
		add(w.name+" neither reminds nor expires a paid hold", then(setting(reminder, unlessPaid), pay, passAnHour, holdHas("Held", "Paid"))...)
	}

	mailing := setting(object{"when": "15m", "events": []object{{"stream": "mail-1", "type": "Due"}}, "unless": []object{{"type": "Paid"}}})
	mailHas := func(events ...object) object { return object{"read": object{"stream": "mail-1"}, "see": events} }
	welcome := object{"stream": "mail-1", "type": "Welcomed"}
	add("unless watches the decision's stream", deciding(ofHold, held, mailing), pay, perform(appendOf(welcome)), passAnHour,
		mailHas(welcome))
	add("unless ignores the type in other streams", deciding(ofHold, held, mailing),
		perform(appendOf(object{"stream": "hold-2", "type": "Paid"})), passAnHour, mailHas(object{"type": "Due"}))
	extension := object{"type": "Extended"}
	endingsReversed := []object{payment[0], extension}
	moving := object{"reschedule_timer": object{
		"id": "k/0", "at": "2001-01-01T00:00:00Z", "stream": "hold-1", "events": []object{expired}, "unless": endingsReversed,
	}}
	scheduled := scheduling(expired, object{"unless": []object{extension, {"type": "Paid"}}})
	add("a moved timer remembers an earlier payment", scheduled, pay, moving, passAnHour, holdHas("Paid"))
	add("a moved timer expires an unpaid hold", scheduled, moving, passAnHour, holdHas("Expired"))
	ownStream := setting(object{"when": "15m", "events": returning, "conditions": []object{{"stream": "hold-1", "no_later_events": true}}})
	add("a condition names the stream to watch", deciding(ofHold, held, ownStream), takeStock, passAnHour, holdHas("Held", "Expired"))

	watchingBoth := setting(expiry.with(object{"events": returning}))
	add("the option watches all streams of the timer's events", deciding(ofHold, held, watchingBoth), takeStock, passAnHour, holdHas("Held"))
	elsewhere := setting(expiry.with(object{"events": []object{{"stream": "stock-1", "type": "Idle"}}}))
	add("a timer that writes only to another stream watches that one", deciding(ofHold, held, elsewhere), takeStock, passAnHour,
		object{"read": object{"stream": "stock-1"}, "see": []object{{"type": "Taken"}}})

	group := perform(call("PUT", "/v1/groups/desk", object{"match": object{"types": []string{"Ordered"}}}))
	order := perform(appendOf(object{"stream": "order-1", "type": "Ordered", "id": "placed", "correlation_id": "sale"}))
	caused := object{"causation_id": "placed", "correlation_id": "sale"}
	bothCaused := holdHas().sees([]object{caused, caused})
	add("a worker's timer keeps the cause", group, order, working(object{"add": held}.with(expires)), passAnHour, bothCaused)
	add("a deciding worker's timer keeps the cause", group, order, working(deciding(ofHold, held, expires)), passAnHour, bothCaused)
	own := held.with(object{"id": "own"})
	add("a worker with its own IDs can repeat an append that had no cause", group, appending(own, expires), order,
		working(object{"add": own}.with(expires)), perform(call("GET", "/v1/groups/desk/parked", nil)).sees(object{"parked": []object{}}),
		passAnHour, holdHas("Held", "Expired"))
	return cases
}
