// Package process runs functions that survive crashes. A function goes on at the step where it was, on any machine, also
// after months.
//
// The outcome of each step is an event in the stream of the process. When something happens that the process may wait for,
// its function runs from the beginning, and steps that have an event there return it without being done again. So all that
// the function does outside of steps must depend only on what steps and waits have returned: not on the time, on chance, or
// on settings that change.
//
// A step may run again if its worker crashes before the event of the step is stored. Send [Step.Key] along, so that
// receivers recognise repetitions, or use [DoOnce]. Everything else happens once.
//
// The nodes decide what steps and waits return, so they must be at least as new as this package. [Test] runs processes without a cluster.
package process

import (
	"encoding/json"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Definition says when processes begin, and what they do.
type Definition struct {
	// Name is the name of the group that hands out the events, and of the streams of the processes: the process of
	// the tag order:7 has the stream NAME-7. It has no '-'.
	Name string
	// Key is the beginning of the tags whose processes these are: "order" for order:7. Each tag has one process, for
	// good.
	Key string
	// Begins is the type of the event that begins a process.
	Begins string
	// Hears are the types of the events that a process can wait for. Types that no wait names any more stay here.
	Hears []string
	// Run is the process. If it returns a [Failure], also a wrapped one, the steps are undone that [OnFailure] names,
	// and the process has ended. After any other error or a panic it runs again, later each time, and at last waits for a person,
	// who finds it with 'cairn group parked NAME'.
	Run func(p *Process) error
}

// Failure is an error that no other attempt would change: the card is blocked. It is stored, and the function decides what
// follows.
type Failure string

func (f Failure) Error() string { return string(f) }

// Process is a process while a worker has it. Only the goroutine of Run may use it.
type Process struct {
	// Begun is the event with which the process began. After [Process.Restart] its data is the state.
	Begun event.Event

	run
}

// Now returns the time of the last step or wait, or at first that of Begun. It is the same each time the function runs, so
// the function may depend on it. In a test it follows [Test.Advance].
func (p *Process) Now() time.Time { return p.report.Now }

// FromNowOn is for new code. It returns false where a process has been before this code was deployed, and true from there on. So a bonus
// that is added to a monthly loop isn't paid for the months that are past. Each change has a name of its own.
func (p *Process) FromNowOn(name string) bool {
	defer p.call("from now on: " + name)()
	n := p.asked[name]
	p.asked[name]++
	if _, known := p.changes[name]; !known {
		p.changes = p.tell(api.ProcessReport{Reaches: &api.ProcessChange{Name: name, N: n}}).Changes
	}
	from, known := p.changes[name]
	return known && n >= from
}

// Restart has the function begin anew, with a state as the data of Begun, and without the steps that were done. Events that no
// wait has returned stay. Use it after some thousand steps, because a process reads all of them each time it wakes. Restart
// doesn't return.
func (p *Process) Restart(state any) {
	defer p.call("a restart")()
	b, err := json.Marshal(state)
	if err != nil {
		p.park("the state has no JSON form: %v", err)
	}
	p.finish(api.ProcessReport{Restarts: &api.ProcessRestart{State: b}})
}
