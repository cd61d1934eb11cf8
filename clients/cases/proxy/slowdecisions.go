package main

import (
	"slices"
)

// This file has the cases in which an application loads a state, and appends on that read later.

var (
	decided    = object{"stream": "out", "type": "Decided"}
	onRead     = object{"decided_on": true}
	toOther    = object{"hand_over": object{}}
	missed     = object{"missed": object{}}
	outIsEmpty = object{"read": object{"stream": "out"}}.fails("not-found")
)

func loading(selection object, state int) object {
	return object{"load": selection, "see": object{"state": state}}
}

func appendingOnRead(more object) object {
	return object{"append": object{"events": []object{decided}}.with(onRead).with(more)}
}

func slowDecisionCases() (cases []object) {
	add := func(name string, more object, steps ...object) {
		setup := []object{firstSchema, perform(appendOf(added("a-1", 1), added("a-1", 2)))}
		cases = append(cases, object{"name": "an append on a read " + name, "steps": slices.Concat(setup, steps)}.with(more))
	}
	commit := appendingOnRead(nil)
	conflict := commit.fails("condition-failed")
	mustReload := missed.fails("condition-failed")
	query := object{"items": byQuery["query"]}
	unrelated := perform(appendOf(object{"stream": "b-1", "type": "Noted"}))

	for _, source := range []struct {
		name                    string
		selection, record, read object
	}{
		{"streams", byStreams, byStreams, byStreams.with(object{"versions": []int{2, 0}, "query": nil})},
		{"a query", byQuery, object{"query": query, "streams": nil}, object{"streams": []string{}, "versions": []int{}, "query": query}},
		{"both", byStreams.with(byQuery), byStreams.with(object{"query": query}), byStreams.with(object{"query": query})},
	} {
		of := "of " + source.name + " "
		load := loading(source.selection, 3)
		add(of+"commits in another client, and records the selection", nil,
			load.sees(object{"read": source.read}), unrelated, toOther, missed.sees(object{"events": []object{}}), commit,
			committedOnce.sees([]object{{"meta": object{"decided_on": source.record}}}))
		add(of+"conflicts until the application has seen all new events", nil,
			load, perform(appendOf(added("a-2", 10))), unrelated, perform(appendOf(added("a-1", 20))), toOther, conflict,
			missed.sees(object{"events": []object{added("a-2", 10), added("a-1", 20)}}),
			perform(appendOf(added("a-2", 30))), conflict, outIsEmpty,
			missed.sees(object{"events": []object{added("a-2", 30)}}), commit, committedOnce)
		for _, change := range []struct {
			name    string
			request object
			state   int
		}{
			{"an erasure", erasure, 0}, {"a deletion", deletion, 0}, {"an upcast", timesTen, 30},
			{"a truncation", call("DELETE", "/v1/streams/a-1?before=2", nil), 2},
		} {
			add(of+"needs a new load after "+change.name, nil,
				load, perform(change.request), toOther, conflict, mustReload,
				perform(appendOf(added("a-2", 0))), mustReload, outIsEmpty, // a new event does not hide the change
				loading(source.selection, change.state), commit, committedOnce)
		}
		add(of+"conflicts with an event that was deleted since", nil,
			load, perform(appendOf(added("a-2", 10))), perform(call("DELETE", "/v1/streams/a-2", nil)), conflict, mustReload, outIsEmpty)
	}

	load := loading(byStreams, 3) // at position 4
	add("needs a new load after a restore", nil,
		load, unrelated, object{"do": object{"restore": 4}}, conflict, mustReload, load, commit, committedOnce)
	add("fails if a restore has lost the read", nil,
		unrelated, load, object{"do": object{"restore": 4}}, unrelated, unrelated, commit.fails("log-changed"), missed.fails("log-changed"),
		load, commit, committedOnce)
	add("conflicts with an upcast also in a pinned client", object{"client": object{"schemas": object{"Added": 1}}},
		load, perform(call("PUT", timesTen["path"].(string), timesTen["body"].(object).with(object{"downcast": "{'n': data.n / 10}"}))),
		conflict, mustReload, load, perform(appendOf(added("a-2", 50).with(object{"schema": 2}))),
		missed.sees(object{"events": []object{added("a-2", 5)}}), commit, committedOnce)
	add("needs only a tenant's permissions", object{"secure": true, "rights": object{"name": "a", "read": []string{"a-*"}, "append": []string{"a-*"}}},
		loading(object{"streams": []string{"a-1"}}, 3), perform(appendOf(added("a-1", 4))), missed.sees(object{"events": []object{added("a-1", 4)}}),
		appendingOnRead(object{"events": []object{added("a-1", 5)}}), commit.fails("forbidden"))

	intoSelection := object{"events": []object{added("a-1", 4)}}
	keyed := appendingOnRead(intoSelection.with(object{"key": "k"}))
	ownID := appendingOnRead(object{"events": []object{added("a-1", 4).with(object{"id": "own"})}})
	isDuplicate := object{"duplicate": true}
	add("can be repeated with a key", nil, load, keyed, toOther, keyed.sees(isDuplicate), loading(byStreams, 7), keyed.sees(isDuplicate))
	job := object{"key": "job 1/a+b;%"}
	answer := appendingOnRead(intoSelection.with(job))
	otherAnswer := appendingOnRead(job.with(object{"events": []object{decided, added("a-1", 4)}}))
	add("stores one answer for a key", nil,
		load, answer, toOther, otherAnswer.fails("id-reused"), loading(byStreams, 7), otherAnswer.fails("id-reused"), outIsEmpty, answer.sees(isDuplicate))
	add("can reuse a key for another selection", nil, load, answer, loading(object{"streams": []string{"a-2"}}, 0), appendingOnRead(job), committedOnce)
	add("shares no key with plain appends", nil, load, answer, object{"append": job.with(object{"events": []object{decided}})}, committedOnce)
	add("can be repeated with an event ID", nil, load, ownID, toOther, ownID.sees(isDuplicate), loading(byStreams, 7))
	add("commits only once without a key", nil, load, appendingOnRead(intoSelection), appendingOnRead(intoSelection).fails("condition-failed"))
	add("learns that it has committed", nil, load, inject(once("append", "cut"), refusal("guard-failed", 409)), commit, committedOnce)
	add("cannot commit after its conflict", nil,
		load, inject(once("append", "late"), racing("append", "precede", appendOf(added("a-2", 1)))), conflict,
		perform(call("DELETE", "/v1/streams/a-2", nil)), deliver.sees([]int{409}), outIsEmpty)
	add("is rejected before cluster version 9", object{"cluster_version": versionWithoutBasis}, load, commit.fails("invalid-event"), outIsEmpty)

	for _, wrong := range []string{
		"", "4", `{}`, `{"basis":"4@x","streams":[],"versions":[]}`, `{"basis":"4@x","streams":["a-1"],"versions":[]}`,
		`{"basis":"4","streams":["a-1"],"versions":[2]}`, `{"basis":"4@x","streams":["a-1"],"versions":[2],"row":{}}`,
	} {
		add("is rejected for the text '"+wrong+"'", nil, appendingOnRead(object{"decided_on": wrong}).fails("invalid-request"), outIsEmpty)
	}
	return cases
}
