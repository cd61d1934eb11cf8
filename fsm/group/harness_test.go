package group

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm/index"
)

// records is an in-memory index.
type records map[string][]byte

func (r records) Row(key []byte) ([]byte, uint64, error) { return r[string(key)], 0, nil }

func (r records) Rows(prefix, from []byte, limit int, _ []byte) ([]index.Pair, []byte, uint64, error) {
	pairs, err := r.RowsBefore(prefix, from, nil, limit)
	return pairs, nil, 0, err
}

func (r records) RowsBefore(prefix, from, to []byte, limit int) (pairs []index.Pair, err error) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		isInRange := key >= string(from) && (to == nil || key < string(to))
		if isInRange && strings.HasPrefix(key, string(prefix)) && len(pairs) < limit {
			pairs = append(pairs, index.Pair{Key: []byte(key), Value: r[key]})
		}
	}
	return pairs, nil
}

// node applies the events of group "g" as the state machine does.
type node struct {
	t        *testing.T
	registry *Registry
	records  records
	version  uint32
	position uint64 // position of the group's last system event; delivered events are below 1000
	now      int64
}

const second = int64(time.Second)

// newNode defines the group, which begins after position 1.
func newNode(t *testing.T, definition string) *node {
	t.Helper()
	n := &node{t: t, registry: NewRegistry(), records: records{}, version: event.ClusterVersionNewest, position: 1000, now: 100 * second}
	n.mustDecide(event.TypeGroupDefined, event.GroupDefined{Name: "g", Definition: []byte(definition), After: new(uint64(1))})
	return n
}

func (n *node) group() *Group { return n.registry.Find("g") }

// decide applies an event to the registry.
func (n *node) decide(typ string, body any) error {
	n.t.Helper()
	c, err := event.SystemCommand(event.StreamGroups, typ, body)
	if err != nil {
		n.t.Fatal(err)
	}
	e := c.Append.Events[0]
	e.Position, e.Time = n.position+1, n.now
	next, err := n.registry.With(&e)
	if err == nil {
		n.registry, n.position = next, e.Position
	}
	return err
}

func (n *node) mustDecide(typ string, body any) {
	n.t.Helper()
	if err := n.decide(typ, body); err != nil {
		n.t.Fatalf("%s %+v: %v", typ, body, err)
	}
}

// apply evaluates a consumer group's system event and stores the resulting changes. A rejected event must cause no changes.
func (n *node) apply(judge func(r *Rules) (accepted bool, err error)) bool {
	n.t.Helper()
	var r Rules
	r.Next(n.registry, n.version, n.records)
	n.position++
	accepted, err := judge(&r)
	if err != nil || !accepted && len(r.Changes.Pairs) > 0 {
		n.t.Fatalf("accepted: %t, with %d changes: %v", accepted, len(r.Changes.Pairs), err)
	}
	for _, p := range r.Changes.Pairs {
		if n.records[string(p.Key)] = p.Value; p.Value == nil {
			delete(n.records, string(p.Key))
		}
	}
	return accepted
}

func (n *node) cursor() uint64 {
	n.t.Helper()
	position, err := Cursor(n.records, n.group())
	if err != nil {
		n.t.Fatal(err)
	}
	return position
}

// lease applies a proposed lease. If it is accepted, n.position is its fencing token.
func (n *node) lease(l event.Leased) bool {
	n.t.Helper()
	return n.apply(func(r *Rules) (bool, error) { return r.Lease(n.group(), &l, n.position, n.now) })
}

// proposal returns a lease for the events of one key that moves the cursor to the last of them.
func (n *node) proposal(k event.KeyLeased) event.Leased {
	g, from := n.group(), n.cursor()
	return event.Leased{Begin: g.Begin, Match: g.Matched, From: from, To: max(from, slices.Max(k.Positions)), Keys: []event.KeyLeased{k}}
}

// handOut leases the events of a key, requires success, and returns the fencing token.
func (n *node) handOut(k event.KeyLeased) uint64 {
	n.t.Helper()
	if !n.lease(n.proposal(k)) {
		n.t.Fatalf("%+v was not handed out", k)
	}
	return n.position
}

// settle applies a worker's result for a leased event, and checks the status.
func (n *node) settle(want event.SettleStatus, result event.Result) {
	n.t.Helper()
	n.apply(func(r *Rules) (bool, error) {
		got, err := r.Settle(n.group(), &result, n.position, n.now)
		if got != want {
			n.t.Fatalf("%+v: got %v, want %v", result, got, want)
		}
		return got == event.SettleOK, err
	})
}

func (n *node) isOpen(key string, position uint64) bool {
	n.t.Helper()
	open, err := IsOpen(n.records, n.group(), ID{Key: key}, position)
	if err != nil {
		n.t.Fatal(err)
	}
	return open
}

func (n *node) parked() (positions []uint64) {
	n.t.Helper()
	err := EachParked(n.records, n.group(), 0, func(p Parked) (bool, error) {
		positions = append(positions, p.Position)
		return true, nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return positions
}
