package apitest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/httpapi/memnode"
	eventlog "cairn/log"
)

// LogID is the id of each Node's log.
const LogID = "0192f0c1-0000-7000-8000-000000000001"

var discard = slog.New(slog.DiscardHandler)

// ErrUnknown simulates an append whose outcome is unknown.
var ErrUnknown = &cluster.UnknownError{Cause: errors.New("the connection broke")}

// Damaged simulates the error from reading a corrupt segment.
var Damaged = &eventlog.CorruptError{File: "log/00000000000000000001.seg", Offset: 4711, Reason: "a checksum is wrong"}

// Node is an in-memory node into which tests can inject delays, replication lag and failures.
type Node struct {
	*memnode.Node
	Segments *segmentFaults

	mu            sync.Mutex
	changed       chan struct{}
	OtherLogID    string // if set, overrides the log ID
	Parents       []event.Ancestor
	limit         uint64 // if nonzero, simulates lag: later positions appear unapplied
	Unborn        bool   // simulates a node that has applied nothing
	Readings      int    // number of read views opened
	Slow          time.Duration
	Hook          func(context.Context, *event.Append) error
	Refuses       *event.Outcome // if set, the outcome returned for every append
	Undefined     error          // if set, the error returned by ProposeSystem
	Defining      func()         // called before each system command is applied
	Indexed       error          // if set, the error returned by ReadIndex
	NotYet        error          // the error returned by Ready and Established
	Loading       bool           // simulates a node that is still loading stream versions
	IsAlone       bool
	LeaderlessFor time.Duration
	Behind        time.Duration // the result of BehindFor
	LeaderURL     string
	Together      int  // size of the largest batch passed to ProposeAll
	Unlinked      bool // simulates a cluster that does not support dependent appends yet
	Removed       []string
	Moved         []string
	Size          int
	Held          []bool
	FailingTasks  []membership.TaskFailure // those of the leader
	Busy          bool                     // append an event after every ReadIndex and Status call
}

// NewNode returns a node whose log contains only the log-created event.
func NewNode() *Node { return NewNodeAt(event.ClusterVersionNewest) }

// NewNodeAt is like NewNode, but uses the given cluster version.
func NewNodeAt(version uint32) *Node {
	segments := &segmentFaults{FS: vfs.NewMem()}
	n, err := memnode.Open(segments)
	if err != nil {
		panic(err)
	}
	f := Wrap(n)
	f.Segments = segments
	if err := n.GiveBirthAt(LogID, version); err != nil {
		panic(err)
	}
	return f
}

// Wrap returns a Node for n that can't inject faults into segment reads.
func Wrap(n *memnode.Node) *Node {
	f := &Node{Node: n, changed: make(chan struct{}), LeaderURL: "http://leader:7070"}
	n.Now = func() int64 { return 1_800_000_000_000_000_000 }
	n.Applied = func() { f.Set(func() {}) }
	return f
}

// Filled returns a node with n events in the streams a-0 … a-4 and b.
func Filled(n int) *Node {
	store := NewNode()
	for i := range n {
		e := event.Event{Stream: fmt.Sprintf("a-%d", i%5), Type: "T" + strconv.Itoa(i%3), ID: strconv.Itoa(i), IDChosen: true, Tags: []string{"mod:" + strconv.Itoa(i%7)}}
		if i%10 == 9 {
			e.Stream = "b"
			e.CorrelationID = "c1"
			e.CausationID = "c2"
			e.Compensates = "c3"
		}
		store.AddEvents(e)
	}
	return store
}

// close shuts down the node. It returns an error if a read view was left open.
func (f *Node) close() error {
	done := make(chan error, 1)
	go func() { done <- f.Node.Close() }()
	select {
	case err := <-done:
		return err
	case <-time.After(time.Minute):
		return errors.New("a view was left open")
	}
}

// Set runs change under the node's lock and wakes the goroutines waiting for a state change.
func (f *Node) Set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	close(f.changed)
	f.changed = make(chan struct{})
}

// get reads a field of f under the lock that Set holds.
func get[T any](f *Node, field *T) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	return *field
}

// SetLimit makes the node behave as if it had applied no position above n. Zero removes the limit.
func (f *Node) SetLimit(n uint64) { f.Set(func() { f.limit = n }) }

