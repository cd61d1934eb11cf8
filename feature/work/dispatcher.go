package work

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
)

const (
	// CallDispatch is the RPC with which a node asks the leader to lease a consumer group's events.
	CallDispatch = "deal"
	// dispatchTime is the timeout for CallDispatch.
	dispatchTime = 5 * time.Second
)

// dispatchCall is the request of CallDispatch: a batch of workers' lease requests.
type dispatchCall struct {
	Group    string             `json:"group"`
	Requests []dispatch.Request `json:"wants"`
}

// dispatchAnswer is the response of CallDispatch. Leases has one element per request, which is nil if no events were
// available.
type dispatchAnswer struct {
	Leases []*dispatch.Lease `json:"leases"`
	Begin  uint64            `json:"begin"`  // group.Group.Begin, which identifies this incarnation of the group
	Match  uint64            `json:"match"`  // group.Group.Matched, which identifies the version of the group's filter
	Seen   uint64            `json:"seen"`   // position up to which the leader found no work after Cursor (fsm.Idle.Through)
	Names  int               `json:"names"`  // number of type names for which Seen holds; 0 up to release 0.10
	Cursor uint64            `json:"cursor"` // the group's cursor on the leader; 0 up to release 0.8
}

// Dispatcher runs on the leader and leases consumer group events to workers. It records the leases for a batch of
// requests in one append.
type Dispatcher struct {
	machine *fsm.Machine
	cluster atomic.Pointer[Cluster] // nil while the node starts
	id      string

	mu    sync.Mutex
	locks map[uint64]chan struct{} // per-group semaphores, by group.Group.Begin; the map is guarded by mu
}

// NewDispatcher returns a Dispatcher for the server with the given ID. It rejects all requests until Connect is called.
func NewDispatcher(machine *fsm.Machine, id string) *Dispatcher {
	return &Dispatcher{machine: machine, id: id}
}

// Connect supplies the cluster, which is started after the Dispatcher because it needs Serve as an RPC handler.
func (d *Dispatcher) Connect(c Cluster) { d.cluster.Store(&c) }

// lock acquires a group's dispatch lock, or returns an error if ctx is done first.
func (d *Dispatcher) lock(ctx context.Context, begin uint64) (unlock func(), err error) {
	d.mu.Lock()
	lock := d.locks[begin]
	if lock == nil {
		groups := d.machine.Groups()
		maps.DeleteFunc(d.locks, func(begin uint64, _ chan struct{}) bool { return !groups.Has(begin) })
		if d.locks == nil {
			d.locks = map[uint64]chan struct{}{}
		}
		lock = make(chan struct{}, 1)
		d.locks[begin] = lock
	}
	d.mu.Unlock()
	select {
	case lock <- struct{}{}:
		return func() { <-lock }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Serve handles a CallDispatch request from another node.
func (d *Dispatcher) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var call dispatchCall
	if err := json.Unmarshal(body, &call); err != nil {
		return nil, err
	}
	answer, err := d.dispatch(ctx, call)
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}

// dispatch leases the available events without waiting for new ones.
func (d *Dispatcher) dispatch(ctx context.Context, call dispatchCall) (answer dispatchAnswer, err error) {
	connected := d.cluster.Load()
	if connected == nil {
		return answer, task.ErrNoPeers
	}
	members := *connected
	if leader, _ := members.Leader(); leader != d.id {
		return answer, errors.New("this node is not the leader")
	}
	if err := members.Ready(); err != nil { // a new leader may not have applied its predecessor's leases yet
		return answer, err
	}
	g := d.machine.Groups().Find(call.Group)
	if g == nil {
		return dispatchAnswer{Leases: make([]*dispatch.Lease, len(call.Requests))}, nil
	}
	unlock, err := d.lock(ctx, g.Begin)
	if err != nil {
		return answer, err
	}
	defer unlock()
	answer.Leases, err = dispatch.Dispatch(ctx, d.machine, members, g, call.Requests)
	answer.Begin = g.Begin
	answer.Match = g.Matched
	answer.Seen, answer.Names = dispatch.Searched(d.machine, g)
	if err == nil {
		answer.Cursor, err = cursorOf(d.machine, g) // read after Seen, which may rely on the latest lease
	}
	return answer, err
}

// cursorOf returns the position after which this node knows of no delivery in g.
func cursorOf(m *fsm.Machine, g *group.Group) (uint64, error) {
	v := m.View(0)
	defer v.Close()
	return group.Cursor(v.State(), g)
}
