package process_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
)

var (
	modelSeed = flag.Uint64("model-seed", 0, "the first seed of TestModel")
	modelRuns = flag.Uint64("model-runs", 1000, "how many seeds TestModel tries")
)

// Runs random workflows under crashes, worker outages, deploys, group seeks, erasures and operator commands. The operator
// always reports step outcomes correctly, so the effects must match an uninterrupted run, up to any cancellation or forced
// end.
func TestModel(t *testing.T) {
	for seed := *modelSeed; seed < *modelSeed+*modelRuns; seed++ {
		m := newModel(t, seed)
		if fault := m.play(); fault != "" {
			var story []string
			for _, e := range m.Log {
				story = append(story, fmt.Sprintf("%d %s %s %s", e.Position, e.Type, e.Data, e.Meta))
			}
			t.Fatalf("-model-seed %d: %s\ngot   %v %s\ntruth %v %s\n%s", seed, fault, m.effects, m.ending(), m.truth.effects, m.truth.failure, strings.Join(story, "\n"))
		}
	}
}

// program is a workflow function or one of its statements. got holds the result of the last wait.
type program func(p calls, start time.Time, got *string)

func randomProgram(rng *rand.Rand, names *int, depth int) program {
	var lines []program
	for range 1 + rng.IntN(6-3*depth) {
		*names++
		n, limit := *names, (time.Duration(1+rng.IntN(48)) * time.Hour).String()
		waits := func(w api.ProcessWait) program {
			fails := rng.IntN(4) == 0
			return func(p calls, _ time.Time, got *string) {
				if *got = p.wait(w); *got == "" && fails {
					p.fail("time is up")
				}
			}
		}
		var line program
		switch kind := rng.IntN(20); {
		case kind < 9:
			typ := fmt.Sprint([]string{"Step", "Step", "Step", "Step", "Step", "Step", "Once", "Once", "Bad"}[kind], n)
			line = func(p calls, start time.Time, got *string) { p.do(typ, *got+start.Format("@Jan2T15")) }
		case kind < 12:
			line = waits(api.ProcessWait{For: []string{definition.Hears[n%2]}, Limit: limit})
		case kind < 14:
			line = waits(api.ProcessWait{Row: &api.ProcessRow{Projection: "stock", Key: fmt.Sprint(n)}, Limit: limit})
		case kind < 16:
			line = func(p calls, _ time.Time, _ *string) { p.wait(api.ProcessWait{Limit: limit}) }
		case kind < 18 || depth > 0:
			line = func(p calls, start time.Time, _ *string) { sleepUntil(p, start.AddDate(0, n, 0)) }
		default:
			body, rounds := randomProgram(rng, names, depth+1), 2+rng.IntN(2)
			line = func(p calls, start time.Time, got *string) {
				for range rounds {
					body(p, start, got)
				}
			}
		}
		lines = append(lines, line)
	}
	return func(p calls, start time.Time, got *string) {
		for _, line := range lines {
			line(p, start, got)
		}
	}
}

// fate specifies when the event or row state that a workflow waits for arrives.
type fate int

const (
	inTime fate = iota
	tooLate
	never
)

// truth is the reference run, which executes a workflow without interruptions.
type truth struct {
	begun   time.Time
	fates   []fate              // one for each blocking wait for an event or row
	slept   int                 // number of elements of fates used so far
	late    map[string][]string // events that no wait has returned, by type
	effects []string
	failure string
}

func (t *truth) do(typ string, input any) {
	if strings.HasPrefix(typ, "Bad") {
		t.fail(typ)
	}
	t.effects = append(t.effects, effectOf(typ, input))
}

func (t *truth) wait(w api.ProcessWait) (got string) {
	typ := strings.Join(w.For, "")
	if late := t.late[typ]; len(late) > 0 {
		got, t.late[typ] = late[0], late[1:]
		return got
	}
	if typ == "" && w.Row == nil {
		return ""
	}
	t.slept++
	switch fate := t.fates[t.slept]; {
	case fate == inTime:
		return fmt.Sprint(t.slept)
	case fate == tooLate && typ != "":
		t.late[typ] = append(t.late[typ], fmt.Sprint(t.slept))
	}
	return ""
}

