package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// processNode is a node with the workflow fulfil, which reserves stock and waits an hour for payment.
type processNode struct {
	*testNode
	t      *testing.T
	client *client.Client
	broken atomic.Bool // if set, the step Shipped parks its workflow
}

func newProcessNode(t *testing.T) *processNode {
	n := &processNode{testNode: newTestNode(t), t: t}
	n.Now = func() int64 { return time.Now().UnixNano() }
	var err error
	if n.client, err = client.New(client.Config{Nodes: []string{n.url}, Fixed: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.client.Close() })
	return n
}

// work runs a workflow worker until stop is called or the test ends.
func (n *processNode) work(d process.Definition) (stop func()) {
	if err := d.Define(n.t.Context(), n.client); err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(n.t.Context())
	var worker sync.WaitGroup
	worker.Go(func() { _ = d.Work(ctx, n.client, client.WorkOptions{}) }) // Work only returns the error of ctx
	stop = func() { cancel(); worker.Wait() }
	n.t.Cleanup(stop)
	return stop
}

func nothing(context.Context, *process.Step) (any, error) { return nil, nil }

func (n *processNode) fulfil() process.Definition {
	return process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"Paid"}, Run: func(p *process.Process) error {
		if _, err := process.Do(p, "Reserved", nothing); err != nil {
			return err
		}
		process.OnFailure(p, "Released", nothing)
		if p.WaitFor(time.Hour, "Paid") == nil {
			return process.Failure("not paid")
		}
		_, err := process.Do(p, "Shipped", func(context.Context, *process.Step) (any, error) {
			if n.broken.Load() {
				return nil, client.Park("no van")
			}
			return nil, nil
		})
		if err == nil {
			p.Wait("Paid")
		}
		return err
	}}
}

func (n *processNode) add(stream, typ string, tags ...string) {
	n.t.Helper()
	if _, err := n.client.Append(n.t.Context(), stream, []event.Event{{Type: typ, Tags: tags}}); err != nil {
		n.t.Fatal(err)
	}
}

// place starts an order's workflow, and waits until it sleeps.
func (n *processNode) place(order int) {
	n.t.Helper()
	n.add(fmt.Sprint("order-", order), "OrderPlaced", fmt.Sprint("order:", order), fmt.Sprint("customer:", order))
	n.soon("process list fulfil", fmt.Sprint("order:", order), "waits for Paid until")
}

// says runs a command that must succeed, and returns its combined output.
func (n *processNode) says(line string, more ...string) string {
	n.t.Helper()
	code, out, errs := n.run(n.t, "", append(append(strings.Fields(line), more...), "-o", "text")...)
	if code != 0 {
		n.t.Fatalf("%s: exit %d, %s", line, code, errs)
	}
	return errs + out
}

// hasLine reports whether a line of a text has all parts.
func hasLine(text string, parts ...string) bool {
	for line := range strings.Lines(text) {
		missing := false
		for _, part := range parts {
			missing = missing || !strings.Contains(line, part)
		}
		if !missing {
			return true
		}
	}
	return false
}

func (n *processNode) expect(text string, parts ...string) {
	n.t.Helper()
	if !hasLine(text, parts...) {
		n.t.Errorf("no line has %q:\n%s", parts, text)
	}
}

func (n *processNode) expectNo(text, part string) {
	n.t.Helper()
	if strings.Contains(text, part) {
		n.t.Errorf("%q should not be in:\n%s", part, text)
	}
}

// soon waits until a command prints a line with all parts.
func (n *processNode) soon(line string, parts ...string) {
	n.t.Helper()
	text := ""
	eventually.TrueOr(n.t, func() bool {
		_, out, errs := n.run(n.t, "", append(strings.Fields(line), "-o", "text")...) // may fail while a projection is rebuilt
		text = out + errs
		return hasLine(out, parts...)
	}, func() string { return fmt.Sprintf("%s prints no line with %q:\n%s", line, parts, text) })
}

// timer returns the ID of the scheduled append that times out an order's wait.
func (n *processNode) timer(tag string) string {
	n.t.Helper()
	for timer, err := range n.client.Timers(n.t.Context()) {
		if err != nil {
			n.t.Fatal(err)
		}
		if strings.Contains(string(timer.Events[0]), `"`+tag+`"`) {
			return timer.ID
		}
	}
	n.t.Fatalf("%s has no timer", tag)
	return ""
}

