package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"cairn/cluster/wire"
)

func newTestQueue(count int, bytes int64, inFlight, batch int) *queue {
	q := newQueue(inFlight, make(chan struct{}))
	q.maxCount = count
	q.maxBytes = bytes
	q.batchBytes = batch
	return q
}

func commands(c ...string) [][]byte {
	b := make([][]byte, len(c))
	for i := range c {
		b[i] = []byte(c[i])
	}
	return b
}

func groupOf(c ...string) *group {
	g, _ := groupOfAll(commands(c...))
	return g
}

// refusal returns the error with which the queue rejected a group of proposals, or nil if it accepted them.
func refusal(g *group) error {
	select {
	case <-g.done:
		return g.proposals[0].result.err
	default:
		return nil
	}
}

func commandsOf(batch []*proposal) (s []string) {
	for _, p := range batch {
		s = append(s, string(p.command))
	}
	return s
}

// While the maximum number of batches is in flight, new proposals are collected in the next batch, in their order.
func TestQueue_Coalesces(t *testing.T) {
	q := newTestQueue(100, 1000, 1, 10)
	if !q.put(groupOf("a1")) {
		t.Fatal("the first group is not sent")
	}
	if got := commandsOf(q.nextBatch()); fmt.Sprint(got) != "[a1]" {
		t.Errorf("first batch %v", got)
	}
	for _, c := range []string{"b1", "b2", "b3", "twelve bytes", "b4"} {
		if g := groupOf(c, c+"'"); q.put(g) || refusal(g) != nil {
			t.Fatal(c, refusal(g))
		}
	}
	for _, want := range []string{
		"[b1 b1' b2 b2']", "[b3 b3']", "[twelve bytes]", "[twelve bytes']", "[b4 b4']",
	} {
		if got := commandsOf(q.nextBatch()); fmt.Sprint(got) != want {
			t.Errorf("batch %v, want %s", got, want)
		}
	}
	if q.idle() || q.nextBatch() != nil || !q.idle() {
		t.Error("the batch in flight was not given back")
	}
	if !q.put(groupOf("c")) {
		t.Error("an append on an idle queue does not start a batch")
	}
}

// A group of proposals that fits into one batch is not split, so that it is written completely or not at all.
func TestQueue_KeepsGroupsTogether(t *testing.T) {
	q := newTestQueue(100, 1000, 1, 10)
	for _, commands := range [][]string{{"sixsix"}, {"abc", "def"}, {"ghi", "j"}, {"k"}} {
		q.put(groupOf(commands...))
	}
	for _, want := range []string{"[sixsix]", "[abc def ghi j]", "[k]"} {
		if got := fmt.Sprint(commandsOf(q.nextBatch())); got != want {
			t.Errorf("batch %s, want %s", got, want)
		}
	}
}

func TestQueue_Bounds(t *testing.T) {
	q := newTestQueue(4, 100, 1, 1000)
	put := func(commands ...[]byte) error {
		g, _ := groupOfAll(commands)
		q.put(g)
		return refusal(g)
	}
	if err := put(make([]byte, 500)); err != nil {
		t.Errorf("an append over the bound, on an empty queue: %v", err)
	}
	q.nextBatch()
	for range 2 {
		if err := put([]byte("a"), []byte("b")); err != nil {
			t.Fatal(err)
		}
	}
	if err := put([]byte("c")); !errors.Is(err, wire.ErrOverloaded) {
		t.Errorf("a fifth of four: %v", err)
	}
	q.nextBatch()
	if err := put(make([]byte, 60)); err != nil {
		t.Fatal(err)
	}
	if err := put(make([]byte, 60)); !errors.Is(err, wire.ErrOverloaded) {
		t.Errorf("120 bytes of 100: %v", err)
	}
}

// A caller that gives up learns for each command whether it may have been written. This result does
// not change later.
func TestQueue_Abandon(t *testing.T) {
	q := newTestQueue(100, 1000, 1, 4)
	first, last := groupOf("1234", "5678"), groupOf("last")
	q.put(first)
	q.put(last)
	batch := q.nextBatch()
	q.abandon(first, context.Canceled)
	<-first.done
	sent, waited := first.proposals[0].result, first.proposals[1].result
	if !isUnknown(sent.err) || !errors.Is(sent.err, context.Canceled) {
		t.Errorf("the one that was sent: %v", sent.err)
	}
	if !errors.Is(waited.err, wire.ErrTimeout) || isUnknown(waited.err) {
		t.Errorf("the one that was not: %v", waited.err)
	}
	if q.finish(batch, make([]result, 1)); !isUnknown(sent.err) {
		t.Errorf("a result that came too late replaced the first one: %+v", sent)
	}
	if got := commandsOf(q.nextBatch()); fmt.Sprint(got) != "[last]" {
		t.Errorf("after the group was given up the next batch is %v", got)
	}
	if count, bytes := q.depth(); count != 0 || bytes != 0 {
		t.Errorf("%d appends and %d bytes wait", count, bytes)
	}
}

// Shutting the queue fails waiting proposals as not written. Proposals that were already sent are unaffected.
func TestQueue_Shut(t *testing.T) {
	q := newTestQueue(100, 1000, 1, 4)
	sent, waits := groupOf("1234"), groupOf("5678")
	q.put(sent)
	q.put(waits)
	batch := q.nextBatch()
	q.shut()
	retry := (*retryError)(nil)
	if err := refusal(waits); !errors.As(err, &retry) {
		t.Errorf("what waited: %v", err)
	}
	select {
	case <-sent.done:
		t.Error("what was sent is done")
	default:
	}
	if g := groupOf("x"); q.put(g) || !errors.As(refusal(g), &retry) {
		t.Error("a shut queue takes appends")
	}
	q.finish(batch, make([]result, 1))
	<-sent.done
	q.reopen()
	if g := groupOf("y"); q.put(g) || refusal(g) != nil {
		t.Errorf("reopened, with a batch still in flight: %v", refusal(g))
	}
	if got := commandsOf(q.nextBatch()); fmt.Sprint(got) != "[y]" {
		t.Errorf("batch %v", got)
	}
}
