package request

import (
	"context"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/feature/signin"
)

// watched tracks long-running requests so that they can be terminated when their token becomes invalid or the cluster
// enables authentication.
//
// Two kinds of callers may succeed after reconnecting: one that sent a token while authentication was off, and a user
// whose JWT or role is no longer valid. Their requests are first asked to finish, as at shutdown, which makes clients
// reconnect and authenticate again. A request that does not finish, such as a download, is cancelled after a grace
// period.
type watched struct {
	mu   sync.Mutex
	ends map[*Exchange]func(error) // cancel function of each request, called with nil on normal completion; guarded by mu
	came chan struct{}             // signalled when the set of watched requests becomes non-empty

	once sync.Once       // initializes jwts
	jwts *signin.Checker // validates JWTs and tracks the providers' signing keys
}

// watchEvery is how often the tokens of long-running requests are revalidated.
const watchEvery = time.Second

// graceChecks is the number of token checks that a request survives between being asked to finish and being cancelled.
const graceChecks = 10

// EndWithToken registers the request for periodic token checks. If the caller's credentials become invalid, the request's context
// is cancelled with a *Problem as its cause.
func (a *Access) EndWithToken() {
	if a.isWatched {
		return
	}
	ctx, end := context.WithCancelCause(a.x.Request.Context())
	a.x.Request = a.x.Request.WithContext(ctx)
	a.isWatched = true
	if a.x.Caller.Unverified || a.x.Caller.User != 0 {
		ending, askToFinish := context.WithCancel(a.x.Ending)
		cancelRequest := end
		checks := 0
		a.x.Ending = ending
		end = func(err error) {
			defer askToFinish()
			mayReconnect := HasCode(err, api.CodeOverloaded) // the client can continue with a new request
			checks++
			if !mayReconnect || checks > graceChecks {
				cancelRequest(err)
			}
		}
	}

	g := &a.x.Node.watched
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ends[a.x] = end
	if len(g.ends) == 1 {
		select {
		case g.came <- struct{}{}:
		default:
		}
	}
}

// ended unregisters the finished request from periodic token checks.
func (a *Access) ended() {
	if !a.isWatched {
		return
	}
	g := &a.x.Node.watched
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ends[a.x](nil)
	delete(g.ends, a.x)
}

// watch periodically revalidates the tokens of long-running requests until the server stops.
func (n *Node) watch() {
	for {
		firstRequest := n.watched.came // sleep without a timer while no requests are watched
		var due <-chan time.Time
		if n.CheckCallers() {
			firstRequest = nil
			due = time.After(watchEvery)
		}
		select {
		case <-due:
		case <-firstRequest:
		case <-n.Ending.Done():
			return
		}
	}
}

// CheckCallers terminates the long-running requests whose credentials are no longer valid. It reports whether any
// requests are being watched.
func (n *Node) CheckCallers() bool {
	g := &n.watched
	g.mu.Lock()
	defer g.mu.Unlock()
	for x, end := range g.ends {
		if err := n.checkStillValid(x.Caller); err != nil {
			end(err)
		}
		x.Meter.EndIfPaused()
	}
	return len(g.ends) > 0
}