func TestProcessCancel(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.work(n.fulfil())
	n.place(7)
	if code, _, errs := n.run(t, "", "process", "cancel", "fulfil", "order:7"); code != 2 || !strings.Contains(errs, "--reason") {
		t.Errorf("without a reason: exit %d, %s", code, errs)
	}
	n.expect(n.says("process cancel fulfil order:7 --reason", "Ann has called"), "order:7 is cancelled: it fails, and its steps are undone")
	n.soon("read fulfil-7", "fulfil.Ended", `{"failure":"Ann has called"}`)
	n.expect(n.says("read fulfil-7"), "Released")
	n.expect(n.says("read fulfil"), "Ann has called", "#customer:7") // the reason is tagged, so erasing the customer removes it

	n.broken.Store(true)
	n.place(8)
	n.add("order-8", "Paid", "order:8")
	n.soon("process list fulfil", "order:8", "needs intervention", "no van")
	said := n.says("process cancel fulfil order:8 --reason late")
	n.expect(said, "nothing is undone yet, because it needs a person", "no van")
	n.expect(said, "cairn workflow retry fulfil order:8")
	n.expectNo(n.says("read fulfil-8"), "Released")
	n.broken.Store(false)
	n.says("process retry fulfil order:8")
	n.soon("read fulfil-8", "fulfil.Ended", `{"failure":"late"}`)
	n.expect(n.says("read fulfil-8"), "Released")
}

func TestProcessList_Everywhere(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.expect(n.says("process list"), "nothing was found")
	n.says("group put mailer --type OrderPlaced")
	n.broken.Store(true)
	n.work(n.fulfil())
	n.work(process.Definition{Name: "refund", Key: "ticket", Begins: "Asked", Run: func(*process.Process) error { return client.Park("no money") }})
	n.place(7)
	n.place(8)
	n.add("order-8", "Paid", "order:8")
	n.add("ticket-1", "Asked", "ticket:1")
	n.soon("process list", "fulfil", "order:8", "Reserved", "needs intervention", "no van")
	n.soon("process list", "refund", "ticket:1", "needs intervention", "no money")
	n.expectNo(n.says("process list"), "order:7")
	n.expect(n.ok(t, "", "process", "list"), `"name":"refund"`, `"process":"ticket:1"`)

	n.says("projection delete fulfil") // workflows run without their projection
	n.expect(n.says("process list"), "fulfil", "order:8", "no van")
}

// If a repeatable step's result could not be stored, an operator can retry it without specifying an outcome.
func TestProcessRetry_Repeatable(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var charged atomic.Int32
	n.work(process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		_, err := process.Do(p, "Charged", func(context.Context, *process.Step) (any, error) {
			if charged.Add(1) == 1 {
				return func() {}, nil // cannot be encoded as JSON
			}
			return "paid", nil
		})
		return err
	}})
	n.add("order-7", "OrderPlaced", "order:7")
	n.soon("process list fulfil", "order:7", "needs intervention: Charged was done")
	n.expect(n.ok(t, "", "process", "list", "fulfil"), `"step":"Charged"`)
	n.expect(n.says("process retry fulfil order:7"), "order:7 goes on")
	n.soon("read fulfil-7", "fulfil.Ended")
	n.expect(n.says("read fulfil-7"), "Charged", `"paid"`)
}

func TestProcessList_Row(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.ok(t, `{"name":"stock","match":{"category":"stock"},"when":{"*":"{'left': 0}"}}`, "projection", "apply", "-f", "-")
	n.work(process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		p.WaitRow("stock", "stock-1", "state.left > 0")
		return nil
	}})
	n.add("order-7", "OrderPlaced", "order:7")
	n.soon("process list fulfil", "order:7", "waits for stock-1 of stock to have state.left > 0")
	n.expect(n.ok(t, "", "process", "list", "fulfil"), `"row":{"projection":"stock","key":"stock-1"`)
}

func TestResume_Processes(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("process define fulfil --key order --begins OrderPlaced")
	n.Enforce()
	n.expect(n.says("resume --dry-run"), "no workflow waits for 'cairn resume'")
	for order, until := range map[string]string{"7": "", "8": "2001-01-01T00:00:00Z", "9": "2200-01-01T00:00:00Z"} {
		n.append(event.Event{Stream: "fulfil-" + order, Type: "fulfil.Begun", ID: "b"}, event.Event{Stream: "fulfil-" + order, Type: "Charged", ID: "c"})
		if until != "" {
			n.append(event.Event{Stream: "fulfil-" + order, Type: "fulfil.Waiting", ID: "w", Data: fmt.Appendf(nil, `{"id":"x","for":[],"until":%q}`, until)})
		}
	}
	n.Restore("01a29996-0000-7000-8000-000000000000", uint64(len(n.All())))
	n.Now = func() int64 { return time.Now().UnixNano() }
	if out := n.ok(t, "", "resume", "--dry-run"); strings.Count(out, "\n") != 2 || !strings.Contains(out, `"overdue":true`) {
		t.Errorf("a dry run in JSON:\n%s", out)
	}
	for _, line := range []string{"resume --dry-run", "resume"} {
		n.expect(n.says("cluster status"), "until 'cairn resume'")
		said := n.says(line)
		n.expect(said, "fulfil", "order:7", "Charged", "running")
		n.expect(said, "fulfil", "order:8", "Charged", "which is past")
		n.expect(said, "running or overdue: 2; others that have not ended: 1")
		n.expect(said, "(DoOnce) also run again")
		n.expectNo(said, "order:9")
		if got, want := strings.Contains(said, "run 'cairn workflow end' before"), line == "resume --dry-run"; got != want {
			t.Errorf("%s: advises to end workflows first = %t, want %t:\n%s", line, got, want, said)
		}
	}
	n.expectNo(n.says("cluster status"), "resume")
}

