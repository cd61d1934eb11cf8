package watermill

import (
	"fmt"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"

	"cairn/client"
	"cairn/internal/testutil/testnode"
)

// suite runs Watermill's own tests for a Pub/Sub against a node.
func suite(t *testing.T, f tests.Features, p *PubSub) {
	c, err := client.New(client.Config{Nodes: []string{testnode.Start(t)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	f.Persistent, f.ConsumerGroups = true, p.Group != ""
	f.ForceShort = !p.Unordered // a hundred messages suffice to test ordering; unordered runs use thousands
	group := func(_ *testing.T, group string) (message.Publisher, message.Subscriber) {
		s := &PubSub{Client: c, Group: group, Unordered: p.Unordered, Parallel: p.Parallel}
		return s, s
	}
	tests.TestPubSub(t, f, func(t *testing.T) (message.Publisher, message.Subscriber) { return group(t, p.Group) }, group)
}

func TestOrdered(t *testing.T) { suite(t, tests.Features{GuaranteedOrder: true}, &PubSub{Group: "g"}) }

func TestParallel(t *testing.T) {
	suite(t, tests.Features{}, &PubSub{Group: "g", Unordered: true, Parallel: 8})
}

func TestWithoutGroup(t *testing.T) {
	suite(t, tests.Features{GuaranteedOrder: true, NewSubscriberReceivesOldMessages: true}, &PubSub{})
}

// A signature may cover the payload, so a subscriber gets it byte for byte.
func TestPayload(t *testing.T) {
	c, err := client.New(client.Config{Nodes: []string{testnode.Start(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	p := &PubSub{Client: c}
	defer p.Close()
	messages, err := p.Subscribe(t.Context(), "topic")
	if err != nil {
		t.Fatal(err)
	}
	for i, payload := range []string{`{"a":"b c"}`, `{ "a": 1 }`, "{\"a\":1}\n", `"\u003c"`, `{"a":1,"a":2}`, "\"\xff\"", `"\ud800"`, "\x00", ""} {
		if err := p.Publish("topic", message.NewMessage(fmt.Sprint(i), []byte(payload))); err != nil {
			t.Errorf("%q: %v", payload, err)
			continue
		}
		m := <-messages
		if string(m.Payload) != payload {
			t.Errorf("got %q, want %q", m.Payload, payload)
		}
		m.Ack()
	}
}
