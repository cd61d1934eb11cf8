package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/usage"
	"cairn/fsm"
	"cairn/fsm/access"
)

// Cluster replicates appends and administers the cluster. It is implemented by *cluster.Node, which documents the
// guarantees of each method.
type Cluster interface {
	Proposer
	Leadership
	Members
	Superseded() error
}

// Proposer proposes appends and system commands through Raft and returns their outcomes.
type Proposer interface {
	Propose(ctx context.Context, a *event.Append) (event.Outcome, error)
	ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error)
	ProposeSystem(ctx context.Context, c event.Command) (event.Outcome, error)
	Chains() bool
}

// Leadership provides the read barrier and reports the current leader and this node's readiness.
type Leadership interface {
	ReadIndex(ctx context.Context) error
	Ready() error
	Established() error
	Alone() bool
	Leader() (server, url string)
	Leaderless() time.Duration
	BehindFor() time.Duration
}

// Members reports the cluster's status and performs administrative operations such as membership changes.
type Members interface {
	Status(ctx context.Context) cluster.Status
	Transfer(ctx context.Context, to string) error
	Remove(ctx context.Context, name string) (server string, err error)
	Resize(ctx context.Context, size int) error
	Upgrade(ctx context.Context, hold bool) error
	Snapshot(ctx context.Context) error
}

// Signer signs Merkle tree heads and statements with this node's key.
type Signer interface {
	// Head returns the signed head of the Merkle tree over the first size events. A size of 0 covers at least all
	// events applied before the call. A node never signs two different roots for one size: if its tree contradicts an
	// earlier signature, Head returns a *proof.ChangedError.
	Head(ctx context.Context, size uint64) ([]byte, error)
	// Keys returns the public keys of the nodes that have signed tree heads.
	Keys(ctx context.Context) (api.Keys, error)
	// Attest returns text together with this node's signature of it.
	Attest(text string) (string, error)
}

// Options configures a Node. The first group of fields is required.
type Options struct {
	NodeID  string       // sent in the Cairn-Node response header
	Reads   fsm.Reader   // the state machine that serves all reads
	Rows    *rows.Reader // reads projection rows from the same state machine
	Cluster Cluster
	// Operator returns the verifier for operator tokens, which are signed with the cluster secret.
	Operator func() (*access.Operator, error)
	Logger   *slog.Logger

	Auth bool // require tokens on this node even before authentication is enabled cluster-wide
	// LeaderlessTokens is how long the node accepts known tokens without a leader; 0 = one minute. It is limited because
	// such a node does not learn of revocations.
	LeaderlessTokens time.Duration
	// OnCorrupt is called once, with the first error that indicates a corrupt state. The node is expected to stop
	// serving. A corrupt segment fails only the request, because the read has queued its repair.
	OnCorrupt  func(error)
	Registerer *prometheus.Registry // nil = metrics are not registered

	BodyTimeout  time.Duration // limit for a body, or one line of NDJSON, to arrive; 0 = 30 s
	StallTimeout time.Duration // limit for a client to read one chunk of a response; 0 = 30 s
	Heartbeat    time.Duration // how often an idle subscriber gets a heartbeat; 0 = DefaultHeartbeat
	SlowAfter    time.Duration // threshold for the slow request log; 0 = DefaultSlowAfter

	// One token can use each of these limits in full. A further eighth is reserved for other tokens; see usage.Pool.
	MaxConnections int   // open connections; 0 = DefaultMaxConnections
	MaxRequests    int   // concurrent non-streaming requests; 0 = 8,192
	MaxStreams     int   // concurrent subscriptions, NDJSON appends and downloads; 0 = 12,288
	MaxHeldBytes   int64 // memory budget for request and response buffers; 0 = 256 MiB

	ReservedConnections int // the reserve beyond MaxConnections; 0 = an eighth

	// Now is the clock for scheduled appends and defaults to the system clock. LogTime returns the timestamp that a new
	// event would get, is the clock for consumer group leases, and defaults to Now. Both return Unix nanoseconds.
	Now, LogTime func() int64
}

