// Package watermill is a Cairn adapter for Watermill, meant to be copied into your application. Each topic maps to a
// stream, and each of a topic's consumer groups to a Cairn consumer group.
package watermill

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"cairn/client"
	"cairn/event"
)

// PubSub is a Publisher and a Subscriber. Its methods may be called concurrently.
type PubSub struct {
	Client *client.Client
	// Logger receives errors that terminate a subscription. Nil disables logging.
	Logger watermill.LoggerAdapter
	// Group names the consumer group. If it is empty, each subscription receives all messages of the topic from the
	// beginning.
	Group string
	// Unordered delivers a topic's messages to several subscribers concurrently.
	Unordered bool
	// Parallel is the maximum number of unacknowledged messages per subscription. Zero means 1.
	Parallel int

	mu     sync.Mutex
	stops  []context.CancelFunc // guarded by mu
	active sync.WaitGroup
}

// uuidKey is the metadata field that stores a message's UUID. The UUID cannot be the event ID, because applications
// republish messages with different metadata, as Watermill's requeuer does.
const uuidKey = "_watermill_message_uuid"

// nackDelay is the delay before a nacked message is redelivered.
const nackDelay = 100 * time.Millisecond

// Publish appends the messages atomically. The event type is the metadata field "name", which Watermill's CQRS
// component sets.
func (p *PubSub) Publish(topic string, messages ...*message.Message) error {
	if len(messages) == 0 {
		return nil
	}
	events := make([]event.Event, len(messages))
	for i, m := range messages {
		meta := message.Metadata{uuidKey: m.UUID}
		maps.Copy(meta, m.Metadata)
		encoded, err := json.Marshal(meta)
		if err != nil {
			return fmt.Errorf("metadata of message %s: %w", m.UUID, err)
		}
		e := event.Event{Type: m.Metadata.Get("name"), CorrelationID: m.Metadata.Get("correlation_id"), Data: m.Payload, Meta: encoded}
		if e.Type == "" {
			e.Type = "message"
		}
		// Cairn stores JSON without white space, and accepts no repeated names. Subscribers must get the same bytes,
		// for example because a signature covers them.
		compact := jsontext.Value(bytes.Clone(m.Payload))
		if compact.Format(jsontext.PreserveRawStrings(true)) != nil || !bytes.Equal(compact, m.Payload) {
			e.ContentType = "application/octet-stream"
		}
		events[i] = e
	}
	_, err := p.Client.Append(messages[0].Context(), topic, events)
	return err
}

// SubscribeInitialize makes sure that the consumer group exists.
func (p *PubSub) SubscribeInitialize(topic string) error {
	return p.defineGroup(context.Background(), topic)
}

func (p *PubSub) defineGroup(ctx context.Context, topic string) error {
	if p.Group == "" {
		return nil
	}
	match, err := json.Marshal(map[string][]string{"streams": {topic}})
	if err != nil {
		return err
	}
	d := client.GroupDefinition{Match: match, Start: "beginning"}
	if p.Unordered {
		d.Key = "correlation_id"
	}
	_, err = p.Client.DefineGroup(ctx, p.group(topic), d)
	return err
}

// group derives a valid Cairn group name from any topic name.
func (p *PubSub) group(topic string) string {
	return fmt.Sprintf("watermill-%.16x", sha256.Sum256([]byte(p.Group+"\x00"+topic)))
}

// Subscribe delivers messages until ctx is cancelled or Close is called. It skips erased messages.
func (p *PubSub) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	if err := p.defineGroup(ctx, topic); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	out := make(chan *message.Message)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops = append(p.stops, stop)
	p.active.Go(func() {
		defer close(out)
		if err := p.run(ctx, topic, out); err != nil && ctx.Err() == nil && p.Logger != nil {
			p.Logger.Error("subscription ended", err, watermill.LogFields{"topic": topic})
		}
	})
	return out, nil
}

func (p *PubSub) run(ctx context.Context, topic string, out chan<- *message.Message) error {
	if p.Group != "" {
		handle := func(ctx context.Context, d *client.Delivery) error { return handOut(ctx, out, &d.Event) }
		return p.Client.Work(ctx, p.group(topic), handle, client.WorkOptions{Parallel: p.Parallel, Grace: -1})
	}
	for e, err := range p.Client.Follow(ctx, client.FollowOptions{Filter: event.Filter{Stream: topic}}) {
		if err != nil {
			return err
		}
		for !e.Erased && handOut(ctx, out, &e) != nil {
			select {
			case <-time.After(nackDelay):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// handOut delivers a message to the application, and returns nil when it is acked.
func handOut(ctx context.Context, out chan<- *message.Message, e *event.Event) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	m := message.NewMessageWithContext(ctx, e.ID, e.Data)
	if json.Unmarshal(e.Meta, &m.Metadata) != nil || m.Metadata == nil { // not published through this adapter
		m.Metadata = message.Metadata{}
	}
	if id := m.Metadata[uuidKey]; id != "" {
		m.UUID = id
		delete(m.Metadata, uuidKey)
	}
	select {
	case out <- m:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case <-m.Acked():
		return nil
	case <-m.Nacked():
		return client.RetryIn(nackDelay, "nacked") // another error would park the message after 20 attempts
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Close ends all subscriptions. The client stays open.
func (p *PubSub) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, stop := range p.stops {
		stop()
	}
	p.active.Wait()
	return nil
}
