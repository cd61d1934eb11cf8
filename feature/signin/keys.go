package signin

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"cairn/event"
	"cairn/fsm/access"
)

// A node refreshes a provider's keys only while it receives that provider's JWTs. It appends changed keys to the log.
const (
	readEvery = 5 * time.Minute // routine refresh interval, so that withdrawn keys stop working
	readPause = 5 * time.Second // minimum interval between refreshes triggered by unknown keys
)

// reading is one attempt to fetch a provider's keys.
type reading struct {
	begun   time.Time
	overdue bool // the keys have not been refreshed recently, so requests wait for this fetch
	// forKey is true if an unknown key triggered the fetch. Such a fetch may follow a routine one without waiting for
	// readPause.
	forKey bool
	done   chan struct{}
	err    error // valid once done is closed
}

// read starts a fetch of the provider's keys if one is due, and returns the latest fetch.
func (c *Checker) read(p *access.Provider, forKey bool) *reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Now()
	last := c.readings[p.Name]
	age := 2 * readEvery
	if last != nil {
		age = now.Sub(last.begun).Abs()
		isDue := age >= readEvery || forKey && (age >= readPause || !last.forKey)
		if !isDue || !last.ended() {
			return last
		}
	}

	r := &reading{begun: now, overdue: age >= 2*readEvery, forKey: forKey, done: make(chan struct{})}
	c.readings[p.Name] = r
	r.err = c.Ending.Err()
	if r.err != nil {
		close(r.done)
		return r
	}

	c.Go(func() {
		defer close(r.done)
		ctx, cancel := context.WithTimeout(c.Ending, 3*askTimeout)
		defer cancel()
		published, err := Read(ctx, &p.Provider)
		if err == nil && !reflect.DeepEqual(published, p.Published) {
			err = c.Log.Append(ctx, event.TypeProviderRead, event.ProviderRead{Name: p.Name, Replaces: p.Position, Published: published})
		}
		r.err = err
		if err != nil && c.Ending.Err() == nil {
			c.Logger.Warn("can't renew the keys of a provider", "provider", p.Name, "err", err,
				"hint", "JWTs signed with known keys still work; check that this node can reach the provider")
		}
	})
	return r
}

func (r *reading) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// wait waits up to most for the fetch, and reports whether it has finished.
func (r *reading) wait(ctx context.Context, most time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	return r.ended()
}

// kept refreshes the provider's keys if that is due, and returns the current provider, or nil if it no longer exists.
// Only the first requests after a long idle period wait for the refresh, and only briefly.
func (c *Checker) kept(ctx context.Context, p *access.Provider) *access.Provider {
	if p == nil || p.Keys != "" {
		return p
	}
	r := c.read(p, false)
	if r.overdue && !r.ended() {
		r.wait(ctx, patience/2-c.Now().Sub(r.begun).Abs())
	}
	return c.again(p)
}

// again returns the current version of p, or nil if it was removed or its issuer changed.
func (c *Checker) again(p *access.Provider) *access.Provider {
	current := c.Log.Access().Provider(p.Name)
	if current != nil && current.Issuer == p.Issuer {
		return current
	}
	return nil
}

// verifyWithNewKeys refreshes the provider's keys and verifies the JWT again.
func (c *Checker) verifyWithNewKeys(ctx context.Context, t *jwt, p *access.Provider) (*access.Provider, error) {
	arrivedAt := c.Now()
	r := c.read(p, true)
	if !r.wait(ctx, patience) {
		return nil, fmt.Errorf("its key is unknown, and the provider %q has not answered yet", p.Name)
	}
	if r.err != nil { // hide the cause from unauthenticated clients; it may contain internal addresses
		return nil, fmt.Errorf("its key is unknown, and the provider %q can't be read; the node's log says why", p.Name)
	}
	p = c.again(p)
	if p == nil {
		return nil, errors.New("its provider was changed meanwhile")
	}
	err := t.verify(ctx, p)
	mayBeNewer := r.begun.Before(arrivedAt) && r.begun.Before(t.time("iat").Add(time.Second))
	if errors.Is(err, errKey) && mayBeNewer {
		return nil, fmt.Errorf("its key is unknown, and the provider %q is asked again within %s", p.Name, readPause)
	}
	return p, err
}
