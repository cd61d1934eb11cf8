package cluster

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"cairn/cluster/storage"
)

// taskKind says what a task of the cluster model does. The kind of a call between nodes is its name.
type taskKind string

const (
	taskHeartbeat  taskKind = "heartbeat"
	taskEntries    taskKind = "entries"
	taskInstall    taskKind = "install"
	taskVote       taskKind = "vote"
	taskPreVote    taskKind = "pre-vote"
	taskTimeoutNow taskKind = "timeout now"

	taskStore    taskKind = "store"
	taskDelete   taskKind = "delete"
	taskSetTerm  taskKind = "set term or vote"
	taskSnapshot taskKind = "snapshot"
	taskOpen     taskKind = "open"
	taskApply    taskKind = "apply"
	taskRestore  taskKind = "restore"

	anyTask taskKind = ""
)

// taskSite is where tasks wait: one direction of a link between two nodes, or a node's disk or state machine.
type taskSite struct{ from, to string }

func diskOf(id string) taskSite    { return taskSite{id, "disk"} }
func machineOf(id string) taskSite { return taskSite{id, "machine"} }

func (s taskSite) String() string { return s.from + ">" + s.to }

// modelTask is a message, a durable write or an applied batch that waits for the scheduler.
type modelTask struct {
	site   taskSite
	kind   taskKind
	detail string // "" keeps the task out of the trace
	run    func()
	abort  func(error) // reports a failure to the sender or writer

	sender    *modelProcess // nil unless it is a message
	isRequest bool
	due       time.Time
}

// taskFault is what happens to a task instead of running after a millisecond.
type taskFault string

const (
	faultNone   taskFault = ""
	faultHold   taskFault = "hold"   // it waits until the disturbance ends
	faultDrop   taskFault = "drop"   // a message is lost, and its sender times out
	faultReset  taskFault = "reset"  // a message is lost, and its sender learns that at once
	faultLate   taskFault = "late"   // like faultReset, but a request may still arrive at any later time
	faultTwice  taskFault = "twice"  // a request arrives, and may arrive again at any later time
	faultFull   taskFault = "full"   // a write finds the disk full
	faultBroken taskFault = "broken" // a disk operation fails
)

var linkFaults = []taskFault{faultDrop, faultReset, faultHold, faultLate, faultLate, faultTwice}

// rareTaskOdds replaces modelScheduler.noise for the kinds of task that would otherwise hardly ever meet a fault.
var rareTaskOdds = map[taskKind]int{taskInstall: 2, taskRestore: 2, taskSnapshot: 4, taskDelete: 4, taskOpen: 8, taskVote: 5, taskTimeoutNow: 3}

// disturbance applies a fault to the tasks at a site for some time.
type disturbance struct {
	fault taskFault
	only  taskKind
	until time.Time
}

// modelScheduler releases one task at a time, and waits until all goroutines block before it releases the next one.
// Only the test's goroutine may call its methods, except for post.
type modelScheduler struct {
	*modelRun
	afterStep func() // is called whenever all goroutines block

	noise        int // one in so many tasks meets a random fault; 0 = none
	disturbances map[taskSite]disturbance
	queue        []*modelTask                         // sorted by due time
	late         map[string]map[taskKind][]*modelTask // requests that may still arrive, by receiver

	wake     chan struct{}
	postedMu sync.Mutex
	posted   []*modelTask // guarded by postedMu
}

func newModelScheduler(r *modelRun, afterStep func()) *modelScheduler {
	return &modelScheduler{
		modelRun: r, afterStep: afterStep, wake: make(chan struct{}, 1),
		disturbances: map[taskSite]disturbance{}, late: map[string]map[taskKind][]*modelTask{},
	}
}

func (s *modelScheduler) post(t *modelTask) {
	s.postedMu.Lock()
	s.posted = append(s.posted, t)
	s.postedMu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *modelScheduler) takePosted() []*modelTask {
	s.postedMu.Lock()
	defer s.postedMu.Unlock()
	posted := s.posted
	s.posted = nil
	return posted
}

// span returns a time of up to most. Each order of magnitude is about equally likely.
func (s *modelScheduler) span(most time.Duration) time.Duration {
	return time.Duration(float64(most) * math.Pow(500, -s.rng.Float64()))
}

// advance runs the tasks that become due within a time, unless an invariant is violated first.
func (s *modelScheduler) advance(length time.Duration) {
	end := time.Now().Add(length)
	for !s.failed() {
		synctest.Wait()
		s.afterStep()
		for _, t := range s.takePosted() {
			s.admit(t)
		}
		next, hasTask := end, len(s.queue) > 0 && s.queue[0].due.Before(end)
		if hasTask {
			next = s.queue[0].due
		}
		switch wait := time.Until(next); {
		case wait > 0:
			select {
			case <-s.wake:
			case <-time.After(wait):
			}
		case hasTask:
			s.runNext()
		default:
			return
		}
	}
}

