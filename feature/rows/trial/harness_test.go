package trial

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/httpapi/memnode"
)

// node is an in-memory state machine for one test.
type node struct {
	*fsm.Machine
	t    *testing.T
	node *memnode.Node
}

func newNode(t *testing.T) *node { return newNodeAt(t, event.ClusterVersionNewest) }

// newNodeAt creates a node at the given cluster version.
func newNodeAt(t *testing.T, version uint32) *node {
	t.Helper()
	n, err := memnode.Open(vfs.NewMem())
	if err == nil {
		err = n.GiveBirthAt("0190a5b6-7c00-7000-8000-000000000001", version)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return &node{n.Machine, t, n}
}

func (n *node) apply(c event.Command, err error) event.Outcome {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
	outcomes, err := n.node.Apply(1, c)
	if err != nil {
		n.t.Fatal(err)
	}
	return outcomes[0]
}

func (n *node) append(a event.Append) event.Outcome {
	n.t.Helper()
	return n.apply(event.Command{Kind: event.KindAppend, Append: a, Seed: event.NewSeed()}, nil)
}

// define defines and activates a projection.
func (n *node) define(name, definition string) {
	n.t.Helper()
	if o := n.apply(rows.DefineCommand(n.Machine, name, []byte(definition))); !o.OK() {
		n.t.Fatalf("define %s: %+v", name, o)
	}
	_, position := n.Applied()
	if o := n.apply(rows.LiveCommand(n.Catalog().Newest(name), position)); !o.OK() {
		n.t.Fatalf("put %s in force: %+v", name, o)
	}
}

func (n *node) register(typ string, number uint32, body string) {
	n.t.Helper()
	c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered,
		event.SchemaRegistered{Type: typ, Number: number, Engine: projection.Engine, Body: []byte(body)})
	if o := n.apply(c, err); !o.OK() {
		n.t.Fatalf("register %s: %+v", typ, o)
	}
}

func amount(stream, typ, amount string) event.Append {
	return event.Append{Events: []event.Event{{Stream: stream, Type: typ, ID: event.NewID(), Data: []byte(`{"amount":` + amount + `}`)}}}
}

// accountDefinition is a projection with one row per account and an invariant (guard) on appends.
const accountDefinition = `{"match":{"category":"a"},"init":{"balance":0},
	"when":{"Deposited":"{'balance': state.balance + event.data.amount}","Withdrawn":"{'balance': state.balance - event.data.amount}"},
	"guards":{"Withdrawn":[{"rule":"state.balance >= event.data.amount","message":"insufficient funds"}]}}`
