package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

func TestProcessTell_BeforeAnyWorker(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("process define fulfil --key order --begins OrderPlaced --hears Paid")
	n.add("order-7", "OrderPlaced", "order:7", "customer:7")
	n.add("order-8", "OrderPlaced", "order:8")
	n.expect(n.says("process cancel fulfil order:7 --reason late"), "order:7 is cancelled before it has begun")
	n.expect(n.ok(t, "", "process", "end", "fulfil", "order:8"), `"state":"not-begun"`, "has ended")
	if code, _, errs := n.run(t, "", "process", "end", "fulfil", "order:9"); code != 1 || !strings.Contains(errs, "order:9 has no workflow") {
		t.Errorf("exit %d, %s", code, errs)
	}
	n.work(n.fulfil())
	n.place(9)
	n.soon("read fulfil-7", "fulfil.Ended", `{"failure":"late"}`)
	n.expectNo(n.says("read fulfil-7")+n.says("read fulfil-8"), "Reserved")
	n.expect(n.says("read fulfil"), "late", "#customer:7")
}

// An operator's command to a workflow takes effect without waiting for the next retry of a failing step.
func TestProcessTell_WhileRetrying(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var tried atomic.Int32
	n.work(process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		process.OnFailure(p, "Refunded", nothing)
		_, err := process.Do(p, "Shipped", func(context.Context, *process.Step) (any, error) {
			tried.Add(1)
			return nil, client.RetryIn(time.Hour, "out of stock")
		})
		return err
	}})
	for _, order := range []string{"7", "8"} {
		n.add("order-"+order, "OrderPlaced", "order:"+order)
		n.soon("process list fulfil", "order:"+order, "out of stock")
	}
	n.expect(n.says("process cancel fulfil order:7 --reason late"), "it fails, and its steps are undone")
	n.expect(n.says("process end fulfil order:8"), "order:8 has ended")
	n.soon("read fulfil-7", "Refunded")
	n.soon("group show fulfil", "0 in flight, 0 waiting, 0 parked")
	if n.expectNo(n.says("read fulfil-8"), "Refunded"); tried.Load() != 2 {
		t.Errorf("the step was tried %d times", tried.Load())
	}
}

// After a rollback, two orders are refused for one reason and a third for another. One command resolves the first two.
func TestProcessRetry_Matching(t *testing.T) {
	t.Parallel()
	for _, strict := range []bool{false, true} {
		n := newProcessNode(t)
		var skipped atomic.Int64
		n.Now = func() int64 { return time.Now().UnixNano() + skipped.Load() }
		d := n.fulfil()
		d.Strict = strict
		stop := n.work(d)
		for order := 7; order <= 9; order++ {
			n.place(order)
		}
		stop()
		for _, order := range []string{"7", "8", "9"} {
			n.add("order-"+order, "Paid", "order:"+order)
		}
		skipped.Store(int64(time.Hour)) // so that a refusal parks the workflow
		d.Strict = false
		d.Run = func(p *process.Process) error {
			if p.Begun.Stream == "order-9" {
				return client.Park("no van")
			}
			_, err := process.Do(p, "Shipped", nothing)
			return err
		}
		n.work(d)
		reason := "runs Shipped without the wait Paid (answered by Paid)"
		if strict {
			reason = "runs Shipped without the step Reserved and the wait Paid (answered by Paid) and the compensation Released"
		}
		for order, want := range map[string]string{"7": reason, "8": reason, "9": "no van"} {
			n.soon("process list fulfil", "order:"+order, want)
		}
		n.expectNo(n.says("read fulfil-7"), "Shipped")

		n.expectNo(n.says("workflow retry fulfil --removed Paid --removed Reserved --removed Released --matching", reason), "order:9")
		n.soon("read fulfil-7", "fulfil.Ended")
		n.soon("read fulfil-8", "fulfil.Ended")
		if code, _, errs := n.run(t, "", "workflow", "end", "fulfil", "--matching", reason); code != 1 {
			t.Errorf("exit code without a match = %d, want 1: %s", code, errs)
		}
	}
}

