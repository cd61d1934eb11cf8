package process_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
)

const versionCount = 3

// statement is a step or an approval. Versions differ in the amount from which they execute it, and in whether they compensate it.
type statement struct {
	name        string // the type of the step, or the awaited type
	isWait      bool
	answer      string // to the wait: "true", "false", or "" for a timeout
	threshold   [versionCount]int
	compensates [versionCount]bool
}

// versions is one workflow, whose deliveries go to workers with random versions of its code.
type versions struct {
	*world
	rng        *rand.Rand
	statements []statement
	amount     int
	isStrict   bool
	answered   map[string]bool
	rejectedAt int // index of the first statement that has received a rejection
	fault      string
}

// A strict workflow must have the effects of one version, and some version must always be able to finish it. Any other workflow must
// neither pass a rejection nor omit a compensation, and must finish or be parked.
func TestModel_MixedVersions(t *testing.T) {
	for seed := *modelSeed; seed < *modelSeed+*modelRuns; seed++ {
		v := newVersions(t, seed)
		if fault := v.play(); fault != "" {
			var story strings.Builder
			for _, e := range v.Log {
				fmt.Fprintf(&story, "%d %s %s %s\n", e.Position, e.Type, e.Data, e.Meta)
			}
			t.Fatalf("-model-seed %d: %s\neffects %v, amount %d\n%v\n%v\n%s", seed, fault, v.effects, v.amount, v.statements, v.Problems(), &story)
		}
	}
}

func newVersions(t *testing.T, seed uint64) *versions {
	rng := rand.New(rand.NewPCG(seed, 0))
	v := &versions{world: newWorld(t, nil), rng: rng, amount: 5 + rng.IntN(4), isStrict: seed%2 == 0, answered: map[string]bool{}}
	v.reportsCompensations = seed%4 != 1
	awaited := definition.Hears
	for i := range 3 + rng.IntN(6) {
		s := statement{name: fmt.Sprint("Step", i)}
		if len(awaited) > 0 && rng.IntN(3) == 0 {
			s = statement{name: awaited[0], isWait: true, answer: []string{"true", "true", "false", ""}[rng.IntN(4)]}
			awaited = awaited[1:]
		}
		for version := range versionCount {
			s.threshold[version] = rng.IntN(10)
			s.compensates[version] = rng.IntN(5) > 0
		}
		v.statements = append(v.statements, s)
	}
	v.rejectedAt = len(v.statements)
	v.beforeEffect = func(_, typ string) {
		if v.indexOf(typ) > v.rejectedAt {
			v.fault = typ + " ran after a rejection"
		}
		if rng.IntN(4) == 0 {
			panic(leaving{How: api.LeaveRetry, In: "1s", Reason: "busy"})
		}
	}
	return v
}

func (v *versions) indexOf(name string) int {
	return slices.IndexFunc(v.statements, func(s statement) bool { return s.name == name })
}

// use gives the next delivery to the worker of a version. Only the first worker of a strict workflow sets the option.
func (v *versions) use(version int) {
	v.deploys = version
	v.strict = v.isStrict && len(v.Events("fulfil-7")) == 0
	v.function = func(p calls) {
		for _, s := range v.statements {
			switch {
			case v.amount < s.threshold[version]:
			case s.isWait:
				if p.wait(api.ProcessWait{For: []string{s.name}, Limit: "24h"}) != "true" {
					p.fail("rejected")
				}
			case s.compensates[version]:
				p.do(s.name, nil)
			default:
				doFinal(p, s.name)
			}
		}
	}
}

// expected returns the sorted effects and the end of a workflow that only one version runs.
func (v *versions) expected(version int) (effects []string, end string) {
	var undo []string
	for _, s := range v.statements {
		switch {
		case v.amount < s.threshold[version]:
		case !s.isWait:
			effects = append(effects, s.name)
			if s.compensates[version] {
				undo = append(undo, "Un"+s.name)
			}
		case s.answer != "true":
			return append(effects, undo...), rejected
		}
	}
	return effects, "{}"
}

func (v *versions) play() string {
	cancelRound := v.rng.IntN(30)
	for round := 0; round < 150 && v.ending() == ""; round++ {
		if round == cancelRound {
			v.cancel()
		}
		if v.rng.IntN(5) == 0 {
			v.must(v.Add(v.group.Woken(tag, "")))
		}
		if v.isStrict && len(v.backlog().Parked) > 0 {
			v.mustTell(api.CommandRetry, api.ProcessCommand{})
		}
		v.use(v.rng.IntN(versionCount))
		v.turn(v.Clock.Add(25 * time.Hour))
		v.answer()
	}
	return v.judge()
}

// answer sends the answer to a wait at which the workflow has just been suspended.
func (v *versions) answer() {
	if v.last().Type != "fulfil.Waiting" {
		return
	}
	var wait struct{ For []string }
	v.must(json.Unmarshal(v.last().Data, &wait))
	at := v.indexOf(wait.For[0])
	s := v.statements[at]
	if v.answered[s.name] || s.answer == "" {
		return
	}
	v.answered[s.name] = true
	v.add(s.name, s.answer)
	if s.answer == "false" {
		v.rejectedAt = min(v.rejectedAt, at)
	}
}