// Fail makes all segment reads return err, until it is called with nil.
func (f *Node) Fail(err error) { f.Segments.err.Store(&err) }

// AddEvents appends events with timestamps one second apart and returns the last position. It bypasses the leader's
// validation.
func (f *Node) AddEvents(events ...event.Event) uint64 {
	for _, e := range events {
		if e.Time == 0 {
			e.Time = int64(1_700_000_000_000_000_000 + (f.Last()+1)*1e9)
		}
		f.Add(e)
	}
	return f.Last()
}

// Count returns the last log position as an int.
func (f *Node) Count() int { return int(f.Last()) }

// Last returns the last log position, ignoring simulated lag.
func (f *Node) Last() uint64 {
	_, position := f.Machine.Applied()
	return position
}

// meet panics if a is invalid, and otherwise calls the test's Hook.
func (f *Node) meet(ctx context.Context, a *event.Append) error {
	sent := *a
	sent.Events, _ = a.SplitTimers()
	if err := sent.Check(); err != nil {
		panic("an append that breaks a rule got through: " + err.Error())
	}
	if hook := get(f, &f.Hook); hook != nil {
		return hook(ctx, a)
	}
	return nil
}

func (f *Node) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	if err := f.meet(ctx, a); err != nil {
		return event.Outcome{}, err
	}
	if refused := get(f, &f.Refuses); refused != nil {
		return *refused, nil
	}
	out, err := f.Node.Propose(ctx, a)
	if c := out.Conflict; c != nil && c.Position == 0 && get(f, &f.limit) != 0 { // simulate a remote leader, which reports the position at which it saw the conflict
		c.Position = f.Last()
	}
	return out, err
}

// ProposeAll applies a batch of appends. If Hook rejects any of them, none is written.
func (f *Node) ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error) {
	if get(f, &f.Unlinked) && link != event.KindAppend {
		panic("appends that depend on each other, before all nodes know that")
	}
	f.Set(func() { f.Together = max(f.Together, len(appends)) })
	for _, a := range appends {
		if len(a.Conditions) > 0 {
			panic("an append with conditions among others")
		}
		if err := f.meet(ctx, a); err != nil {
			return nil, err
		}
	}
	if refused := get(f, &f.Refuses); refused != nil {
		return slices.Repeat([]event.Outcome{*refused}, len(appends)), nil
	}
	return f.Node.ProposeAll(ctx, appends, link)
}

func (f *Node) ProposeSystem(ctx context.Context, c event.Command) (event.Outcome, error) {
	if err := get(f, &f.Undefined); err != nil {
		return event.Outcome{}, err
	}
	if first := get(f, &f.Defining); first != nil {
		first()
	}
	return f.Node.ProposeSystem(ctx, c)
}

func (f *Node) Chains() bool                 { return !get(f, &f.Unlinked) }
func (f *Node) Ready() error                 { return get(f, &f.NotYet) }
func (f *Node) Established() error           { return get(f, &f.NotYet) }
func (f *Node) Alone() bool                  { return get(f, &f.IsAlone) }
func (f *Node) Leaderless() time.Duration    { return get(f, &f.LeaderlessFor) }
func (f *Node) BehindFor() time.Duration     { return get(f, &f.Behind) }
func (f *Node) Leader() (server, url string) { return "node-9~5f3a01bc", get(f, &f.LeaderURL) }

// come simulates a concurrent writer: it appends an event if Busy is set.
func (f *Node) come() {
	if get(f, &f.Busy) {
		f.AddEvents(event.Event{Stream: "a", Type: "T"})
	}
}

// ReadIndex waits until simulated lag no longer hides any of the appended events.
func (f *Node) ReadIndex(ctx context.Context) error {
	defer f.come()
	if err := get(f, &f.Indexed); err != nil {
		return err
	}
	return Reads{f.Machine, f}.WaitPosition(ctx, f.Last())
}

func (f *Node) Status(ctx context.Context) cluster.Status {
	defer f.come()
	s := f.Node.Status(ctx)
	s.Leader = "node-9~5f3a01bc"
	s.Term = 3
	s.Size = 3
	s.Survives = 1
	s.ClusterVersion = 2
	s.Upgrade = &membership.Rise{Version: 3, Held: true, WaitsFor: []string{"node-2"}}
	s.Members = []membership.Member{{
		ID: "node-9~5f3a01bc", HTTP: "http://leader:7070", Role: membership.RoleLeader, Alive: true, Applied: f.Last(), Version: "test",
	}}
	f.Set(func() { s.Members[0].FailingTasks = f.FailingTasks })
	return s
}