func TestProcess_DroppedEvent(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.broken.Store(true)
	n.work(n.fulfil())
	n.place(7)
	n.add("order-7", "Paid", "order:7")
	n.soon("process list", "order:7", "no van")
	n.broken.Store(false)
	n.says("group drop fulfil --all")
	n.soon("read fulfil-7", "Shipped")
}

// Three workflows wait for conditions on projection rows while no worker runs. One condition holds briefly, one holds only after
// its timeout, and one is misspelled.
func TestProcess_RowsFollowTheLog(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.ok(t, `{"name":"stock","match":{"category":"stock"},"when":{"Come":"{'left': 1}","Gone":"{'left': 0}"}}`, "projection", "apply", "-f", "-")
	d := process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		order, where := strings.TrimPrefix(p.Begun.Tags[0], "order:"), "state.left > 0"
		if order == "9" {
			where = "state.lfet > 0"
		}
		return process.Failure("saw [" + string(p.WaitRowFor(time.Hour, "stock", "stock-"+order, where)) + "]")
	}}
	stop := n.work(d)
	for _, order := range []string{"6", "7", "8", "9"} {
		n.add("order-"+order, "OrderPlaced", "order:"+order)
		n.soon("process list fulfil", "order:"+order, "waits for stock-")
	}
	if _, err := n.client.Append(t.Context(), "stock-6", []event.Event{{Type: "Come"}, {Type: "Gone"}}); err != nil {
		t.Fatal(err)
	}
	n.add("stock-9", "Come")
	n.soon("read fulfil-6", "fulfil.Ended", "left")
	n.soon("process list", "order:9", "needs intervention", "can't be evaluated", "lfet")
	stop()
	n.add("stock-7", "Come")
	n.add("stock-7", "Gone")
	n.says("process wake fulfil order:7")
	n.says("process wake fulfil order:8")
	n.add("stock-8", "Come")
	n.work(d)
	n.soon("read fulfil-7", "fulfil.Ended", "left")
	n.soon("read fulfil-8", "fulfil.Ended", "saw []")
}

// Nodes up to release 0.4 lack the routes for operator commands to workflows.
func TestProcessTell_EarlierNode(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	target, err := url.Parse(n.url)
	if err != nil {
		t.Fatal(err)
	}
	var refused atomic.Int32
	earlier := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		if r.SetURL(target); r.In.Method == http.MethodPost && strings.HasPrefix(r.In.URL.Path, "/v1/processes/") {
			refused.Add(1)
			r.Out.URL.Path += "-unknown"
		}
	}})
	defer earlier.Close()
	n.work(n.fulfil())
	for order := 7; order <= 9; order++ {
		n.place(order)
	}
	n.url = earlier.URL
	n.expect(n.says("process cancel fulfil order:7 --reason late"), "order:7 is cancelled")
	n.expect(n.says("process wake fulfil order:8"), "as if the time of its wait were up")
	n.expect(n.says("process end fulfil order:9"), "order:9 has ended")
	n.soon("read fulfil-7", "fulfil.Ended", "late")
	n.soon("read fulfil-8", "fulfil.Ended", "not paid")
	n.soon("read fulfil-9", "fulfil.Ended")
	eventually.True(t, "the routes were tried first", func() bool { return refused.Load() == 3 })
}