func (t *truth) now() time.Time { return t.begun }

func (t *truth) fail(reason string) { panic(leaving{Reason: reason}) }

// model is one workflow and the faults injected into it.
type model struct {
	*world
	rng   *rand.Rand
	lines program
	truth truth
	met   map[string]bool // IDs of the waits that meetFate has handled

	stopsAt   int               // the opportunity at which the operator cancels or ends the workflow
	stopped   string            // the command that was accepted
	answer    api.ProcessAnswer // the response to that command
	begunThen string            // idempotency key of the step that was running when the command arrived
	fault     string
}

func newModel(t *testing.T, seed uint64) *model {
	rng := rand.New(rand.NewPCG(seed, 0))
	lines := randomProgram(rng, new(int), 0)
	function := func(p calls) { lines(p, p.now(), new(string)) }
	m := &model{world: newWorld(t, function), rng: rng, lines: lines, met: map[string]bool{}, stopsAt: rng.IntN(35)}
	m.strict = seed%4 == 0 // unchanged code must never be refused
	m.reportsCompensations = m.strict
	m.truth = truth{begun: m.Clock, late: map[string][]string{}}
	for range 100 {
		m.truth.fates = append(m.truth.fates, fate(rng.IntN(4)%3))
	}
	m.truth.failure = until(func() { function(&m.truth) }).Reason
	m.beforeEffect = func(key, typ string) {
		if isNew := key != m.begunThen && !m.keys[key]; isNew && (m.stopped == api.CommandEnd || m.stopped != "" && !strings.HasPrefix(typ, "Un")) {
			m.fault = fmt.Sprintf("%s has started after: %s", typ, m.answer.Done)
		}
		m.mayStop(key)
		if m.chance(4) && !m.keys[key] { // a failed step has no effect
			panic([]leaving{crash, busy, stuck}[rng.IntN(3)])
		}
	}
	m.afterEffect = func(key, _ string) {
		if m.mayStop(key); m.chance(6) {
			panic(crash)
		}
	}
	m.beforeOutcome = func() { m.mayStop("") }
	return m
}

func (m *model) chance(oneIn int) bool { return m.rng.IntN(oneIn) == 0 }

func (m *model) mayStop(underWay string) {
	if m.stopsAt--; m.stopsAt != -1 {
		return
	}
	to := []string{api.CommandCancel, api.CommandCancel, api.CommandEnd}[m.rng.IntN(3)]
	m.answer, m.stopped, m.begunThen = m.mustTell(to, api.ProcessCommand{Reason: "told"}), to, underWay
}

// play runs the workflow to its end and describes any violation.
func (m *model) play() string {
	for round := 0; m.ending() == "" && m.fault == ""; round++ {
		if round == 1000 {
			return fmt.Sprintf("it is stranded: %v", m.Problems())
		}
		m.meetFate()
		if m.chance(4) {
			m.idle(time.Duration(m.rng.IntN(100)) * time.Hour)
		}
		if m.deploys == 0 && !m.strict && m.last().Type == "fulfil.Waiting" && m.chance(5) {
			m.deployNew()
		}
		m.disturb()
		if m.mayStop(""); m.ending() == "" && len(m.backlog().Parked) > 0 {
			m.help()
		}
		m.turn(m.Clock.AddDate(0, 2, 0))
	}
	m.work(100 * day)
	if m.fault != "" {
		return m.fault
	}
	return m.judge()
}

