package main

import (
	"fmt"
	"maps"
	"slices"

	"cairn/event"
)

// object is a JSON object in the format of ../DESIGN.md.
type object map[string]any

func (o object) with(more object) object {
	both := maps.Clone(o)
	maps.Copy(both, more)
	return both
}

// versionWithoutBasis is the last cluster version at which clients must validate their reads themselves.
const versionWithoutBasis = 8

// generatedCases returns the cases that are too many to list in a file.
func generatedCases() []object {
	cases := slices.Concat(unknownOutcomeCases(), writeTableCases(), slowDecisionCases(), timeoutCases())
	for _, version := range []uint32{event.ClusterVersionNewest, versionWithoutBasis} {
		for _, c := range slices.Concat(changeCases(), tornReadCases(), []object{deletedIDCase()}) {
			cases = append(cases, c.with(object{"name": fmt.Sprintf("%s, at cluster version %d", c["name"], version), "cluster_version": version}))
		}
	}
	return cases
}

func call(method, path string, body object) object {
	if body == nil {
		return object{"method": method, "path": path}
	}
	return object{"method": method, "path": path, "body": body}
}

func added(stream string, n int) object {
	return object{"stream": stream, "type": "Added", "tags": []string{"t"}, "data": object{"n": n}}
}

func appendOf(events ...object) object { return call("POST", "/v1/append", object{"events": events}) }
func perform(request object) object    { return object{"do": object{"request": request}} }
func inject(faults ...object) object   { return object{"do": object{"faults": faults}} }
func once(on, do string) object        { return object{"on": on, "do": do, "times": 1} }

// racing returns a fault that runs another request around the client's.
func racing(on, do string, request object) object {
	return once(on, do).with(object{"request": request})
}

// committing returns a step whose decision appends to the stream "out", and must see state.
func committing(arguments object, state int) object {
	return object{"decide": object{"below": 1 << 20, "add": object{"stream": "out", "type": "Decided"}}.with(arguments), "see": object{"state": state}}
}

func failing(arguments object, code string) object {
	return object{"decide": committing(arguments, 0)["decide"], "error": code}
}

var (
	byStreams = object{"streams": []string{"a-1", "a-2"}}
	byQuery   = object{"query": []object{{"tags": []string{"t"}}}}

	firstSchema = perform(call("PUT", "/v1/types/Added/schemas/1", object{"schema": object{}}))
	timesTen    = call("PUT", "/v1/types/Added/schemas/2", object{
		"schema": object{}, "upcast": "{'n': data.n * 10}", "examples": []object{{"old": object{"n": 1}, "new": object{"n": 10}}},
	})
	erasure  = call("POST", "/v1/erasures", object{"tag": "t", "reason": "test"})
	deletion = call("DELETE", "/v1/streams/a-1", nil)

	deliver       = object{"do": object{"deliver": true}}
	committedOnce = object{"read": object{"stream": "out"}, "see": []object{{"type": "Decided"}}}
)

// changeCases changes a state of 3 at each moment at which a client could miss that.
func changeCases() (cases []object) {
	cached := object{"aggregate": true}
	sources := []struct {
		name      string
		arguments object
	}{
		{"streams", byStreams}, {"a query", byQuery}, {"cached streams", byStreams.with(cached)}, {"a cached query", byQuery.with(cached)},
		{"a row", object{"row": object{"projection": "sum", "key": "a-1"}}},
	}
	changes := []struct {
		name    string
		request object
		state   int
	}{
		{"an append", appendOf(added("a-1", -2)), 1}, {"an erasure", erasure, 0}, {"a deletion", deletion, 0},
		{"a truncation", call("DELETE", "/v1/streams/a-1?before=2", nil), 2}, {"an upcast", timesTen, 30},
	}
	for _, source := range sources {
		empty := source.arguments.with(object{"below": 0})
		isRow := source.arguments["row"] != nil
		setup := []object{firstSchema}
		if isRow {
			setup = append(setup, perform(call("PUT", "/v1/projections/sum", object{
				"match": object{"category": "a"}, "init": object{"n": 0}, "when": object{"Added": "{'n': state.n + event.data.n}"},
			})))
		}
		add := func(name string, steps ...object) {
			cases = append(cases, object{"name": "a decision on " + source.name + " " + name, "steps": slices.Concat(setup, steps)})
		}
		rejected := deliver.with(object{"see": []int{409}})
		add("commits once although the conflicting event is deleted",
			inject(once("append", "late"), racing("append", "precede", appendOf(added("a-1", 1)))),
			committing(source.arguments, 1), perform(deletion), rejected, committedOnce)

		// The empty decision fills the cache, and lets the next one read locally.
		setup = append(setup, perform(appendOf(added("a-1", 1), added("a-1", 2))), committing(empty, 3))
		for _, change := range changes {
			if isRow && change.name == "a truncation" { // a row keeps the contribution of truncated events
				continue
			}
			decide := committing(source.arguments, change.state)
			overtake := racing("append", "precede", change.request)
			add("sees "+change.name+" before its append", inject(overtake), decide, committedOnce)
			add("sees "+change.name+" after a lost attempt", inject(once("append", "late"), overtake), decide, rejected, committedOnce)
			if isRow { // rows are never read locally
				continue
			}
			lag := inject(racing("read", "lag", change.request))
			add("is not empty because a stale read missed "+change.name, lag, committing(empty, change.state))
			if change.state < 3 {
				add("is not rejected because a stale read missed "+change.name,
					lag, committing(source.arguments.with(object{"below": 3, "reject": true}), change.state), committedOnce)
			}
		}
	}
	return cases
}

