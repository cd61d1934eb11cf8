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

	overdueAfter = 2 * readEvery // time since the last fetch after which requests wait for the next one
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
	age := overdueAfter
	if last != nil {
		age = now.Sub(last.begun).Abs()
		isDue := age >= readEvery || forKey && (age >= readPause || !last.forKey)
		if !isDue || !last.ended() {
			return last
		}
	}

	fetch := &reading{begun: now, overdue: age >= overdueAfter, forKey: forKey, done: make(chan struct{})}
	c.readings[p.Name] = fetch
	fetch.err = c.Ending.Err()
	if fetch.err != nil {
		close(fetch.done)
		return fetch
	}

	c.Go(func() {
		defer close(fetch.done)
		ctx, cancel := context.WithTimeout(c.Ending, 3*askTimeout)
		defer cancel()
		published, err := Read(ctx, &p.Provider)
		if err == nil && !reflect.DeepEqual(published, p.Published) {
			err = c.Log.Append(ctx, event.TypeProviderRead, event.ProviderRead{Name: p.Name, Replaces: p.Position, Published: published})
		}
		fetch.err = err
		if err != nil && c.Ending.Err() == nil {
			c.Logger.Warn("can't renew the keys of a provider", "provider", p.Name, "err", err,
				"hint", "JWTs signed with known keys still work; check that this node can reach the provider")
		}
	})
	return fetch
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
	fetch := c.read(p, false /* forKey */)
	if fetch.overdue && !fetch.ended() {
		elapsed := c.Now().Sub(fetch.begun).Abs()
		fetch.wait(ctx, patience/2-elapsed)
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
	fetch := c.read(p, true /* forKey */)
	if !fetch.wait(ctx, patience) {
		return nil, fmt.Errorf("its key is unknown, and the provider %q has not answered yet", p.Name)
	}
	if fetch.err != nil { // hide the cause from unauthenticated clients; it may contain internal addresses
		return nil, fmt.Errorf("its key is unknown, and the provider %q can't be read; the node's log says why", p.Name)
	}

	p = c.again(p)
	if p == nil {
		return nil, errors.New("its provider was changed meanwhile")
	}
	err := t.verify(ctx, p)
	// The fetch may predate both this request and the JWT, and so have missed a key that the provider has just added.
	mayBeNewer := fetch.begun.Before(arrivedAt) && fetch.begun.Before(t.time("iat").Add(time.Second))
	if errors.Is(err, errKey) && mayBeNewer {
		return nil, fmt.Errorf("its key is unknown, and the provider %q is asked again within %s", p.Name, readPause)
	}
	return p, err
}
