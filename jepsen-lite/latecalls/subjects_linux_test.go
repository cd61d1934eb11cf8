package latecalls

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"cairn/client"
	"cairn/event"
)

// absent is the state of a resource that does not exist.
const absent = "absent"

// A subject is a resource with its model. Both describe its state as text.
type subject interface {
	// change makes a random call, and applies it to the model. It returns an error if the call's result differs from the model's.
	change(ctx context.Context, o *operator) (call string, err error)
	model() string
	observe(ctx context.Context, o *operator) (string, error)
}

// newSubjects returns the resources of an operator, by the name of their checker.
func newSubjects() map[string]subject {
	return map[string]subject{
		"projections": &projection{absent},
		"groups":      &group{absent},
		"expiry":      &expiry{absent},
		"erasures":    &erasedStream{},
		"deletions":   &deletedStream{},
	}
}

// expectFound checks the result of a call that fails if and only if its target does not exist.
func expectFound(exists bool, err error) error {
	switch {
	case exists:
		return err
	case client.IsNotFound(err):
		return nil
	}
	return fmt.Errorf("got the error %v, want not-found", err)
}

func pick(random *rand.Rand, choices ...string) string { return choices[random.IntN(len(choices))] }

// projection is defined with one of two keys, or deleted.
type projection struct{ key string }

func (p *projection) model() string { return p.key }

func (p *projection) change(ctx context.Context, o *operator) (string, error) {
	existed := p.key != absent
	p.key = pick(o.random, "left", "right", absent)
	if p.key == absent {
		return "delete", expectFound(existed, o.disturbed.DeleteProjection(ctx, o.name))
	}
	_, err := o.disturbed.DefineProjection(ctx, o.name, fmt.Appendf(nil, `{"match":{"category":"unused"},"key":"'%s'"}`, p.key))
	return "define " + p.key, err
}

func (p *projection) observe(ctx context.Context, o *operator) (string, error) {
	status, err := o.direct.Projection(ctx, o.name)
	if client.IsNotFound(err) {
		return absent, nil
	}
	if status.Next != nil {
		status = *status.Next
	}
	if strings.Contains(string(status.Definition), "left") {
		return "left", err
	}
	return "right", err
}

// group is defined, paused, resumed or deleted.
type group struct{ state string }

func (g *group) model() string { return g.state }

func (g *group) change(ctx context.Context, o *operator) (string, error) {
	call := pick(o.random, "define", "pause", "resume", "delete")
	exists := g.state != absent
	if call == "define" {
		if !exists {
			g.state = "running"
		}
		_, err := o.disturbed.DefineGroup(ctx, o.name, client.GroupDefinition{Match: []byte(`{"category":"unused"}`)})
		return call, err
	}

	send, state := o.disturbed.DeleteGroup, absent
	switch call {
	case "pause":
		send, state = o.disturbed.PauseGroup, "paused"
	case "resume":
		send, state = o.disturbed.ResumeGroup, "running"
	}
	if exists {
		g.state = state
	}
	return call, expectFound(exists, send(ctx, o.name))
}

func (g *group) observe(ctx context.Context, o *operator) (string, error) {
	status, err := o.direct.Group(ctx, o.name)
	switch {
	case client.IsNotFound(err):
		return absent, nil
	case status.Paused:
		return "paused", err
	}
	return "running", err
}

// expiry is a rule that is set to one of two periods, or removed.
type expiry struct{ after string }

func (e *expiry) model() string { return e.after }

func (e *expiry) change(ctx context.Context, o *operator) (string, error) {
	existed := e.after != absent
	e.after = pick(o.random, "30d", "60d", absent)
	if e.after == absent {
		return "end", expectFound(existed, o.disturbed.EndExpiry(ctx, o.name))
	}
	_, err := o.disturbed.Expire(ctx, o.name, e.after)
	return "set " + e.after, err
}

func (e *expiry) observe(ctx context.Context, o *operator) (string, error) {
	rules, err := o.direct.ExpiryRules(ctx)
	for _, rule := range rules {
		if rule.Category == o.name {
			return rule.After, err
		}
	}
	return absent, err
}

// stream is the model of a stream's visible events: + for one with its payload, and - for an erased one.
type stream struct {
	events  string
	wasUsed bool
}

func (s *stream) model() string { return s.events }

func (s *stream) add(ctx context.Context, o *operator, name string) (string, error) {
	s.events += "+"
	s.wasUsed = true
	_, err := o.direct.Append(ctx, name, []event.Event{{Type: "Noted", Tags: []string{"of:" + name}, Data: []byte(`"text"`)}})
	return "append", err
}

func readStream(ctx context.Context, o *operator, name string) (events string, err error) {
	for e, err := range o.direct.AllOfStream(ctx, name, client.ReadOptions{}) {
		switch {
		case client.IsNotFound(err):
			return "", nil
		case err != nil:
			return "", err
		case e.Erased:
			events += "-"
		default:
			events += "+"
		}
	}
	return events, nil
}

// erasedStream receives events, which are erased by stream or by tag.
type erasedStream struct{ stream }

func (s *erasedStream) change(ctx context.Context, o *operator) (string, error) {
	name := o.name + ".person-1"
	request := client.ErasureRequest{Reason: "requested"}
	call := pick(o.random, "append", "append", "erase by stream", "erase by tag")
	switch call {
	case "append":
		return s.add(ctx, o, name)
	case "erase by stream":
		request.Stream = name
	default:
		request.Tag = "of:" + name
	}
	s.events = strings.Repeat("-", len(s.events))
	_, err := o.disturbed.Erase(ctx, request)
	return call, expectFound(s.wasUsed, err)
}

func (s *erasedStream) observe(ctx context.Context, o *operator) (string, error) {
	return readStream(ctx, o, o.name+".person-1")
}

// deletedStream receives events, which are deleted by name or by prefix.
type deletedStream struct{ stream }

func (s *deletedStream) change(ctx context.Context, o *operator) (string, error) {
	name := o.name + ".cart-1"
	call := pick(o.random, "append", "append", "delete", "delete by prefix")
	if call == "append" {
		return s.add(ctx, o, name)
	}
	s.events = ""
	if call == "delete" {
		_, err := o.disturbed.Delete(ctx, name, client.DeleteOptions{})
		return call, expectFound(s.wasUsed, err)
	}
	_, err := o.disturbed.DeleteStreams(ctx, o.name+".cart-", client.DeleteStreamsOptions{})
	return call, err
}

func (s *deletedStream) observe(ctx context.Context, o *operator) (string, error) {
	return readStream(ctx, o, o.name+".cart-1")
}