func (v *versions) judge() string {
	end := v.ending()
	switch {
	case v.fault != "":
		return v.fault
	case end == "" && (v.isStrict || len(v.backlog().Parked) == 0):
		return "it is stranded"
	case end == "":
		return ""
	case end == "{}" && v.rejectedAt < len(v.statements):
		return "it succeeded after a rejection"
	}
	for _, s := range v.statements {
		isUndone := slices.Contains(v.effects, "Un"+s.name)
		mustUndo := slices.Contains(v.effects, s.name) && !slices.Contains(s.compensates[:], false)
		if end == "{}" && isUndone {
			return "it succeeded after compensating " + s.name
		}
		if end != "{}" && mustUndo && !isUndone {
			return "it failed without compensating " + s.name
		}
	}
	if !v.isStrict || end == cancelled {
		return ""
	}
	for version := range versionCount {
		effects, wantEnd := v.expected(version)
		if end == wantEnd && slices.Equal(effects, slices.Sorted(slices.Values(v.effects))) {
			return ""
		}
	}
	return "no version has these effects"
}

// Each version has a random subset of three markers. A marker selects a payment step, and the price before and after a wait. Workers crash
// around effects. The workflow must finish with one payment and one price for each marker.
func TestModel_MixedMarkers(t *testing.T) {
	for seed := *modelSeed; seed < *modelSeed+*modelRuns; seed++ {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t, nil)
		w.strict = true
		w.reportsCompensations = true
		subsets := rng.Perm(8)[:versionCount]
		changesPayment := rng.IntN(2) == 0
		w.function = func(p calls) {
			for i, name := range []string{"A", "B", "C"} {
				isNew := subsets[w.deploys]&(1<<i) != 0 && fromNowOn(p, name)
				if isNew && changesPayment {
					p.do("Card"+name, isNew)
				} else {
					p.do("OnceBank"+name, isNew) // an ordinary step in progress leaves no trace for a later marker
				}
				sleep(p, time.Hour)
				p.do("Billed"+name, isNew)
			}
		}
		w.afterEffect = func(_, _ string) {
			if rng.IntN(3) == 0 {
				panic(crash)
			}
		}
		w.beforeEffect = w.afterEffect
		for round := 0; round < 500 && w.ending() == ""; round++ {
			if len(w.backlog().Parked) > 0 {
				(&model{world: w}).help()
			}
			w.deploys = rng.IntN(versionCount)
			w.turn(w.Clock.Add(day))
		}
		isConsistent := w.ending() == "{}" && len(w.effects) == 6
		for pair := range slices.Chunk(w.effects, 2) {
			isConsistent = isConsistent && strings.Contains(pair[0], "true") == strings.Contains(pair[1], "true")
		}
		if !isConsistent {
			t.Fatalf("-model-seed %d: effects %v, end %q\n%v", seed, w.effects, w.ending(), w.Problems())
		}
	}
}

// Each version pays three times, with the old step, the new step behind a marker, or the new step without one. Workers crash around
// effects. No payment may be made in both ways, and the version with all markers must be able to finish the workflow.
func TestModel_MixedBranches(t *testing.T) {
	const old, marked, unmarked = 0, 1, 2
	for seed := *modelSeed; seed < *modelSeed+*modelRuns; seed++ {
		rng := rand.New(rand.NewPCG(seed, 2))
		w := newWorld(t, nil)
		w.strict = true
		w.reportsCompensations = true
		const forms = 3
		var code [versionCount][3]int
		for version := range code {
			code[version] = [3]int{rng.IntN(forms), rng.IntN(forms), rng.IntN(forms)}
		}
		code[0] = [3]int{marked, marked, marked}
		w.function = func(p calls) {
			for i, name := range []string{"A", "B", "C"} {
				switch form := code[w.deploys][i]; {
				case form == unmarked:
					p.do("OnceCard"+name, nil)
				case form == old || !fromNowOn(p, name):
					p.do("OnceBank"+name, nil)
				default:
					p.do("OnceCard"+name, nil)
				}
				p.wait(api.ProcessWait{Name: name, Limit: "1h"})
			}
		}
		w.afterEffect = func(_, _ string) {
			if rng.IntN(3) == 0 {
				panic(crash)
			}
		}
		w.beforeEffect = w.afterEffect
		mixedRounds := rng.IntN(20)
		for round := 0; round < 500 && w.ending() == ""; round++ {
			if len(w.backlog().Parked) > 0 {
				(&model{world: w}).help()
			}
			w.deploys = 0
			if round < mixedRounds {
				w.deploys = rng.IntN(versionCount)
			}
			w.turn(w.Clock.Add(day))
		}
		if w.ending() != "{}" || len(w.effects) != 3 {
			t.Fatalf("-model-seed %d: code %v, effects %v, end %q\n%v", seed, code, w.effects, w.ending(), w.Problems())
		}
	}
}