func (f *Node) Transfer(_ context.Context, to string) error {
	if to != "" && to != "node-2" {
		return cluster.ErrUnknownMember
	}
	f.Set(func() { f.Moved = append(f.Moved, to) })
	return nil
}

func (f *Node) Remove(_ context.Context, id string) (string, error) {
	server := id + "~5f3a01bc"
	switch id {
	case "node-2":
	case "node-3":
		return server, errors.New("the node that was asked does not answer")
	default:
		return "", cluster.ErrUnknownMember
	}
	f.Set(func() { f.Removed = append(f.Removed, id) })
	return server, nil
}

func (f *Node) Resize(_ context.Context, size int) error {
	if size != 5 {
		return cluster.ErrNotPossible
	}
	f.Set(func() { f.Size = size })
	return nil
}

func (f *Node) Upgrade(_ context.Context, hold bool) error {
	f.Set(func() { f.Held = append(f.Held, hold) })
	return nil
}

// Reads implements fsm.Reader with the node's simulated lag.
type Reads struct {
	*fsm.Machine
	*Node
}

func (r Reads) Applied() (index, position uint64) {
	index, position = r.Machine.Applied()
	switch limit := get(r.Node, &r.limit); {
	case get(r.Node, &r.Unborn):
		return 0, 0
	case limit != 0:
		position = min(position, limit)
	}
	return index, position
}

func (r Reads) View(at uint64) *fsm.View {
	r.mu.Lock()
	r.Readings++
	slow := r.Slow
	r.mu.Unlock()
	time.Sleep(slow)
	if _, applied := r.Applied(); at == 0 || at > applied {
		at = applied
	}
	return r.Machine.View(at)
}

func (r Reads) WaitPosition(ctx context.Context, position uint64) error {
	for {
		changed := r.Changed()
		if _, applied := r.Applied(); applied >= position {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r Reads) Changed() <-chan struct{} { return get(r.Node, &r.changed) }

func (r Reads) LogID() string {
	if get(r.Node, &r.Unborn) {
		return ""
	}
	if id := get(r.Node, &r.OtherLogID); id != "" {
		return id
	}
	return r.Machine.LogID()
}

func (r Reads) Ancestors() []event.Ancestor { return get(r.Node, &r.Parents) }

func (r Reads) Loaded() bool { return !get(r.Node, &r.Loading) }

// Access returns the token registry as of the simulated applied position.
func (r Reads) Access() *access.Registry {
	limit := get(r.Node, &r.limit)
	if limit == 0 {
		return r.Machine.Access()
	}
	known := access.NewRegistry()
	for _, e := range r.All()[:limit] {
		if e.Stream == event.StreamAccess || e.Stream == event.StreamLog {
			if err := known.Apply(&e); err != nil {
				panic(err)
			}
		}
	}
	return known
}

// segmentFaults is a file system that injects delays and errors into segment reads.
type segmentFaults struct {
	vfs.FS
	err   atomic.Pointer[error]
	Delay atomic.Int64 // delay added to each read, in nanoseconds
	open  atomic.Int64 // number of open segment files
}

func (f *segmentFaults) wrap(name string, file vfs.File, err error) (vfs.File, error) {
	if err == nil && strings.HasSuffix(name, ".seg") {
		f.open.Add(1)
		file = faultyFile{file, f}
	}
	return file, err
}

func (f *segmentFaults) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	return f.wrap(name, file, err)
}

func (f *segmentFaults) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, category, opts...)
	return f.wrap(name, file, err)
}

func (f *segmentFaults) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	return f.wrap(name, file, err)
}

type faultyFile struct {
	vfs.File
	faults *segmentFaults
}

func (f faultyFile) Close() error {
	f.faults.open.Add(-1)
	return f.File.Close()
}

func (f faultyFile) ReadAt(b []byte, at int64) (int, error) {
	time.Sleep(time.Duration(f.faults.Delay.Load()))
	if err := f.faults.err.Load(); err != nil && *err != nil {
		return 0, *err
	}
	return f.File.ReadAt(b, at)
}