// deployNew inserts a step or a wait at the start of the workflow.
func (m *model) deployNew() {
	if before := m.function; m.chance(2) {
		m.deploy(func(p calls) { p.do("New", nil); before(p) })
		return
	}
	m.deploy(func(p calls) {
		start := p.now()
		p.wait(api.ProcessWait{For: []string{"Approved"}})
		m.lines(p, start, new(string))
	})
	if m.chance(2) {
		m.add("Approved", "0")
	}
}

// disturb injects a random fault into the delivery of the workflow's events.
func (m *model) disturb() {
	switch m.rng.IntN(12) {
	case 0:
		if len(m.Events("fulfil-7")) > 0 { // otherwise the workflow would never start
			m.seek()
		}
	case 1:
		m.Expire()
	case 2:
		m.eraseWoken()
	}
}

// meetFate ends the wait that has just begun in the same way as in the reference run. No worker runs meanwhile.
func (m *model) meetFate() {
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
	if m.met[wait.ID] || len(wait.For) == 0 && wait.Row == nil {
		return
	}
	if m.met[wait.ID] = true; slices.Contains(wait.For, "Approved") {
		delete(m.met, wait.ID)
		m.add("Approved", "0")
		return
	}
	switch left := wait.Until.Sub(m.Clock); m.truth.fates[len(m.met)] {
	case never:
		return
	case inTime:
		m.idle(left - time.Second)
	case tooLate:
		m.idle(left)
	}
	if data := fmt.Sprint(len(m.met)); wait.Row == nil {
		m.add(wait.For[0], data)
	} else {
		m.must(m.SetRow(wait.Row.Projection, wait.Row.Key, []byte(data)))
		m.must(m.SetRow(wait.Row.Projection, wait.Row.Key, nil))
	}
}

// help acts as the operator who determines whether a step took effect.
func (m *model) help() {
	if m.stopped != "" && m.deploys > 0 && strings.Contains(m.backlog().Why, "Nothing was undone") { // cancelled before any compensation was registered
		m.answer, m.stopped = m.mustTell(api.CommandEnd, api.ProcessCommand{Reason: "told"}), api.CommandEnd
		return
	}
	var command api.ProcessCommand
	events := slices.DeleteFunc(slices.Clone(m.Events("fulfil-7")), func(e event.Event) bool { return e.Type == "fulfil.Reached" })
	if last := len(events) - 1; last >= 0 && events[last].Type == "fulfil.Started" {
		e := events[last]
		var started struct{ ID, Step string }
		m.must(json.Unmarshal(e.Data, &started))
		if command.NotDone = !m.keys[started.ID] && started.Step != "New"; !command.NotDone {
			command.Result = []byte("null")
		}
	}
	m.mustTell(api.CommandRetry, command)
}

// judge compares a finished workflow with the reference run, ignoring steps that a deploy inserted.
func (m *model) judge() string {
	var did, undid, toUndo []string
	for _, effect := range m.effects {
		switch typ, _, _ := strings.Cut(effect, "("); {
		case strings.HasSuffix(typ, "New"):
		case strings.HasPrefix(typ, "Un"):
			undid = append(undid, typ)
		default:
			did, toUndo = append(did, effect), slices.Insert(toUndo, 0, "Un"+typ)
		}
	}
	var end struct{ Failure string }
	m.must(json.Unmarshal([]byte(m.ending()), &end))
	wasTold := end.Failure == "told" || strings.Contains(end.Failure, "was cancelled")
	switch {
	case len(did) > len(m.truth.effects) || !slices.Equal(did, m.truth.effects[:len(did)]):
		return "it has done other steps"
	case !wasTold && (len(did) < len(m.truth.effects) || end.Failure != m.truth.failure):
		return "it has another end"
	case m.stopped == api.CommandEnd:
	case end.Failure != "" && !slices.Equal(undid, toUndo), end.Failure == "" && len(undid) > 0:
		return "it has undone other steps"
	case m.stopped != "" && end.Failure == "" && !strings.Contains(m.answer.Done, "ends as usual"):
		return "it has ended as usual after: " + m.answer.Done
	}
	return ""
}