// tornReadCases changes events between two requests of one read. Each state that really existed is 0.
func tornReadCases() (cases []object) {
	add := func(name string, source, change object, events ...object) {
		cases = append(cases, object{"name": "the read of a decision is not torn by " + name, "steps": []object{
			firstSchema, perform(appendOf(events...)), inject(racing("read", "precede", change).with(object{"skip": 1})),
			{"load": source, "see": object{"state": 0}},
		}})
	}
	add("an erasure between streams", byStreams, erasure, added("a-1", 100), added("a-2", -100))
	add("an upcast between streams", byStreams, timesTen, added("a-1", 100), added("a-2", -100))
	twoPages := append(slices.Repeat([]object{added("a-1", 1)}, 1000), added("a-1", -1000))
	add("a deletion between pages of a query", byQuery, deletion, twoPages...)
	add("a deletion between pages of a stream", byStreams, deletion, twoPages...)
	add("an erasure between pages", byStreams, erasure, twoPages...)
	return cases
}

func refusal(code string, status int) object {
	return once("append", "refuse").with(object{"code": code, "status": status})
}

// unknownOutcomeCases follows an attempt whose outcome is unknown with each sequence of up to two inconclusive errors.
func unknownOutcomeCases() (cases []object) {
	// Clients handle each of these differently when no earlier attempt is pending.
	inconclusive := []object{
		refusal("guard-failed", 409), refusal("no-leader", 503), refusal("disk-full", 507), refusal("forbidden", 403), refusal("invalid-request", 400),
	}
	sequences := [][]object{nil}
	for i, first := range inconclusive {
		sequences = append(sequences, []object{first})
		for j, second := range inconclusive {
			if i != j {
				sequences = append(sequences, []object{first, second})
			}
		}
	}
	for _, errs := range sequences {
		prefix := "after an unknown outcome"
		for _, e := range errs {
			prefix += fmt.Sprint(", ", e["code"])
		}
		newCase := func(name, first string, last []object, steps ...object) object {
			return object{"name": prefix + ": a decision " + name, "faults": slices.Concat([]object{once("append", first)}, errs, last), "steps": steps}
		}
		cases = append(cases, newCase("learns that it has committed", "cut", nil, committing(byStreams, 0), committedOnce))
		if len(errs) > 0 {
			forever := []object{errs[len(errs)-1].with(object{"times": 0})}
			unknown := newCase("stays unknown", "late", forever, failing(byStreams, "outcome-unknown"), deliver, committedOnce)
			cases = append(cases, unknown.with(object{"client": object{"retry_for": "150ms"}}))
		}
		if len(errs) > 1 {
			continue
		}
		conflict := []object{racing("append", "precede", appendOf(added("a-1", 1)))}
		cases = append(cases,
			newCase("commits once", "late", nil, committing(byStreams, 0), deliver, committedOnce),
			newCase("is repeated at a conflict", "late", conflict, committing(byStreams, 1), deliver, committedOnce))
		for _, code := range []string{"id-reused", "lease-lost", "already-settled"} {
			cases = append(cases, newCase("ends at "+code, "drop", []object{refusal(code, 409)}, failing(byStreams, code)))
		}
	}
	return cases
}