func (s *modelScheduler) runNext() {
	t := s.queue[0]
	s.queue = s.queue[1:]
	if isInstall := t.kind == taskSnapshot || t.kind == taskRestore; isInstall && s.noise > 0 {
		s.deliverLate(t.site.from) // so that a request waits behind the install
		synctest.Wait()
	}
	t.run()
}

// chooseFault returns the disturbance at a task's site, or else a random one, or none.
func (s *modelScheduler) chooseFault(t *modelTask) disturbance {
	if d := s.disturbances[t.site]; time.Now().Before(d.until) && (d.only == anyTask || d.only == t.kind) {
		return d
	}
	if s.noise == 0 || !s.oneIn(cmp.Or(rareTaskOdds[t.kind], s.noise)) {
		return disturbance{}
	}
	d := disturbance{fault: faultHold, until: time.Now().Add(s.span(2 * time.Second))}
	switch {
	case t.sender != nil:
		d.fault = anyOf(s.modelRun, linkFaults...)
	case t.kind == taskOpen:
		d.fault = faultBroken
	}
	return d
}

// admit decides the fate of a new task.
func (s *modelScheduler) admit(t *modelTask) {
	d := s.chooseFault(t)
	if d.fault != faultNone && t.detail != "" {
		s.note("  fault %s: %v %s: %s", d.fault, t.site, t.kind, t.detail)
	}
	t.due = time.Now().Add(time.Millisecond)
	if d.fault == faultLate || d.fault == faultTwice {
		s.keepForLater(t)
	}
	switch d.fault {
	case faultDrop:
	case faultFull:
		t.abort(fmt.Errorf("%w: %w", errInjected, storage.ErrNoSpace))
	case faultBroken:
		t.abort(errInjected)
	case faultReset, faultLate:
		s.enqueue(&modelTask{due: t.due, run: func() { t.abort(io.EOF) }})
	case faultHold:
		t.due = d.until
		s.enqueue(t)
	default:
		s.enqueue(t)
	}
}

func (s *modelScheduler) enqueue(t *modelTask) {
	at, _ := slices.BinarySearchFunc(s.queue, t.due.Add(1), func(queued *modelTask, due time.Time) int { return queued.due.Compare(due) })
	s.queue = slices.Insert(s.queue, at, t)
}

// keepForLater keeps a request for deliverLate. It drops most heartbeats and calls, which would crowd out the others.
func (s *modelScheduler) keepForLater(t *modelTask) {
	if !t.isRequest || t.detail == "" && !s.oneIn(10) {
		return
	}
	if s.late[t.site.to] == nil {
		s.late[t.site.to] = map[taskKind][]*modelTask{}
	}
	s.late[t.site.to][t.kind] = append(s.late[t.site.to][t.kind], t)
}

// deliverLate delivers a kept request to a node. It prefers entries and snapshots, and recent requests, which are more often of
// the current term.
func (s *modelScheduler) deliverLate(to string) {
	byKind := s.late[to]
	kinds := append(slices.Sorted(maps.Keys(byKind)), taskEntries, taskEntries, taskInstall, taskInstall)
	kind := anyOf(s.modelRun, kinds...)
	n := len(byKind[kind])
	if n == 0 {
		return
	}
	i := n - 1 - s.rng.IntN(1+s.rng.IntN(n))
	t := byKind[kind][i]
	byKind[kind] = slices.Delete(byKind[kind], i, i+1)
	s.note("a request from %d ms arrives late: %v %s: %s", t.due.Sub(s.begun).Milliseconds(), t.site, t.kind, t.detail)
	s.count("late requests")
	s.countIf(kind == taskInstall, "late snapshots")
	s.countIf(!t.sender.alive(), "late requests of a dead process")
	t.run()
}

func (s *modelScheduler) disturb(fault taskFault, only taskKind, length time.Duration, sites ...taskSite) {
	s.note("fault %s for %q at %v during %v", fault, only, sites, length.Round(time.Millisecond))
	for _, site := range sites {
		s.disturbances[site] = disturbance{fault, only, time.Now().Add(length)}
	}
}

// endFaults releases all tasks that are held, and injects no further fault.
func (s *modelScheduler) endFaults() {
	s.noise = 0
	clear(s.disturbances)
	for _, t := range s.queue {
		t.due = time.Now()
	}
}
