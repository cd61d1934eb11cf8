package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

// countingMarks is a projection that counts the live and the past events of orders.
const countingMarks = `{"match":{"category":"order"},"key":"'all'","init":{"live":0,"past":0},
	"when":{"*":"event.history ? {'past': state.past + 1} : {'live': state.live + 1}"}}`

// An import shares streams, tags and types with live traffic, while workers run and the leader changes. Every live event must
// have each of its effects once. History must reach only the group that has asked for it.
func TestHistory_BesideLiveTraffic(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(sample.Seed(t), 0))
	first := nodetest.Start(t, "n1", nil)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", nil, first.Gossip), nodetest.Start(t, "n3", nil, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	s := &liveShop{processNode: connectTo(t, first), want: map[string]int{}}
	first.Define("early", countingMarks)
	stopWorkers := s.startWorkers()

	in, pipe := io.Pipe()
	defer pipe.Close()
	imported := make(chan error, 1)
	go func() {
		defer in.Close()
		imported <- run(t.Context(), []string{"import", "--history", "--node", nodes[1].URL()}, in, io.Discard, io.Discard)
	}()

	orders := sample.Size(24, 120)
	for step := range 2 * orders { // all orders are placed, and then paid
		for range 1 + random.IntN(6) {
			s.writePast(pipe, []string{"Placed", "Paid"}[random.IntN(2)], random.IntN(2*orders))
		}
		s.appendLive([]string{"Placed", "Paid"}[step/orders], step%orders)
		if step%16 == 8 {
			eventually.True(t, "another leader", func() bool { return s.client.Transfer(t.Context(), "") == nil })
		}
	}
	pipe.Close()
	if err := <-imported; err != nil {
		t.Fatalf("import: %v", err)
	}
	for _, group := range []string{"mail", "search", "ship"} {
		s.awaitHandled(group)
	}
	stopWorkers()
	s.checkEffects()

	// A replay, a rebuild and a restored backup still tell history from live events.
	counts := fmt.Sprintf(`{"live":%d,"past":%d}`, 2*orders, s.past)
	first.Define("late", countingMarks)
	s.awaitState("early", "all", counts)
	s.awaitState("late", "all", counts)
	s.says("group seek mail --from-start")
	s.expectWaiting("mail", 2*orders)
	saved, _ := first.Save()
	restored, _ := nodetest.Restore(t, "r1", saved)
	connectTo(t, restored).expectWaiting("mail", 2*orders)
}

func connectTo(t *testing.T, n *nodetest.Node) *processNode {
	eventually.True(t, "a leader", func() bool { return n.Cluster().Ready() == nil })
	c, err := client.New(client.Config{Nodes: []string{n.URL()}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &processNode{testNode: &testNode{url: n.URL()}, t: t, client: c}
}

// liveShop records each effect as an event of the type Effect, whose data names the actor and the ID of the cause.
type liveShop struct {
	*processNode
	want map[string]int // how often each effect must be in the log
	past int            // number of lines for the import
}

func (s *liveShop) startWorkers() (stop func()) {
	s.says("group put mail --category order --lease 5s")
	s.says("group put search --category order --lease 5s --history")
	stopWorkflow := s.work(process.Definition{Name: "ship", Key: "order", Begins: "Placed", Hears: []string{"Paid"}, Run: func(p *process.Process) error {
		act := func(cause string) error {
			_, err := process.Do(p, "Effect", func(context.Context, *process.Step) (string, error) { return "ship " + cause, nil })
			return err
		}
		if err := act(p.Begun.ID); err != nil {
			return err
		}
		return act(p.Wait("Paid").ID)
	}})
	s.says("group put ship --lease 5s")

	ctx, cancel := context.WithCancel(s.t.Context())
	var workers sync.WaitGroup
	for _, group := range []string{"mail", "mail", "search"} {
		handle := func(ctx context.Context, d *client.Delivery) error {
			effect := event.Event{Type: "Effect", Data: fmt.Appendf(nil, "%q", group+" "+d.Event.ID)}
			_, err := s.client.Append(ctx, "effects", []event.Event{effect}, client.Settles(d))
			return err
		}
		workers.Go(func() { _ = s.client.Work(ctx, group, handle, client.WorkOptions{Parallel: 4}) }) // Work only returns the error of ctx
	}
	stop = func() {
		stopWorkflow()
		cancel()
		workers.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

func (s *liveShop) writePast(to io.Writer, typ string, order int) {
	s.past++
	s.want[fmt.Sprint("search past-", s.past)] = 1
	fmt.Fprintf(to, `{"stream":"order-%d","tags":["order:%[1]d"],"type":%q,"id":"past-%d"}`+"\n", order, typ, s.past)
}

func (s *liveShop) appendLive(typ string, order int) {
	e := event.Event{Type: typ, ID: fmt.Sprint(typ, "-", order), Tags: []string{fmt.Sprint("order:", order)}}
	for _, actor := range []string{"mail", "search", "ship"} {
		s.want[actor+" "+e.ID] = 1
	}
	eventually.True(s.t, "an append", func() bool {
		_, err := s.client.Append(s.t.Context(), fmt.Sprint("order-", order), []event.Event{e})
		return err == nil
	})
}

func (s *liveShop) checkEffects() {
	got := map[string]int{}
	for _, e := range s.stored(s.t) {
		if e.Type == "Effect" {
			got[strings.Trim(string(e.Data), `"`)]++
		}
		if want := strings.HasPrefix(e.ID, "past-"); e.History != want {
			s.t.Errorf("event %s is history: %t, want %t", e.ID, e.History, want)
		}
	}
	for effect, want := range s.want {
		if got[effect] != want {
			s.t.Errorf("effect %q happened %d times, want %d", effect, got[effect], want)
		}
		delete(got, effect)
	}
	if len(got) > 0 {
		s.t.Errorf("got these other effects, want none: %v", got)
	}
}