func (o *Options) Validate() error {
	var faults []error
	for name, missing := range map[string]bool{
		"node id": o.NodeID == "", "machine": o.Reads == nil, "cluster": o.Cluster == nil, "operator": o.Operator == nil, "logger": o.Logger == nil,
	} {
		if missing {
			faults = append(faults, fmt.Errorf("%s: is missing", name))
		}
	}
	if o.MaxHeldBytes != 0 && o.MaxHeldBytes < 4*MaxBody {
		faults = append(faults, fmt.Errorf("max held bytes: %d is below %d", o.MaxHeldBytes, 4*MaxBody))
	}
	return errors.Join(faults...)
}

func (o *Options) setDefaults() {
	o.LeaderlessTokens = cmp.Or(o.LeaderlessTokens, time.Minute)
	o.BodyTimeout = cmp.Or(o.BodyTimeout, 30*time.Second)
	o.StallTimeout = cmp.Or(o.StallTimeout, 30*time.Second)
	o.Heartbeat = cmp.Or(o.Heartbeat, DefaultHeartbeat)
	o.SlowAfter = cmp.Or(o.SlowAfter, DefaultSlowAfter)
	o.MaxConnections = cmp.Or(o.MaxConnections, DefaultMaxConnections)
	o.ReservedConnections = cmp.Or(o.ReservedConnections, usage.Reserve(o.MaxConnections))
	o.MaxRequests = cmp.Or(o.MaxRequests, 8<<10)
	o.MaxStreams = cmp.Or(o.MaxStreams, 12<<10)
	o.MaxHeldBytes = cmp.Or(o.MaxHeldBytes, 256<<20)
	if o.Now == nil {
		o.Now = func() int64 { return time.Now().UnixNano() }
	}
	if o.LogTime == nil {
		o.LogTime = o.Now
	}
	if o.OnCorrupt == nil {
		o.OnCorrupt = func(error) {}
	}
}

// DefaultMaxConnections is the default for Options.MaxConnections.
const DefaultMaxConnections = 16 << 10

// DefaultHeartbeat is the default interval between heartbeats to an idle subscriber. A heartbeat shows that the
// connection is alive. It carries the position up to which no further events matched, so the client can resume from
// there.
const DefaultHeartbeat = 10 * time.Second

// Node holds the dependencies and state shared by all requests. It is safe for concurrent use.
type Node struct {
	Options
	id []string // value of the Cairn-Node response header

	Metrics *Metrics
	Usage   *usage.Book
	Turns   *ReadScheduler
	Readers Readers
	Upcasts func() Upcasts // returns the default schema conversions; NewestUpcasts outside tests

	// Each token has a share of these pools. All callers without a token have one together, and so do the other nodes.
	Streams     *usage.Pool // subscriptions, long polls, multiplexed connections and downloads
	calls       *usage.Pool // other requests, once their caller is known
	connections *usage.Pool
	memory      *usage.Pool
	anonymous   usage.Holder
	peers       usage.Holder

	Requests  atomic.Int64  // non-streaming requests in flight, including those that are not admitted yet
	Decisions atomic.Uint64 // counts administrative changes requested through this node, to invalidate caches

	Started atomic.Bool // the node has applied everything that was committed before it started
	corrupt sync.Once
	slow    slowLog

	// Ending is cancelled when shutdown begins. Blocked and long-running requests then finish promptly.
	Ending     context.Context
	end        func()
	watched    watched
	background sync.WaitGroup
}

// NewNode returns a Node and starts its background goroutine, which Close stops.
func NewNode(o Options) *Node {
	o.setDefaults()
	n := &Node{
		Options: o, id: []string{o.NodeID}, Metrics: NewMetrics(o.Registerer),
		Streams:     usage.NewPool(usage.Streams, int64(o.MaxStreams)),
		calls:       usage.NewPool(usage.Calls, int64(o.MaxRequests)),
		connections: usage.NewPoolWithReserve(usage.Connections, int64(o.MaxConnections), int64(o.ReservedConnections)),
		memory:      usage.NewPool(usage.Memory, o.MaxHeldBytes),
		watched:     watched{ends: map[*Exchange]func(error){}, came: make(chan struct{}, 1)},
	}
	n.Ending, n.end = context.WithCancel(context.Background())
	n.Usage = usage.NewBook(func() *access.Registry { return n.Reads.Access() })
	n.slow.lines = rate.NewLimiter(rate.Every(slowEvery), slowBurst)
	n.Upcasts = n.NewestUpcasts
	n.Turns = newReadScheduler(max(1, runtime.GOMAXPROCS(0)/2), n.Applied) // half of the processors are left for other work
	n.background.Go(n.watch)
	return n
}

