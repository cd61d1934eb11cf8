package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/event"
)

// erasureProjections copy the markers into rows and row keys, with and without guards, and into the fields that
// are retained from deleted events.
var erasureProjections = map[string]string{
	"names": `{"match":{"types":["Named"]},"key":"event.data.name","when":{"Named":"{'stream': event.stream}"}}`,
	"guarded": `{"match":{"category":"person"},"when":{"Named":"{'name': event.data.name}"},
		"guards":{"Named":[{"rule":"event.data.name != ''","message":"a person has a name"}]}}`,
}

// person is the subject of one append, and perhaps of an erasure.
type person struct {
	tag     string
	append  event.Append
	timers  []client.NewTimer
	markers []string // of the payloads that have the tag

	erasure client.Erasure
	erased  time.Time // when the erasure was acknowledged
}

func newPerson(number int, rng *rand.Rand) *person {
	p := &person{tag: fmt.Sprint("person:", number)}
	named := func(category string) event.Event {
		id := fmt.Sprint(number, "-", len(p.markers))
		data, meta := markerOf(id), markerOf(id+" meta")
		p.markers = append(p.markers, data, meta)
		return event.Event{
			Stream: fmt.Sprint(category, "-", number), Type: "Named", ID: id, Tags: []string{p.tag},
			Data: fmt.Appendf(nil, `{"name":%q,"padding":"%0400d"}`, data, 0), Meta: fmt.Appendf(nil, `{"by":%q}`, meta),
		}
	}
	p.append = event.Append{Key: p.tag, Events: []event.Event{named("person")}}
	switch rng.IntN(4) {
	case 0:
		p.append.Events = append(p.append.Events, named("visit")) // expires
	case 1:
		p.append.Events = append(p.append.Events, event.Event{Stream: "totals", Type: "Counted", ID: p.tag, Data: []byte("1")})
	case 2:
		p.timers = []client.NewTimer{{Key: p.tag + "-timer", In: time.Hour, Events: []event.Event{named("person")}}}
	}
	return p
}

func (p *person) send(ctx context.Context, c *client.Client) (result client.Result, err error) {
	if p.timers == nil {
		return c.AppendMany(ctx, p.append)
	}
	result, _, err = c.AppendWithTimers(ctx, p.append, p.timers...)
	return result, err
}

// readable reports whether a read of the person's stream returns the payload.
func (p *person) readable(ctx context.Context, c *client.Client) (bool, error) {
	page, err := c.ReadStream(ctx, p.append.Events[0].Stream, client.ReadOptions{})
	return len(page.Events) > 0 && strings.Contains(string(page.Events[0].Data), markerPrefix), err
}

func defineErasureLoad(ctx context.Context, c *client.Client) error {
	for name, definition := range erasureProjections {
		if _, err := c.DefineProjection(ctx, name, []byte(definition)); err != nil {
			return err
		}
	}
	_, err := c.Expire(ctx, "visit", "2s")
	return err
}

// insist repeats a request on random nodes until it succeeds. It returns false if ctx ends first.
func (e *erasureRun) insist(ctx context.Context, n *nemesis, request func(context.Context, *client.Client) error) bool {
	for {
		e.turn <- struct{}{}
		err := e.anyNode().ask(3*time.Second, request)
		<-e.turn
		if err == nil {
			return true
		}
		e.log.note("client: %v", err)
		if !n.wait(ctx, 50*time.Millisecond, 200*time.Millisecond) {
			return false
		}
	}
}

func (e *erasureRun) anyNode() *run { return e.hosts[e.random(int64(len(e.hosts)))].current() }

// load appends, erases and retries erased appends until ctx ends.
func (e *erasureRun) load(ctx context.Context, n *nemesis) {
	var stored, erased []*person
	for number := 0; n.wait(ctx, 200*time.Millisecond, time.Second); number++ {
		p := newPerson(number, n.rng)
		if !e.insist(ctx, n, func(ctx context.Context, c *client.Client) error { _, err := p.send(ctx, c); return err }) {
			return
		}
		if stored = append(stored, p); number%2 == 0 {
			if len(erased) > 0 {
				e.retry(ctx, n, erased[n.rng.IntN(len(erased))])
			}
			continue
		}
		i := n.rng.IntN(len(stored))
		p = stored[i]
		stored = slices.Delete(stored, i, i+1)
		if !e.insist(ctx, n, func(ctx context.Context, c *client.Client) (err error) {
			if _, err := p.readable(ctx, c); err != nil { // fills the stream cache
				return err
			}
			p.erasure, err = c.Erase(ctx, client.ErasureRequest{Tag: p.tag, Key: p.tag, Reason: "request"})
			if still, _ := p.readable(ctx, c); err == nil && still {
				e.fail("a read returns the payload of %s after its erasure", p.tag)
			}
			return err
		}) {
			return
		}
		p.erased, erased = time.Now(), append(erased, p)
		e.log.note("client: erased %s at position %d", p.tag, p.erasure.Position)
		e.requested <- p
	}
}

// retry sends an erased append again, which must count as a duplicate. With a new event ID, its timer's key must be rejected.
func (e *erasureRun) retry(ctx context.Context, n *nemesis, p *person) {
	e.insist(ctx, n, func(ctx context.Context, c *client.Client) error {
		result, err := p.send(ctx, c)
		if err == nil && !result.Duplicate {
			e.fail("the retry for %s was appended again", p.tag)
		}
		return err
	})
	if p.timers == nil {
		return
	}
	renamed := p.append.Events[0]
	renamed.ID += "-again"
	e.insist(ctx, n, func(ctx context.Context, c *client.Client) error {
		_, _, err := c.AppendWithTimers(ctx, event.Append{Events: []event.Event{renamed}}, p.timers...)
		if client.IsIDReused(err) {
			e.tally("rejected timers", 1)
			return nil
		}
		if err == nil {
			e.fail("the timer of %s was set again", p.tag)
		}
		return err
	})
}
