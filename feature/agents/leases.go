package agents

import (
	"context"
	"sync"
	"time"

	"cairn/client"
)

const (
	// maxLease limits how long a silent agent keeps a delivery. The model may forget the delivery while its host
	// application keeps running.
	maxLease = time.Hour
	// shutdownTimeout limits the time spent releasing deliveries at shutdown.
	shutdownTimeout = 3 * time.Second
)

// leases renews the leases of one MCP client while it is connected, because a model may think for minutes. A nil
// *leases renews nothing.
type leases struct {
	c   *client.Client
	all sync.WaitGroup

	mu        sync.Mutex
	extending map[string]*time.Timer // by delivery reference; renewal stops when the timer fires
}

func newLeases(c *client.Client) *leases {
	return &leases{c: c, extending: make(map[string]*time.Timer)}
}

// extend renews the lease of d in the background until release or close is called, or maxLease elapses.
func (l *leases) extend(d *client.Delivery) {
	ctx, cancel := context.WithCancel(context.Background())
	l.mu.Lock()
	l.extending[reference(d)] = time.AfterFunc(maxLease, cancel)
	l.mu.Unlock()
	every := max(time.Until(d.Expires)/3, 10*time.Millisecond)
	l.all.Go(func() {
		defer l.release(d)
		tick := time.NewTicker(every)
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				tick.Stop()
				return
			}
			if err := l.c.Extend(ctx, d); client.IsLeaseLost(err) || client.IsAlreadySettled(err) {
				return
			}
		}
	})
}

// again lets the lease of d be renewed for another maxLease, if it is still being renewed.
func (l *leases) again(d *client.Delivery) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if end := l.extending[reference(d)]; end != nil && end.Stop() {
		end.Reset(maxLease)
	}
}

// release stops renewing the lease of d, if it is being renewed.
func (l *leases) release(d *client.Delivery) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if end := l.extending[reference(d)]; end != nil {
		end.Reset(0)
		delete(l.extending, reference(d))
	}
}

// close releases all deliveries, so that other agents can take them immediately.
func (l *leases) close() {
	l.mu.Lock()
	var left []string
	for ref, end := range l.extending {
		end.Reset(0)
		delete(l.extending, ref) // prevents l.again from restarting the timer
		left = append(left, ref)
	}
	l.mu.Unlock()
	l.all.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	for _, ref := range left {
		if d, err := delivery(ref); err == nil {
			_ = l.c.Settle(ctx, d, client.RetryIn(0, "the agent's program ended")) // if this fails, the lease expires
		}
	}
}