// ClusterTime returns the cluster's time.
func (n *Node) ClusterTime() time.Time { return time.Unix(0, n.Now()) }

// End cancels n.Ending, which asks blocked and long-running requests to finish.
func (n *Node) End() { n.end() }

// Close stops the Node's background goroutines and waits for them.
func (n *Node) Close() {
	n.end()
	n.background.Wait()
}

// Applied returns the last position that reads can see.
func (n *Node) Applied() uint64 {
	_, position := n.Reads.Applied()
	return position
}

// WaitUntil blocks until the function is returns true, re-evaluating it after each system event. It returns
// false if ctx is done first.
func (n *Node) WaitUntil(ctx context.Context, is func() bool) bool {
	for {
		changed := n.Reads.Watch(fsm.Topic{}).Done() // get the channel before checking, so that no change is missed
		if is() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// Change appends a system event to a '$' stream on behalf of the caller in ctx, and waits until this node has applied
// it. A *fsm.RefusedError means that nothing was written.
func (n *Node) Change(ctx context.Context, stream, typ string, body any) (event.Outcome, error) {
	c, err := event.SystemCommand(stream, typ, body)
	if err != nil {
		return event.Outcome{}, err
	}
	defer n.Decisions.Add(1) // count the change even if its outcome is unknown
	return n.Commit(ctx, c)
}

// AnswerChange appends a system event with Change and responds with 204 No Content.
func (n *Node) AnswerChange(ctx context.Context, x *Exchange, stream, typ string, body any) error {
	if _, err := n.Change(ctx, stream, typ, body); err != nil {
		return n.ChangeError(err)
	}
	x.SetPosition(n.Applied())
	return x.AnswerNothing()
}

// Commit proposes the system command c on behalf of the caller in ctx, and waits until this node has applied it. If the
// request has an idempotency key, it commits nothing once another attempt has concluded the call: see call.go.
func (n *Node) Commit(ctx context.Context, c event.Command) (event.Outcome, error) {
	if a := n.attemptOf(ctx); a != nil {
		return a.commit(ctx, c)
	}
	return n.commit(ctx, c)
}

func (n *Node) commit(ctx context.Context, c event.Command) (event.Outcome, error) {
	defer timesOf(ctx).note(deciding, time.Now())
	c.Append.ByNumber = access.Of(ctx).Number
	o, err := n.Cluster.ProposeSystem(ctx, c)
	if err == nil {
		err = fsm.Refusal(&o)
	}
	if errors.Is(err, fsm.ErrRevoked) {
		if p := CallerChanged(access.Of(ctx)); p != nil {
			err = p
		}
	}
	if err != nil {
		return o, err
	}
	return o, n.awaitApplied(ctx, o.Last)
}

// awaitApplied waits until this node has applied the position at which a command has committed.
func (n *Node) awaitApplied(ctx context.Context, position uint64) error {
	if err := n.Reads.WaitPosition(ctx, position); err != nil {
		// The error must not claim that nothing was written.
		return &cluster.UnknownError{Cause: fmt.Errorf("wait for position %d: %w", position, err)}
	}
	return nil
}

// ChangeError converts the error of an idempotent administrative change for the client. Unless err guarantees that
// nothing changed, the result is an outcome-unknown problem that advises a retry.
func (n *Node) ChangeError(err error) error {
	return n.ChangeErrorWith(err, "it is safe to retry")
}

// ChangeErrorWith is like ChangeError, but gives the client custom advice if the outcome is unknown.
func (n *Node) ChangeErrorWith(err error, advice string) error {
	if errors.As(err, new(*Problem)) || InvalidProblem(err) != nil || NodeProblem(err) != nil {
		return err
	}
	return Problemf(api.CodeOutcomeUnknown, "it may or may not have been done: %v; %s", err, advice)
}
