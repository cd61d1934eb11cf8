package nemesis

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/lab"
)

const (
	// stallChance is the probability that a packet of a connection's first exchange stalls. That of exchange n is an nth of it, so
	// that a connection with a few membership calls stalls almost as often as one with thousands of entries.
	stallChance  = 0.05
	longestStall = 4 * time.Second
	resetDelay   = 200 * time.Millisecond // lets the caller finish its request
	catchUpTime  = 8 * time.Second        // how long a follower's installs and downloads may be hindered
	answerTime   = 500 * time.Millisecond // lets the nodes respond to the last late requests
)

// lateRaft stalls single connections between the nodes, in one direction. The sender of a request gives up and repeats it on another
// connection, or it is killed, and the original arrives afterwards. Meanwhile, the nodes compact their logs, and one needs a snapshot.
//
// That is the only kind of duplicate that a network can cause here, because TCP and TLS discard bytes that arrive twice.
func (w *World) lateRaft(context.Context) (*fault, error) {
	s := &staller{rng: rand.New(rand.NewPCG(w.rng.Uint64(), 0))}
	killsLeader := w.rng.IntN(3) == 0
	receivedBefore, installedBefore := w.installs()
	end := w.Lab.Intercept(s.choose)
	return &fault{
		what: "requests and responses between the nodes arrive late or never", lasts: time.Second, last: true,
		heal: func(ctx context.Context) (map[string]int64, error) {
			defer end()
			restarted, err := w.lateInstall(ctx, s, killsLeader)
			if err != nil {
				return nil, err
			}
			stalls := s.stop()
			for _, stall := range stalls {
				stall.Deliver()
			}
			_ = sleep.For(ctx, answerTime)
			end()
			// Another fault that is healed next may count on these nodes.
			if err := w.ready(ctx, time.Minute, restarted...); err != nil {
				return nil, err
			}

			effects := countFates(stalls)
			if effects[answeredLate] == 0 {
				return nil, nil // the other counts would make the fault look effective
			}
			received, installed := w.installs()
			effects["snapshots received"] = received - receivedBefore
			effects["snapshots installed"] = installed - installedBefore
			return effects, nil
		},
	}, nil
}

// lateInstall kills a follower, compacts the other nodes' logs, and lets the follower catch up while its installs stall. It then
// restarts the leader if killsLeader is set. It does nothing if another fault keeps a node down, because the rest may be no majority.
func (w *World) lateInstall(ctx context.Context, s *staller, killsLeader bool) (restarted []*lab.Node, err error) {
	all := w.Lab.Nodes()
	leader := w.leader(ctx)
	followers := slices.DeleteFunc(w.free(), func(n *lab.Node) bool { return n == leader })
	if len(followers) == 0 || alive(all) < int64(len(all)) {
		return nil, nil
	}
	absent := followers[0]
	if err := absent.Kill(); err != nil {
		return nil, err
	}
	for range 4 { // the leader keeps the entries that a follower lacks until it notices that the follower is dead
		_ = sleep.For(ctx, time.Second)
		w.compactLogs(ctx)
	}
	s.aimAt(absent.Number())
	if err := absent.Start(); err != nil {
		return nil, err
	}
	hindered, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	_ = absent.AwaitReady(hindered) // it need not succeed while its connections stall
	if !killsLeader || leader == nil || w.busy[leader.Number()] {
		return []*lab.Node{absent}, nil
	}
	if err := leader.Kill(); err != nil {
		return nil, err
	}
	return []*lab.Node{absent, leader}, leader.Start()
}

// compactLogs makes the running nodes take a snapshot. A failure only weakens the fault.
func (w *World) compactLogs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var taking sync.WaitGroup
	defer taking.Wait()
	for _, n := range w.Lab.Nodes() {
		if !n.Alive() {
			continue
		}
		taking.Go(func() {
			if err := n.Snapshot(ctx); err != nil {
				w.Logger.Info("no snapshot was taken", "node", n.Name(), "reason", err)
			}
		})
	}
}

// installs returns the sums of lab.Node.Installs.
func (w *World) installs() (received, installed int64) {
	for _, n := range w.Lab.Nodes() {
		r, i := n.Installs()
		received += int64(r)
		installed += int64(i)
	}
	return received, installed
}

// answeredLate is the effect that shows that a node has handled a late request.
const answeredLate = "abandoned requests answered"

func countFates(stalls []*lab.Stall) map[string]int64 {
	effects := map[string]int64{}
	for _, stall := range stalls {
		switch fate := stall.Fate(); {
		case !fate.Abandoned:
			effects["messages delayed"]++
		case stall.Response:
			effects["responses lost"]++
		case fate.Answered:
			effects[answeredLate]++
		default:
			effects["abandoned requests ignored"]++
		}
	}
	return effects
}

// staller decides which messages stall, and for how long.
type staller struct {
	mu      sync.Mutex // guards all fields; never held while calling a method of a lab.Stall
	rng     *rand.Rand
	stalls  []*lab.Stall
	stopped bool
	target  int    // the node whose installs stall
	aims    []bool // for each of its next installs, whether the response stalls instead of the request
}

// aimAt stalls the next installs on a node. The first request stays away until the end of the fault. The leader repeats it, and loses
// the response. So it sends a third one, which the node does not need, and that is lost in either way.
func (s *staller) aimAt(node int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.target = node
	s.aims = []bool{false, true, s.rng.IntN(2) == 0}
}

// choose is the function for lab.Lab.Intercept. Its timers do nothing after the end of the interception.
func (s *staller) choose(stall *lab.Stall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isTarget := stall.Callee == s.target && stall.MayInstall()
	switch {
	case s.stopped:
		return false
	case isTarget && len(s.aims) > 0 && stall.Response == s.aims[0]:
		time.AfterFunc(resetDelay, func() { s.resetInstall(stall) })
	case s.rng.Float64() < stallChance/float64(max(stall.Exchange, 1)):
		if s.rng.IntN(2) == 0 { // otherwise, the caller waits until its own timeout
			time.AfterFunc(resetDelay, stall.Reset)
		}
		time.AfterFunc(resetDelay+time.Duration(s.rng.Int64N(int64(longestStall))), stall.Deliver)
	default:
		return false
	}
	s.stalls = append(s.stalls, stall)
	return true
}

// resetInstall makes the leader repeat what may be an install. If it is one, the next install gets the next aim.
func (s *staller) resetInstall(stall *lab.Stall) {
	requestBytes := max(stall.RequestBytes, stall.Fate().Bytes)
	s.mu.Lock()
	if requestBytes >= lab.LeastInstall && len(s.aims) > 0 {
		s.aims = s.aims[1:]
	}
	s.mu.Unlock()
	stall.Reset()
}

// stop prevents further stalls, and returns those so far.
func (s *staller) stop() []*lab.Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	return s.stalls
}
