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
	"cairn/event"
)

// Runs random workflows in which only some steps have compensations, and reruns them after each failure. Steps fail at random, also those
// that an earlier run had completed and compensated. The effects that remain in the end must be exactly those of the last run's path, with
// the inputs that the function passes on that path.
func TestModel_Reruns(t *testing.T) {
	reruns := 0
	for seed := *modelSeed; seed < *modelSeed+(*modelRuns+1)/2; seed++ {
		m := newRerunModel(t, seed)
		if fault := m.play(); fault != "" {
			var story []string
			for _, e := range m.Log {
				story = append(story, fmt.Sprintf("%d %s %s %s", e.Position, e.Type, e.Data, e.Meta))
			}
			t.Fatalf("-model-seed %d: %s\neffects %v\npath    %v\n%s", seed, fault, m.effects, m.path, strings.Join(story, "\n"))
		}
		reruns += len(m.commands)
	}
	if *modelRuns >= 100 && reruns < int(*modelRuns)/4 {
		t.Errorf("%d workflows had only %d reruns, want at least one for every two", *modelRuns/2, reruns)
	}
}

// rerunModel is one workflow, its environment, and the operator who reruns it.
type rerunModel struct {
	*world
	rng  *rand.Rand
	path []string // the effects of the steps that the latest replay has passed

	commands   []api.ProcessCommand // the reruns so far
	undoes     map[string][]string
	cancels    bool // the operator may cancel a rerun
	cancelled  bool
	unrecorded bool            // the worker has crashed after the effect of its last step
	answered   map[string]bool // IDs of the waits that have met their fate
}

// recording passes calls on to a run. It records the steps, and lets some of them fail.
type recording struct {
	calls
	m *rerunModel
}

func (r recording) do(typ string, input any) {
	if strings.HasPrefix(typ, "Step") && number(typ)%3 == 0 {
		typ = "Bad" + typ
	}
	if !r.m.isFinal(typ) {
		r.m.undoes["Un"+typ] = []string{typ}
	}
	r.calls.do(typ, input)
	r.m.path = append(r.m.path, effectOf(typ, input))
}

func number(typ string) int { return int(typ[len(typ)-1] - '0') }

func newRerunModel(t *testing.T, seed uint64) *rerunModel {
	rng := rand.New(rand.NewPCG(seed, 1))
	names := 0
	first := randomProgram(rng, &names, 0)
	second := randomProgram(rng, &names, 0)
	m := &rerunModel{rng: rng, undoes: map[string][]string{}, answered: map[string]bool{}, cancels: seed%5 == 0}
	m.world = newWorld(t, func(p calls) {
		m.path = nil
		start := p.now()
		got := new(string)
		first(recording{p, m}, start, got)
		second(recording{p, m}, start, got)
	})
	m.strict = seed%3 == 0
	m.reportsCompensations = seed%3 < 2
	finalDigits := rng.Uint32()
	m.isFinal = func(typ string) bool { return finalDigits>>number(typ)&1 == 1 }
	m.beforeEffect = func(key, _ string) {
		m.unrecorded = m.keys[key]
		m.isFixed = m.keys[key] || !m.chance(3) || len(m.commands) > 5
		if m.chance(8) {
			panic(crash)
		}
	}
	m.afterEffect = func(key, _ string) {
		m.unrecorded = m.keys[key]
		if !m.cancels && m.chance(8) {
			panic(crash)
		}
		m.unrecorded = false
	}
	return m
}

func (m *rerunModel) chance(oneIn int) bool { return m.rng.IntN(oneIn) == 0 }

// play runs the workflow until it has completed or was cancelled, and describes any violation.
func (m *rerunModel) play() string {
	for round := 0; round < 2000 && len(m.commands) < 40; round++ {
		if fault := m.help(); fault != "" {
			return fault
		}
		m.answerWait()
		m.disturb()
		m.ignoresKeyNames = !m.reportsCompensations && m.chance(4)
		m.turn(m.Clock.AddDate(0, 2, 0))
		if m.ending() == "" {
			continue
		}

		remaining := m.remainingEffects()
		switch {
		case m.runs() != 1+len(m.commands):
			return fmt.Sprintf("%d reruns have started %d runs", len(m.commands), m.runs())
		case m.ending() == "{}" && !slices.Equal(remaining, slices.Sorted(slices.Values(m.path))):
			return fmt.Sprintf("the remaining effects are %v", remaining)
		case m.ending() == "{}":
			return ""
		case slices.ContainsFunc(remaining, func(effect string) bool { return !m.isFinal(typeOf(effect)) }):
			return fmt.Sprintf("the failure has not compensated all of %v", remaining)
		case m.cancelled:
			return ""
		}
		m.idle(time.Duration(m.rng.IntN(100)) * time.Hour)
		command := api.ProcessCommand{ID: fmt.Sprint("rerun ", len(m.commands)), Undoes: m.undoes}
		m.commands = append(m.commands, m.startRerun(command))
	}
	return fmt.Sprintf("it is stranded: %v", m.Problems())
}