// An erasure or deletion first lists the workflows that need the data. Afterwards, 'cairn process list' reports them.
func TestRemovals_Processes(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.work(n.fulfil())
	for order := 1; order <= 5; order++ {
		n.place(order)
	}
	n.says("process end fulfil order:5")
	n.expectNo(n.says("delete order-5 --dry-run"), "process")
	n.expectNo(n.says("erase --tag customer:5 --dry-run"), "process")
	n.expect(n.says("delete fulfil-1 --dry-run"), "fulfil order:1 loses events")

	n.expect(n.says("delete order-1 --dry-run"), "fulfil order:1 loses events")
	n.expect(n.says("delete order-1 --yes"), "1 workflow that needs this has not ended")
	n.soon("process list", "order:1", "needs intervention", "was deleted")

	n.expect(n.says("erase --tag order:2 --dry-run"), "fulfil order:2 loses events, and the timer of its wait")
	n.says("erase --tag order:2 --reason asked --yes") // also removes the workflow's projection row
	n.soon("process list fulfil", "order:2", "needs intervention", "were erased")

	n.expect(n.says("erase --stream order-3 --reason asked --yes"), "fulfil order:3 loses events\n")
	n.soon("process list fulfil", "order:3", "needs intervention", "were erased")

	// Timeouts are scheduled appends to the stream fulfil, so erasing that stream removes them.
	n.expectNo(n.says("process list"), "order:4")
	n.expect(n.says("erase --stream fulfil --reason asked --yes"), "fulfil order:4 loses the timer of its wait")
	n.soon("process list", "order:4", "needs intervention: it waits for Paid until", "its timer was erased")
	n.says("process wake fulfil order:4")
	n.soon("read fulfil-4", "fulfil.Ended", "not paid")
}

func TestTimerCancel_WakesProcess(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	stop := n.work(n.fulfil())
	for order := 7; order <= 9; order++ {
		n.place(order)
	}
	cancel := func(id string) {
		t.Helper()
		if timer, err := n.client.CancelTimer(t.Context(), id); err != nil || timer.State != "cancelled" {
			t.Fatalf("timer %s is %s: %v", id, timer.State, err)
		}
	}
	cancel(n.timer("order:7"))
	n.soon("read fulfil-7", "fulfil.Ended", "not paid")

	// Record the end of the wait and cancel its timer, so that nothing is left to resume the workflow.
	stop()
	n.says("process end fulfil order:8")
	timer := n.timer("order:9")
	n.append(event.Event{Stream: "fulfil-9", Type: "fulfil.Waited", ID: strings.TrimSuffix(timer, "/0"), Data: []byte(`{}`)})
	cancel(timer)
	if woken := n.says("read fulfil"); strings.Count(woken, "fulfil.Woken") != 1 {
		t.Errorf("only order:7 is woken, and the stream has\n%s", woken)
	}
}

func TestProcessList_Backlog(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var ahead atomic.Int64
	n.Now = func() int64 { return time.Now().UnixNano() + ahead.Load() }
	stop := n.work(n.fulfil())
	n.place(7)
	n.place(8)
	stop()
	n.expectNo(n.says("workflow list"), "delayed")

	n.add("order-7", "Paid", "order:7")
	list := n.says("workflow list fulfil")
	n.expect(list, "order:7", "has received Paid, which no worker has handled yet")
	n.expect(list, "order:8", "waits for Paid")
	ahead.Add(int64(2 * time.Minute))
	n.expect(n.says("workflow list"), "fulfil: no worker is running")
	n.expect(n.says("workflow list fulfil"), "no worker is running")
	n.expect(n.says("group list"), "fulfil", "without a worker")

	leased, err := n.client.Lease(t.Context(), "fulfil", client.LeaseOptions{Wait: time.Minute})
	if err != nil || len(leased) != 1 {
		t.Fatalf("got %d deliveries and %v, want one", len(leased), err)
	}
	if err := n.client.Settle(t.Context(), leased[0], client.RetryIn(time.Hour, "other code")); err != nil {
		t.Fatal(err)
	}
	ahead.Add(int64(2 * time.Minute))
	list = n.says("workflow list")
	n.expect(list, "fulfil: retrying 1 workflow, next order:7 (other code)")
	n.expectNo(list, "worker") // the only event awaits its retry
	n.expectNo(n.says("group list"), "worker")
	n.says("group pause fulfil")
	n.expect(n.says("workflow list"), "its group is paused")
	n.expect(n.says("workflow list fulfil"), "its group is paused")
	n.expectNo(n.says("workflow list --parked"), "retrying")
}
