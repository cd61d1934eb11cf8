package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// provider is a fake payment provider that deduplicates requests by idempotency key.
type provider struct {
	mu   sync.Mutex
	done map[string]string // operations by idempotency key
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	what, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done[r.Header.Get("Idempotency-Key")] = strings.Fields(string(what))[0]
	fmt.Fprint(w, "r-1")
}

// asked returns the number of distinct keys for an operation.
func (p *provider) asked(what string) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, done := range p.done {
		if done == what {
			n++
		}
	}
	return n
}

// Nodes and the workers of examples/shop are killed while they fulfil orders. Every workflow finishes, with each side effect
// applied once.
func TestOrders_SurviveKills(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	cluster := newCluster(t, 3)
	cluster.up()
	var nodes []string
	for _, p := range cluster.nodes {
		nodes = append(nodes, p.http)
	}
	c, err := client.New(client.Config{Nodes: nodes})
	must(t, err)
	defer c.Close()
	_, err = c.DefineGroup(within(t), "fulfil", client.GroupDefinition{
		Match: []byte(`{"types":["OrderPlaced","PaymentReceived","OrderCancelled","fulfil.Woken"]}`), Key: "tag:order", Lease: "2s",
	})
	must(t, err)

	shop := filepath.Join(t.TempDir(), "shop")
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", shop, "cairn/examples/shop").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	bank := &provider{done: map[string]string{}}
	address := httptest.NewServer(bank)
	defer address.Close()
	work := func() *exec.Cmd {
		worker := exec.Command(shop, "-node", strings.Join(nodes, ","), "-bank", address.URL, "-wait", "1s")
		worker.Stdout, worker.Stderr = os.Stderr, os.Stderr
		must(t, worker.Start())
		return worker
	}
	kill := func(worker *exec.Cmd) {
		_ = worker.Process.Kill()
		_ = worker.Wait()
	}
	workers := []*exec.Cmd{work(), work()}
	defer func() {
		for _, worker := range workers {
			kill(worker)
		}
	}()

	const kills, each = 6, 10
	const paid, paidLater, notPaid = 0, 1, 2 // an order's number selects its scenario
	add := func(order int, types ...string) {
		var events []event.Event
		for _, typ := range types {
			events = append(events, event.Event{Type: typ, Tags: []string{fmt.Sprint("order:", order)}, Data: []byte(`{"total":1000}`)})
		}
		_, err := c.Append(within(t), fmt.Sprint("order-", order), events)
		must(t, err)
	}
	for i := range kills {
		before := bank.asked("charge")
		for order := i * each; order < (i+1)*each; order++ {
			switch order % 3 {
			case paid:
				add(order, "OrderPlaced", "PaymentReceived")
			case paidLater:
				add(order, "OrderPlaced")
				add(order, "PaymentReceived")
			case notPaid:
				add(order, "OrderPlaced")
			}
		}
		eventually.True(t, "some deposits", func() bool { return bank.asked("charge") >= before+each/3 })
		kill(workers[i%2])
		workers[i%2] = work()
		if i%3 == 1 {
			node := cluster.nodes[i%len(nodes)]
			node.kill()
			node.start()
			node.waitReady()
		}
	}

	const ships, refunds = "Begun StockReserved DepositCharged Waited OrderShipped Ended", "Begun StockReserved DepositCharged Waited DepositRefunded StockReleased Ended"
	ends := map[string]int{}
	for order := range kills * each {
		var types []string
		eventually.TrueOr(t, func() bool {
			types = types[:0]
			for e, err := range c.AllOfStream(within(t), fmt.Sprint("fulfil-", order), client.ReadOptions{}) {
				if err != nil {
					return false
				}
				if e.Type != "fulfil.Waiting" {
					types = append(types, strings.TrimPrefix(e.Type, "fulfil."))
				}
			}
			return types[len(types)-1] == "Ended"
		}, func() string { return fmt.Sprintf("order %d has not ended: %v", order, types) })
		got := strings.Join(types, " ")
		if ends[got]++; got != ships && got != refunds || got == ships && order%3 == notPaid || got == refunds && order%3 == paid { // a later payment may come too late
			t.Errorf("order %d: %s", order, got)
		}
	}
	if charged, refunded, shipped := bank.asked("charge"), bank.asked("refund"), bank.asked("ship"); charged != kills*each || refunded != ends[refunds] || shipped != ends[ships] {
		t.Errorf("%d charged, %d refunded, %d shipped, of %d orders that ended so: %v", charged, refunded, shipped, kills*each, ends)
	}
}