// startRerun sends command, and returns it as it was accepted. If a step has failed in a loop, the operator confirms that it may be
// repeated, because a failed step has no effect in this model.
func (m *rerunModel) startRerun(command api.ProcessCommand) api.ProcessCommand {
	for {
		_, err := m.tell(api.CommandRerun, command)
		_, step, needsRepeat := strings.Cut(fmt.Sprint(err), "add --repeat ")
		if !needsRepeat || slices.Contains(command.Repeat, step) {
			m.must(err)
			return command
		}
		command.Repeat = append(command.Repeat, step)
	}
}

func typeOf(effect string) string {
	typ, _, _ := strings.Cut(effect, "(")
	return typ
}

// remainingEffects returns the sorted effects that no compensation has undone, and the compensations that had nothing to undo.
func (m *rerunModel) remainingEffects() (remaining []string) {
	for _, effect := range m.effects {
		undone := -1
		for i, earlier := range remaining {
			if "Un"+typeOf(earlier) == effect {
				undone = i
			}
		}
		if undone >= 0 {
			remaining = slices.Delete(remaining, undone, undone+1)
		} else {
			remaining = append(remaining, effect)
		}
	}
	slices.Sort(remaining)
	return remaining
}

func (m *rerunModel) runs() int {
	return len(slices.DeleteFunc(m.Events("fulfil-7"), func(e event.Event) bool { return e.Type != "fulfil.Begun" }))
}

// disturb injects a random fault or command.
func (m *rerunModel) disturb() {
	if len(m.commands) == 0 {
		return
	}
	switch m.rng.IntN(10) {
	case 0:
		m.mustTell(api.CommandRerun, m.commands[m.rng.IntN(len(m.commands))])
	case 1:
		m.Expire()
	case 2:
		m.seek()
	case 3:
		if m.cancels {
			m.cancel()
			m.cancelled = true
		}
	}
}

// answerWait answers a new wait in time, too late or never.
func (m *rerunModel) answerWait() {
	var wait struct {
		ID    string
		For   []string
		Until time.Time
		Row   *api.ProcessRow
	}
	e := m.last()
	if e.Type != "fulfil.Waiting" {
		return
	}
	m.must(json.Unmarshal(e.Data, &wait))
	m.must(json.Unmarshal(e.Meta, &wait))
	if m.answered[wait.ID] || len(wait.For) == 0 && wait.Row == nil {
		return
	}
	m.answered[wait.ID] = true
	switch fate(m.rng.IntN(4) % 3) {
	case never:
		return
	case tooLate:
		m.idle(wait.Until.Sub(m.Clock))
	}
	data := fmt.Sprint(len(m.answered))
	if wait.Row == nil {
		m.add(wait.For[0], data)
		return
	}
	m.must(m.SetRow(wait.Row.Projection, wait.Row.Key, []byte(data)))
	m.must(m.SetRow(wait.Row.Projection, wait.Row.Key, nil))
}

// help resumes a parked workflow. Only a crash or an old worker may have parked it, because the code never changes.
func (m *rerunModel) help() (fault string) {
	why := m.backlog().Why
	isUnknown := m.last().Type == "fulfil.Started" && (m.backlog().Lost || strings.Contains(why, "nobody knows whether"))
	switch {
	case len(m.backlog().Parked) == 0:
	case isUnknown && m.unrecorded:
		m.mustTell(api.CommandRetry, api.ProcessCommand{Result: []byte("null")})
		m.unrecorded = false
	case isUnknown:
		m.mustTell(api.CommandRetry, api.ProcessCommand{NotDone: true})
	case m.backlog().Lost, strings.Contains(why, "before release 0.8"):
		m.mustTell(api.CommandRetry, api.ProcessCommand{})
	default:
		return "it is parked: " + why
	}
	return ""
}