// One workflow is paid, one is parked and one is sleeping when their consumer group is moved to the end of the log. An event type
// is then removed from the group, and the group is deleted.
func TestProcess_GroupChanges(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.broken.Store(true)
	stop := n.work(n.fulfil())
	for order := 7; order <= 9; order++ {
		n.place(order)
	}
	n.add("order-8", "Paid", "order:8")
	n.soon("process list", "order:8", "no van")
	stop()
	n.broken.Store(false)
	n.add("order-7", "Paid", "order:7")
	end, _, err := n.client.Position(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	n.says(fmt.Sprint("group seek fulfil --after ", end))
	stop = n.work(n.fulfil())
	n.soon("read fulfil-7", "Shipped")
	n.soon("read fulfil-8", "Shipped")
	n.expectNo(n.says("read fulfil"), "order:9")

	n.says("group put fulfil --type OrderPlaced --type fulfil.Woken")
	n.soon("process list", "order:9", "needs intervention", "waits for Paid, which somebody has taken out of group fulfil")
	stop()
	n.says("group delete fulfil")
	for _, line := range []string{"process list", "process list fulfil"} {
		n.expect(n.says(line), "order:9", "needs intervention: no group delivers its events")
	}
}

func TestProcessList_Cancelled(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.broken.Store(true)
	stop := n.work(n.fulfil())
	n.place(6)
	n.place(7)
	n.place(8)
	n.add("order-8", "Paid", "order:8")
	n.soon("process list", "order:8", "no van")
	stop()
	n.add("order-9", "OrderPlaced", "order:9")
	for order := 7; order <= 9; order++ {
		n.says(fmt.Sprintf("process cancel fulfil order:%d --reason late%[1]d", order))
	}
	list := n.says("process list fulfil")
	n.expect(list, "order:6", "waits for Paid")
	n.expect(list, "order:7", "cancelled (late7), and a worker has yet to undo its steps")
	n.expect(list, "order:8", "cancelled (late8), and needs intervention", "no van")
	n.expect(list, "order:9", "cancelled (late9)")
	n.expect(n.ok(t, "", "process", "list", "fulfil"), `"cancelled":{"process":"order:7","state":"sleeping","reason":"late7"`)
}

// Workers from before release 0.4 ignore cancellations. The command warns about that, even if the only sign of such a worker is
// an event that it stored for another workflow instance.
func TestProcessTell_EarlierWorker(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("process define fulfil --key order --begins OrderPlaced")
	n.add("order-7", "OrderPlaced", "order:7")
	n.expectNo(n.says("process cancel fulfil order:7 --reason late"), "take no notice")
	if _, err := n.client.Append(t.Context(), "fulfil-8", []event.Event{{Type: "fulfil.Waited", Data: []byte("{}")}}); err != nil {
		t.Fatal(err)
	}
	n.expect(n.says("process cancel fulfil order:7 --reason late"), "take no notice")
}

// The workers of two workflows crash, possibly during a step. That must not be forgotten when an operator retries or drops the
// parked events, although the consumer group then discards its record of the expired leases.
func TestProcess_ExpiredLeasesAreNotForgotten(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var ahead atomic.Int64
	n.Now = func() int64 { return time.Now().UnixNano() + ahead.Load() }
	n.says("process define fulfil --key order --begins OrderPlaced --hears Paid")
	n.says("group put fulfil --attempts 1")
	n.add("order-7", "OrderPlaced", "order:7")
	n.add("order-8", "OrderPlaced", "order:8")
	lost, err := n.client.Lease(t.Context(), "fulfil", client.LeaseOptions{Max: 2})
	if err != nil || len(lost) != 2 {
		t.Fatalf("got %d events: %v", len(lost), err)
	}
	begun := event.Event{Type: "fulfil.Begun", Tags: []string{"order:8"}, Data: fmt.Appendf(nil, `{"after":%d}`, lost[1].Event.Position)}
	if _, err := n.client.Append(t.Context(), "fulfil-8", []event.Event{begun}); err != nil { // otherwise dropping the event would prevent the start
		t.Fatal(err)
	}
	ahead.Store(int64(time.Minute))
	stop := n.work(n.fulfil())
	n.soon("read fulfil", "fulfil.Woken", "order:7")
	n.soon("read fulfil", "fulfil.Woken", "order:8")
	stop()
	n.says(fmt.Sprint("group retry fulfil ", lost[0].Event.Position))
	n.says(fmt.Sprint("group drop fulfil ", lost[1].Event.Position))
	for _, tag := range []string{"order:7", "order:8"} {
		n.expect(n.says("process cancel fulfil --reason late", tag), "A worker may have ended in a step")
	}
	n.work(n.fulfil())
	n.soon("process list", "order:7", "nobody knows whether Reserved has happened")
	n.soon("process list", "order:8", "nobody knows whether Reserved has happened")
}
